// Shards divides the shards evenly among the running copies of it.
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

const (
	shards = 8
	warmUp = 6 // seconds before a new worker gets shards; no less than the session lease
)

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
	me := "/shards/workers/" + s.Name()
	if _, err := s.Set(ctx, me, client.Missing, []byte("starting")); err != nil {
		return err
	}
	workers, err := c.Mirror(ctx, "/shards/workers/*")
	if err != nil {
		return err
	}
	defer workers.Close()

	locks := make([]*client.Lock, shards)
	begun, isWarm := time.Now(), false
	for ; ctx.Err() == nil && s.Err() == nil; time.Sleep(200 * time.Millisecond) {
		if !isWarm && time.Since(begun) > warmUp*time.Second {
			if _, err := s.Set(ctx, me, client.Clobber, nil); err != nil {
				return err
			}
			isWarm = true
		}
		all := sharers(workers)
		for shard, lock := range locks {
			switch isMine := len(all) > 0 && all[shard%len(all)] == me; {
			case isMine && lock == nil:
				locks[shard], err = s.TryLock(ctx, fmt.Sprint("/shards/locks/", shard))
			case isMine:
				progress := new(client.Txn).Set(fmt.Sprint("/shards/progress/", shard), client.Clobber, []byte(me))
				if _, err = c.Commit(ctx, lock.Check(progress)); err == nil { // the work
					fmt.Println("shard", shard, "token", lock.Token())
				}
			case lock != nil:
				locks[shard], err = nil, lock.Unlock(ctx)
			}
			if err != nil && !errors.Is(err, client.ErrLocked) { // the previous owner lets go soon
				return err
			}
		}
	}
	return s.Err()
}

// sharers returns the paths of the workers that have warmed up, or of all workers if none has.
func sharers(workers *client.Mirror) []string {
	var all, warm []string
	for f := range workers.All() {
		all = append(all, f.Path)
		if len(f.Value) == 0 {
			warm = append(warm, f.Path)
		}
	}
	if len(warm) == 0 {
		return all
	}
	return warm
}
