// Busy is the Go program of TestMaintenanceThereAndBack, which describes it: busy DIRECTORY WRITERS PAUSE_MS
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"path"
	"strconv"
	"time"

	"github.com/ha/doozer/client"
)

// callLimit is the default timeout of the libraries for Python and TypeScript.
const callLimit = 10 * time.Second

func main() { log.Fatal(run(context.Background(), os.Args[1], os.Args[2], os.Args[3])) }

// run starts the mirror and the registration, takes the lock, starts the writers, and returns when the lock is lost.
func run(ctx context.Context, dir, writersText, pauseText string) error {
	writers, err := strconv.Atoi(writersText)
	if err != nil {
		return err
	}
	pause, err := time.ParseDuration(pauseText + "ms")
	if err != nil {
		return err
	}

	c, err := client.DialEnv(ctx)
	if err != nil {
		return err
	}
	settings, err := c.Mirror(ctx, "/app/settings/*")
	if err != nil {
		return err
	}
	go keepReporting(ctx, settings)
	if _, err := c.RegisterInBackground("busy", path.Base(dir), []byte("10.0.0.1:80"), client.HealthCheck{}); err != nil {
		return err
	}

	session, err := c.NewSession(ctx)
	if err != nil {
		return err
	}
	lock, err := session.Lock(ctx, dir+"/lock")
	if err != nil {
		return err
	}
	fmt.Println("locked", session.Name(), lock.Token())

	for writer := range writers {
		go keepWriting(ctx, c, lock, fmt.Sprint(dir, "/data/", writer), pause)
	}
	<-lock.Done()
	fmt.Println("lost")
	return lock.Err()
}

// keepReporting prints the number of the mirror's files and their highest value after each change.
func keepReporting(ctx context.Context, settings *client.Mirror) {
	for view, err := range settings.Views(ctx) {
		if err != nil {
			fmt.Printf("failed mirror %q\n", err)
			return
		}
		highest := 0
		for file := range view.All() {
			n, _ := strconv.Atoi(string(file.Value)) // the test notices a wrong value
			highest = max(highest, n)
		}
		fmt.Println("mirrors", view.Len(), highest)
	}
}

// keepWriting writes one file after the other in dir, and prints the result of each call.
func keepWriting(ctx context.Context, c *client.Client, lock *client.Lock, dir string, pause time.Duration) {
	for n := 0; ; n++ {
		path, begun := fmt.Sprint(dir, "/", n), time.Now()
		call, cancel := context.WithTimeout(ctx, callLimit)
		var rev int64
		var err error
		if n%2 == 0 {
			rev, err = c.Set(call, path, client.Clobber, []byte(path))
		} else {
			rev, err = c.Commit(call, lock.Check(new(client.Txn).Set(path, client.Clobber, []byte(path))))
		}
		cancel()

		if err != nil {
			fmt.Printf("failed %s %q\n", path, err)
		} else {
			fmt.Println("wrote", path, rev, time.Since(begun).Milliseconds())
		}
		time.Sleep(pause)
	}
}
