// Queue works on the jobs in /queue/jobs, and writes their results to /queue/done.
package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log"
	"maps"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/ha/doozer/client"
)

const retryAfter = time.Minute // the shortest time before a worker repeats a job that has failed

// A jobID names one version of a job, so a rewritten job counts as a new one.
type jobID struct {
	path string
	rev  int64
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	c, err := client.OpenEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	for ctx.Err() == nil {
		if err := work(ctx, c); ctx.Err() == nil {
			log.Print("trying again: ", err)
			time.Sleep(time.Second)
		}
	}
}

// work runs jobs until the program is stopped or its session is lost.
func work(ctx context.Context, c *client.Client) error {
	s, err := c.NewSession(ctx)
	if err != nil {
		return err
	}
	defer s.Close(ctx)
	jobs, err := c.Mirror(ctx, "/queue/jobs/**")
	if err != nil {
		return err
	}
	defer jobs.Close()

	failed := make(map[jobID]time.Time)
	for ctx.Err() == nil && s.Err() == nil {
		if !runFirstJob(context.WithoutCancel(ctx), c, s, jobs, failed) { // a signal does not interrupt a job
			time.Sleep(200 * time.Millisecond)
			maps.DeleteFunc(failed, func(_ jobID, at time.Time) bool { return time.Since(at) > retryAfter })
		}
	}
	return s.Err()
}

// runFirstJob runs the first job that is free and has not failed. It returns false if there is none.
func runFirstJob(ctx context.Context, c *client.Client, s *client.Session, jobs *client.Mirror, failed map[jobID]time.Time) bool {
	for job := range jobs.All() {
		id := jobID{job.Path, job.Rev}
		if _, isOpen := jobs.Get(job.Path); !isOpen || !failed[id].IsZero() {
			continue
		}
		err := runJob(ctx, c, s, job.Path)
		if errors.Is(err, errTaken) {
			continue
		} else if err != nil {
			log.Print(job.Path, " has failed: ", err)
			failed[id] = time.Now()
		}
		return true
	}
	return false
}

var errTaken = errors.New("another worker runs the job, or has just finished it")

// runJob locks a job, runs it, and replaces it by its result.
func runJob(ctx context.Context, c *client.Client, s *client.Session, path string) error {
	name := strings.TrimPrefix(path, "/queue/jobs/")
	lock, err := s.TryLock(ctx, "/queue/locks/"+name)
	if errors.Is(err, client.ErrLocked) {
		return errTaken
	} else if err != nil {
		return err
	}
	defer lock.Unlock(ctx)
	input, rev, err := c.Get(lock.Context(), path)
	if err != nil {
		return err
	} else if rev == client.Missing {
		return errTaken
	}

	fmt.Println("running", name)
	result := hex.EncodeToString(input) // the job, which may return an error
	finish := new(client.Txn).Del(path, rev).Set("/queue/done/"+name, client.Clobber, []byte(result))
	_, err = c.Commit(lock.Context(), lock.Check(finish))
	return err
}
