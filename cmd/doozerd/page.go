package main

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/web"
)

// pageServer serves HTTP at the web UI's address. While the node waits for other nodes, a waiting page
// says so. Then the real web UI replaces it, until the node gives up its cluster. A replaced page still
// answers its requests in progress, such as health checks.
type pageServer struct {
	opt       *options
	cfg       *peer.Config
	metrics   []prometheus.Collector
	listener  *proto.HandoffListener // nil if the web UI is off
	waiting   atomic.Pointer[web.Waiting]
	end       func()         // stops the current HTTP server from accepting connections
	answering sync.WaitGroup // counts the current and replaced HTTP servers that still answer requests
	cut       context.Context
	cutAll    func() // closes the connections of the current and all replaced HTTP servers
}

// Requests in progress get finishTimeout to complete when the web UI replaces the placeholder page or
// vice versa, and endTimeout when the program exits. A health check takes up to 0.8 s.
const (
	finishTimeout = time.Second
	endTimeout    = 200 * time.Millisecond
)

// openPage begins to serve HTTP at the web UI's address, unless the web UI is off. metrics are served in
// addition to the node's own.
func openPage(begun *prepared, opt *options, cfg *peer.Config, metrics []prometheus.Collector) *pageServer {
	f := &pageServer{opt: opt, cfg: cfg, metrics: metrics, end: func() {}}
	f.cut, f.cutAll = context.WithCancel(context.Background())
	if begun.dns != nil {
		f.metrics = append(f.metrics, begun.dns.Metrics()...)
	}
	if cfg.OwnJournal != nil {
		f.metrics = append(f.metrics, journalMetrics(cfg.OwnJournal)...)
	}
	if begun.page != nil {
		if addr, ok := begun.page.Addr().(*net.TCPAddr); ok {
			cfg.HTTPPort = addr.Port
		}
		f.listener = proto.NewHandoffListener(begun.page)
		f.serveWaiting()
	}
	return f
}

// serveWaiting begins to serve the placeholder page that replaces the web UI while the node waits for
// its cluster.
func (f *pageServer) serveWaiting() {
	page := web.NewWaiting(waitingAddr(f.cfg), web.Config{
		Log:        f.cfg.Log,
		Hosts:      f.hosts(),
		Secrets:    f.cfg.Secrets,
		Keys:       f.cfg.Keys,
		ClientKeys: f.cfg.ClientKeys,
		Metrics:    f.metrics,
	})
	f.waiting.Store(page)
	f.replacePage(func(accepting context.Context) {
		page.Serve(accepting, f.listener.Until(accepting))
	}, page.Shutdown)
}

// replacePage switches between the placeholder page and the web UI: it stops the current HTTP server
// from accepting connections, and starts a new one. serve runs the new server until its context ends,
// and shutdown then lets its requests complete.
func (f *pageServer) replacePage(serve func(accepting context.Context), shutdown func(context.Context) error) {
	f.end()
	accepting, end := context.WithCancel(f.cut)
	ended := make(chan struct{})
	f.end = func() {
		end()
		<-ended
	}

	f.answering.Go(func() {
		serve(accepting)
		close(ended)
		ctx, cancel := context.WithTimeout(f.cut, finishTimeout)
		defer cancel()
		_ = shutdown(ctx) // an error only means that slow connections were closed
	})
}

// waitFor sets the reason that the placeholder page shows while the node cannot serve.
func (f *pageServer) waitFor(why proto.Wait) {
	if page := f.waiting.Load(); page != nil {
		page.Show(why)
	}
}

// url returns the URL of the web UI, for a browser on this machine.
func (f *pageServer) url() string {
	switch {
	case f.listener == nil:
		return "none"
	case f.cfg.Keys != nil:
		return "https://" + browserHost(f.listener.Addr()) + "/"
	}
	return "http://" + browserHost(f.listener.Addr()) + "/"
}

// browserHost returns an address of a listener that every browser opens. Some refuse [::] and
// 0.0.0.0, which stand for all addresses.
func browserHost(addr net.Addr) string {
	if tcp, ok := addr.(*net.TCPAddr); ok && tcp.IP.IsUnspecified() {
		return net.JoinHostPort("localhost", strconv.Itoa(tcp.Port))
	}
	return addr.String()
}

// serveNode replaces the placeholder page by the full web UI, for a node that has started.
func (f *pageServer) serveNode(s peer.Started) error {
	if f.listener == nil {
		return nil
	}
	page, err := web.New(web.Config{
		Store:      s.Store,
		Node:       s.Local,
		Past:       s.Past,
		Name:       s.Cluster,
		ID:         s.ID,
		Log:        f.cfg.Log,
		Hosts:      f.hosts(),
		Secrets:    f.cfg.Secrets,
		Counts:     s.Counts,
		Warn:       s.Warn,
		Profile:    f.opt.pprof,
		Keys:       f.cfg.Keys,
		ClientKeys: f.cfg.ClientKeys,
		Metrics:    f.metrics,
	})
	if err != nil {
		return err
	}

	f.replacePage(func(accepting context.Context) {
		if err := page.Serve(f.listener.Until(accepting)); accepting.Err() == nil && !errors.Is(err, net.ErrClosed) {
			f.cfg.Log.Error("the HTTP server stopped", "err", err)
		}
	}, page.Shutdown)
	return nil
}

// stopNode switches back to the waiting page when the node gives up its cluster.
func (f *pageServer) stopNode() {
	if f.listener != nil {
		f.serveWaiting()
	}
}

// close stops serving HTTP. The listener closes first, so that each accepted connection gets an answer.
func (f *pageServer) close() {
	if f.listener != nil {
		f.listener.Listener.Close()
		defer f.listener.Close()
	}
	late := time.AfterFunc(endTimeout, f.cutAll)
	f.answering.Wait()
	late.Stop()
	f.cutAll()
}

// hosts returns the names that the web UI accepts in the Host header, besides its built-in ones.
func (f *pageServer) hosts() []string {
	return append(pageHosts(f.opt.web, f.cfg.Addr, f.cfg.Advertise), f.opt.hosts...)
}

// pageHosts returns the host names in the node's addresses, which the web UI then accepts in the Host
// header. For a name of two labels, such as the Kubernetes pod doozer-0.doozer, it adds the name of the
// Service, doozer.
func pageHosts(addrs ...string) (hosts []string) {
	for _, addr := range addrs {
		host, _, err := net.SplitHostPort(addr)
		if err != nil || host == "" {
			continue
		}
		hosts = append(hosts, host)
		if _, service, _ := strings.Cut(host, "."); service != "" && !strings.Contains(service, ".") {
			hosts = append(hosts, service)
		}
	}
	return hosts
}
