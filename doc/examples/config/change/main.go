// Change sets several files below /config/app in one transaction.
//
//	change [-r <revision>] db/user=alice db/password=secret
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"strings"

	"github.com/ha/doozer/client"
)

func main() {
	log.SetFlags(0)
	rev := flag.Int64("r", client.Clobber, "change the files only if none of them changed after this `revision`")
	flag.Parse()
	if err := run(context.Background(), *rev, flag.Args()); err != nil {
		log.Fatal("change: ", err)
	}
}

func run(ctx context.Context, rev int64, args []string) error {
	t := new(client.Txn)
	for _, arg := range args {
		name, value, ok := strings.Cut(arg, "=")
		if !ok {
			return fmt.Errorf("%s: write <name>=<value>", arg)
		}
		t.Set("/config/app/"+name, rev, []byte(value))
	}

	c, err := client.DialEnv(ctx)
	if err != nil {
		return err
	}
	defer c.Close()

	rev, err = c.Commit(ctx, t)
	if err != nil {
		return err
	}
	fmt.Println(rev)
	return nil
}
