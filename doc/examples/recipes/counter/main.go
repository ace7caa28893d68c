// Counter takes a number ten times per second. Its copies get different numbers, unless /counter is set back.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ha/doozer/client"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	c, err := client.OpenEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		switch n, err := nextNumber(ctx, c); {
		case err == nil:
			fmt.Println("number", n)
		case errors.Is(err, strconv.ErrSyntax):
			log.Fatal("/counter: ", err)
		case ctx.Err() == nil:
			log.Print("trying again: ", err)
			time.Sleep(time.Second)
		}
	}
}

// nextNumber adds one to the counter, and returns the result.
func nextNumber(ctx context.Context, c *client.Client) (n int64, err error) {
	for {
		value, rev, err := c.Get(ctx, "/counter")
		if err == nil && rev != client.Missing {
			n, err = strconv.ParseInt(strings.TrimSpace(string(value)), 10, 64)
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
