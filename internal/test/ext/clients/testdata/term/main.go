// Term is the Go candidate of TestEndOfTerm, which describes its events: term LOG DIRECTORY
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ha/doozer/client"
)

const pause = 20 * time.Millisecond

// A shape is a kind of work, and the name of its election.
type shape string

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	c, err := client.OpenEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	go func() {
		shape("all").await("close")
		c.Close()
		shape("all").record("closed")
	}()

	var candidates sync.WaitGroup
	for _, s := range []shape{"one-loop", "two-loops", "timer"} {
		candidates.Go(func() {
			err := c.Election(os.Args[2]+"/"+string(s)).Run(ctx, nil, func(ctx context.Context, _ *client.Leadership) error {
				return s.work(ctx, c)
			})
			if errors.Is(err, client.ErrClosed) || errors.Is(err, context.Canceled) {
				s.record("lead stopped")
			} else {
				s.record("lead failed")
			}
		})
	}
	candidates.Wait()
	shape("all").await("exit")
}

func (s shape) work(ctx context.Context, c *client.Client) error {
	switch s {
	case "two-loops":
		go func() {
			for s.step(ctx, "side") {
				time.Sleep(pause)
			}
			s.record("side stopped")
		}()
	case "timer":
		s.tick(ctx)
	}

	defer s.record("main stopped")
	defer s.await("main may stop")
	defer s.record("main stopping")
	for all := shape("all"); s.step(ctx, "main"); time.Sleep(pause) {
		switch {
		case all.has("return"):
			return nil
		case all.has("error"):
			return errors.New("a bug")
		case all.has("denial"):
			_, err := c.Set(ctx, "/forbidden", client.Clobber, nil)
			return err
		}
	}
	return ctx.Err()
}

func (s shape) tick(ctx context.Context) {
	if s.step(ctx, "side") {
		time.AfterFunc(pause, func() { s.tick(ctx) })
	} else {
		s.record("side stopped")
	}
}

// step does one step of a worker, unless the term has ended.
func (s shape) step(ctx context.Context, worker string) bool {
	isLate := s.has("rival leads")
	if ctx.Err() != nil {
		return false
	}
	if isLate {
		s.record("overlap")
	}
	s.record(worker + " works")
	return true
}

func (s shape) has(event string) bool {
	events, err := os.ReadFile(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	return strings.Contains(string(events), string(s)+": "+event+"\n")
}

func (s shape) await(event string) {
	for !s.has(event) {
		time.Sleep(pause)
	}
}

// record appends an event to the log, unless it is there.
func (s shape) record(event string) {
	if s.has(event) {
		return
	}
	f, err := os.OpenFile(os.Args[1], os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		_, err = f.WriteString(string(s) + ": " + event + "\n")
	}
	if err = errors.Join(err, f.Close()); err != nil {
		log.Fatal(err)
	}
}
