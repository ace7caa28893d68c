// Tick runs a job once per second, however many copies of it run.
package main

import (
	"context"
	"fmt"
	"log"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ha/doozer/client"
)

const (
	period  = 1  // seconds
	maxSkew = 60 // seconds by which the clocks of the copies may differ
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	c, err := client.OpenEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	err = c.Election("/tick/leader").Run(ctx, nil, func(ctx context.Context, l *client.Leadership) error {
		if err := runTicks(ctx, c, l); ctx.Err() == nil {
			log.Print("trying again: ", err)
		}
		return nil // Run joins the election again
	})
	if ctx.Err() == nil {
		log.Fatal(err)
	}
}

// runTicks runs the job in each period, until the leadership ends.
func runTicks(ctx context.Context, c *client.Client, l *client.Leadership) error {
	last, err := readRecord(ctx, c)
	if err != nil {
		return err
	}
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		now := time.Now().Unix()
		isDue := now/period > last/period
		if !isDue && last <= now+maxSkew {
			continue
		}
		record := new(client.Txn).Set("/tick/last", client.Clobber, fmt.Append(nil, now))
		if _, err := c.Commit(ctx, l.Check(record)); err != nil {
			return err
		}
		if isDue {
			fmt.Println("tick", now-now%period) // the job
		} else {
			log.Printf("/tick/last was %d s in the future: check the clocks", last-now)
		}
		last = now
	}
	return ctx.Err()
}

// readRecord returns the Unix time of the latest run, or 0.
func readRecord(ctx context.Context, c *client.Client) (int64, error) {
	value, rev, err := c.Get(ctx, "/tick/last")
	if err != nil || rev == client.Missing {
		return 0, err
	}
	last, err := strconv.ParseInt(strings.TrimSpace(string(value)), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("/tick/last: %w", err)
	}
	return last, nil
}
