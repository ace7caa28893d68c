// Command chosencluster writes a file in the cluster that the environment names. The argument is the path.
package main

import (
	"context"
	"log"
	"os"

	"github.com/ha/doozer/client"
)

func main() {
	ctx := context.Background()
	db, err := client.DialEnv(ctx)
	if err == nil {
		_, err = db.Set(ctx, os.Args[1], client.Clobber, []byte("written"))
	}
	if err != nil {
		log.Fatal(err)
	}
}
