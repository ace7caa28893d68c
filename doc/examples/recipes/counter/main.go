// Counter takes a number ten times per second. No two copies of it ever get the same number.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os/signal"
	"strconv"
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
	for ; ; time.Sleep(100 * time.Millisecond) {
		n, err := nextNumber(ctx, c)
		if err != nil {
			return err
		}
		fmt.Println("number", n)
	}
}

func nextNumber(ctx context.Context, c *client.Client) (n int64, err error) {
	for {
		value, rev, err := c.Get(ctx, "/counter")
		if err == nil && rev != client.Missing {
			n, err = strconv.ParseInt(string(value), 10, 64)
		}
		if err != nil {
			return 0, err
		}
		_, err = c.Set(ctx, "/counter", rev, fmt.Append(nil, n+1))
		if !errors.Is(err, client.ErrRevMismatch) { // otherwise another program was faster
			return n + 1, err
		}
	}
}
