// Shop is a web server with settings, a service that it calls, and a registration. It also starts while the
// cluster is down, with the copies that its last run has saved.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/ha/doozer/client"
)

// Settings are the files below /config/shop.
type Settings struct{ Greeting string }

func main() {
	id := flag.String("id", "a", "the `name` of this server")
	addr := flag.String("l", "127.0.0.1:0", "the `address` to listen on; clients must be able to reach it")
	flag.Parse()
	if err := run(*id, *addr); err != nil {
		log.Fatal(err)
	}
}

func run(id, addr string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}

	c, err := client.OpenEnv()
	if err != nil {
		return err
	}
	defer c.Close()
	settings, err := client.NewCheckedMirror(ctx, c.WithCopy(client.SavedCopy{File: "settings.copy"}),
		"/config/shop/**", client.Decode(Settings{Greeting: "hello"}, nil))
	if err != nil {
		return err
	}
	stock, err := c.WithCopy(client.SavedCopy{File: "stock.copy"}).Discover(ctx, "stock")
	if err != nil {
		return err
	}
	entry, err := c.RegisterInBackground("shop", id, []byte(l.Addr().String()), client.HealthCheck{})
	if err != nil {
		return err
	}

	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "%s, with %d stock servers\n", settings.Value().Greeting, len(stock.Active()))
	})}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(l) }()
	select {
	case err = <-failed:
	case <-entry.Done():
		err = entry.Err() // another server has registered with this id
	case <-ctx.Done():
	}

	// Unlist the server, and give its callers time to notice. The mirrors stay current meanwhile.
	err = errors.Join(err, entry.Drain(ctx, 2*time.Second))
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return errors.Join(err, server.Shutdown(ctx))
}
