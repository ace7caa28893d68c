// Week is the Go service of TestOrdinaryWeek, which describes it: week NAME ADDRESS ELECTION...
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/ha/doozer/client"
)

type settings struct{ Greeting string }

func main() { log.Fatal(run(context.Background(), os.Args[1], os.Args[2], os.Args[3:])) }

func run(ctx context.Context, name, addr string, elections []string) error {
	c, err := client.OpenEnv()
	if err != nil {
		return err
	}
	defer c.Close()
	config, err := client.NewCheckedMirror(ctx, c.WithCopy(client.SavedCopy{File: "config.copy"}),
		"/config/shop/**", client.Decode(settings{Greeting: "hello"}, nil))
	if err != nil {
		return err
	}
	shops, err := c.WithCopy(client.SavedCopy{File: "shops.copy"}).Discover(ctx, "shop")
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	entry, err := c.RegisterInBackground("shop", name, []byte(addr), client.HealthCheck{})
	if err != nil {
		return err
	}

	failed := make(chan error)
	go func() {
		failed <- http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			var servers []string
			for _, in := range shops.Active() {
				servers = append(servers, in.Name)
			}
			picked, _ := shops.Pick() // without an instance, the address is empty
			_ = json.NewEncoder(w).Encode(map[string]any{
				"greeting": config.Value().Greeting, "servers": servers, "picked": picked.Address,
				"stale": config.Problem() != nil || shops.Problem() != nil,
			})
		}))
	}()
	for _, election := range elections {
		go func() {
			failed <- c.Election("/shop/leaders/"+election).Run(ctx, []byte(name), work(c, name, election))
		}()
	}
	select {
	case err = <-failed:
		return err
	case <-entry.Done():
		return entry.Err()
	}
}

func work(c *client.Client, name, election string) func(context.Context, *client.Leadership) error {
	return func(ctx context.Context, l *client.Leadership) error {
		fmt.Println(election, name, l.Token())
		if election != name {
			return nil
		}
		note := new(client.Txn).Set("/shop/worked/"+name, client.Clobber, fmt.Append(nil, l.Token()))
		if _, err := c.Commit(ctx, l.Check(note)); err != nil {
			log.Print("resigning: ", err)
			return nil
		}
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			fmt.Println(election, name, l.Token())
		}
		return nil
	}
}
