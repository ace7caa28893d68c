// This program stays connected to a cluster, and logs its moves. Tests build it with the client of a release.
package main

import (
	"context"
	"log"
	"log/slog"
	"os"

	"github.com/ha/doozer/client"
)

func main() {
	_, err := client.Config{Patient: true, Log: slog.Default()}.Dial(context.Background(), os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	select {}
}
