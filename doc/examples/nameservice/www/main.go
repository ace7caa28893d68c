// Www is a web server that registers in Doozer. While it runs, the file /services/www/<id> contains
// its address.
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

func main() {
	log.SetFlags(0)
	id := flag.String("id", "", "the `name` of this server")
	addr := flag.String("l", "127.0.0.1:0", "the `address` to listen on; clients must be able to reach it")
	flag.Parse()
	if err := run(*id, *addr); err != nil {
		log.Fatal(err)
	}
}

func run(id, addr string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	// Listen first, because clients connect as soon as the address is registered.
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, "this is", id)
	})}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(l) }()

	// The entry belongs to a session. The client renews it in the background, and replaces it if it
	// is lost. After a crash of this process, the cluster deletes the entry one lease later.
	c, err := client.OpenEnv()
	if err != nil {
		return err
	}
	defer c.Close()
	entry, err := c.RegisterInBackground("/services/www", id, []byte(l.Addr().String()), client.HealthCheck{})
	if err != nil {
		return err
	}
	log.Printf("%s serves at %s", id, l.Addr())

	select {
	case err = <-failed:
	case <-entry.Done():
		err = entry.Err() // another server has registered with this id
	case <-ctx.Done():
	}

	// Delete the entry first, so that no new requests arrive. Then finish the current ones.
	err = errors.Join(err, entry.Close(ctx)) // works although the signal has ended ctx
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return errors.Join(err, server.Shutdown(ctx))
}
