// Queue works on the jobs in /queue/jobs, and writes their results to /queue/done.
package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log"
	"os/signal"
	"path"
	"syscall"
	"time"

	"github.com/ha/doozer/client"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	c, err := client.DialEnv(ctx)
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

func work(ctx context.Context, c *client.Client) error {
	s, err := c.NewSession(ctx)
	if err != nil {
		return err
	}
	defer s.Close(ctx)
	jobs, err := c.Mirror(ctx, "/queue/jobs/*")
	if err != nil {
		return err
	}
	defer jobs.Close()

	for ; s.Err() == nil && jobs.Err() == nil; time.Sleep(200 * time.Millisecond) {
		for job := range jobs.All() {
			if _, isOpen := jobs.Get(job.Path); !isOpen {
				continue
			}
			if err := runJob(ctx, c, s, job.Path); err != nil && !errors.Is(err, client.ErrLocked) {
				return err
			}
		}
	}
	return errors.Join(s.Err(), jobs.Err())
}

func runJob(ctx context.Context, c *client.Client, s *client.Session, job string) error {
	name := path.Base(job)
	lock, err := s.TryLock(ctx, "/queue/locks/"+name)
	if err != nil {
		return err
	}
	defer lock.Unlock(ctx)
	input, rev, err := c.Get(ctx, job)
	if err != nil || rev == client.Missing { // another worker has just finished it
		return err
	}

	fmt.Println("running", name)
	result := hex.EncodeToString(input) // the job
	finish := new(client.Txn).Del(job, rev).Set("/queue/done/"+name, client.Clobber, []byte(result))
	_, err = c.Commit(ctx, lock.Check(finish))
	return err
}
