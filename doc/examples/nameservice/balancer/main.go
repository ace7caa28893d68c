// Balancer distributes HTTP requests over the web servers that are registered in Doozer.
package main

import (
	"context"
	"flag"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"strings"
	"time"

	"github.com/ha/doozer/client"
)

func main() {
	log.SetFlags(0)
	addr := flag.String("l", "127.0.0.1:8090", "the `address` to listen on")
	flag.Parse()
	if err := run(context.Background(), *addr); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, addr string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	c, err := client.OpenEnv()
	if err != nil {
		return err
	}
	defer c.Close()
	www, err := c.Discover(ctx, "/services/www")
	if err != nil {
		return err
	}
	defer www.Close()

	b := &balancer{www: www, http: &http.Transport{ResponseHeaderTimeout: 2 * time.Second}}
	proxy := &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme = "http" },
		Transport: b,
	}
	failed := make(chan error, 2)
	go func() { failed <- http.Serve(l, proxy) }()
	go func() { failed <- logChanges(ctx, www) }()
	return <-failed
}

// logChanges logs the active servers whenever the list changes.
func logChanges(ctx context.Context, www *client.Discovery) error {
	for servers, err := range www.Updates(ctx) {
		if err != nil {
			return err
		}
		var names []string
		for _, s := range servers {
			if !s.Standby {
				names = append(names, s.Name)
			}
		}
		log.Print("live: ", strings.Join(names, " "))
	}
	return nil
}
