// Workerid holds the lowest id that no other running copy of it has.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os/signal"
	"syscall"
	"time"

	"github.com/ha/doozer/client"
)

const ids = 1024 // how many there are, from 0 on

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

func work(ctx context.Context, c *client.Client) error {
	s, err := c.NewSession(ctx)
	if err != nil {
		return err
	}
	defer s.Close(ctx)
	for id := range ids {
		lock, err := s.TryLock(ctx, fmt.Sprint("/ids/", id))
		if errors.Is(err, client.ErrLocked) {
			continue
		} else if err != nil {
			return err
		}
		for ; lock.Err() == nil && ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			fmt.Println("id", id, "token", lock.Token()) // the work
		}
		return lock.Err()
	}
	return errors.New("all ids are taken")
}
