// Tick runs a job once per second, however many copies of it run.
package main

import (
	"context"
	"fmt"
	"log"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/ha/doozer/client"
)

const period = time.Second

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	c, err := client.DialEnv(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	err = c.Election("/tick/leader").Run(ctx, nil, func(ctx context.Context, l *client.Leadership) error {
		if err := lead(ctx, c, l); ctx.Err() == nil {
			log.Print("trying again: ", err)
		}
		return nil // Run joins the election again
	})
	if ctx.Err() == nil {
		log.Fatal(err)
	}
}

func lead(ctx context.Context, c *client.Client, l *client.Leadership) error {
	value, _, err := c.Get(ctx, "/tick/last")
	last, _ := strconv.ParseInt(string(value), 10, 64) // 0 before the first tick
	for ; err == nil && ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		if tick := time.Now().UnixNano() / int64(period); tick > last {
			record := new(client.Txn).Set("/tick/last", client.Clobber, fmt.Append(nil, tick))
			if _, err = c.Commit(ctx, l.Check(record)); err == nil {
				last = tick
				fmt.Println("tick", tick) // the job
			}
		}
	}
	return err
}
