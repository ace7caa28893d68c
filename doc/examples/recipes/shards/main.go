// Shards divides eight shards evenly among the running copies of it.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os/signal"
	"slices"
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
	me := "/shards/workers/" + s.Name()
	if _, err := s.Set(ctx, me, client.Missing, nil); err != nil {
		return err
	}
	workers, err := c.Mirror(ctx, "/shards/workers/*")
	if err != nil {
		return err
	}
	defer workers.Close()

	var locks [8]*client.Lock
	for ; workers.Err() == nil && s.Err() == nil; time.Sleep(200 * time.Millisecond) {
		all := slices.Collect(workers.All())
		for shard, lock := range locks {
			switch isMine := len(all) > 0 && all[shard%len(all)].Path == me; {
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
	return errors.Join(workers.Err(), s.Err())
}
