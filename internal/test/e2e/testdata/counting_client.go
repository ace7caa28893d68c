// This program increments a file by compare-and-set, and ends at the first error. Tests build it
// with the client of a release.
package main

import (
	"context"
	"log"
	"os"
	"time"

	"github.com/ha/doozer/client"
)

func main() {
	ctx := context.Background()
	c, err := client.Config{Patient: true}.DialEnv(ctx)
	for rev := int64(client.Missing); err == nil; time.Sleep(5 * time.Millisecond) {
		rev, err = c.Set(ctx, os.Args[1], rev, nil)
	}
	log.Fatal(err)
}
