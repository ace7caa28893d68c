// Load holds locks and writes files until its standard input ends. Its argument is a directory, and
// the environment names the cluster. It prints the path of each acknowledged write. Failed calls and
// lost locks go to standard error, and make the exit status 1. ../testdata/load.py does the same.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
)

const (
	holders  = 3 // each has a connection, a session and a lock
	interval = 500 * time.Millisecond
	callTime = 10 * time.Second // the default of the Python client
)

func main() {
	running, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, os.Stdin) // an error ends it too
	}()

	var all sync.WaitGroup
	var failed atomic.Bool
	for i := range holders {
		all.Go(func() {
			dir := fmt.Sprint(os.Args[1], "/", i)
			if err := holdAndWrite(running, dir); err != nil {
				log.Printf("%s: %v", dir, err)
				failed.Store(true)
			}
		})
	}
	all.Wait()
	if failed.Load() {
		os.Exit(1)
	}
}

// holdAndWrite creates files under a lock until running ends, or a call fails.
func holdAndWrite(running context.Context, dir string) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTime)
	defer cancel()
	c, err := client.DialEnv(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	session, err := c.NewSession(ctx)
	if err != nil {
		return err
	}
	lock, err := session.Lock(ctx, dir+"/lock")
	if err != nil {
		return err
	}

	for n := 0; wait.Sleep(running, interval); n++ {
		path := fmt.Sprint(dir, "/", n)
		ctx, cancel := context.WithTimeout(context.Background(), callTime)
		_, err := c.Commit(ctx, lock.Check(new(client.Txn)).Set(path, client.Missing, nil))
		cancel()
		if err := errors.Join(err, lock.Err()); err != nil {
			return fmt.Errorf("write %d at %s: %w", n, c.Addr(), err)
		}
		fmt.Println(path)
	}
	return lock.Err()
}
