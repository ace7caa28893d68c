// Database is a server that runs several times. One of them is the master, and only the master
// accepts writes. When the master crashes, pauses or loses its connection, another server replaces
// it.
package main

import (
	"context"
	"flag"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"

	"github.com/ha/doozer/client"
)

func main() {
	log.SetFlags(0)
	addr := flag.String("l", "127.0.0.1:8101", "the `address` to listen on; the others must be able to reach it")
	storage := flag.String("storage", "127.0.0.1:8100", "the `address` of the storage")
	flag.Parse()
	if err := run(*addr, *storage); err != nil {
		log.Fatal(err)
	}
}

func run(addr, storage string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := client.OpenEnv()
	if err != nil {
		return err
	}
	defer c.Close()

	// Listen first, because clients connect as soon as this server is the master.
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	d := &database{
		addr: addr, storage: "http://" + storage,
		client: c, election: c.Election("/db/master"),
	}
	failed := make(chan error, 2)
	go func() { failed <- http.Serve(l, d.handler()) }()
	go func() { failed <- d.election.Run(ctx, []byte(addr), d.lead) }()
	if err := <-failed; ctx.Err() == nil {
		return err
	}
	return nil
}

type database struct {
	addr, storage string
	client        *client.Client
	election      *client.Election
	leadership    atomic.Pointer[client.Leadership] // nil: this server is not the master
}

// lead runs while this server is the master.
func (d *database) lead(ctx context.Context, l *client.Leadership) error {
	// After this request, the storage refuses writes of all earlier masters.
	if err := d.toStorage(ctx, l, nil); err != nil {
		log.Print("not the master: ", err)
		return nil // resign, and join the election again
	}
	log.Print("the master, with token ", l.Token())
	d.leadership.Store(l)
	defer d.leadership.Store(nil)
	<-ctx.Done()
	log.Print("not the master: ", context.Cause(ctx))
	return nil
}
