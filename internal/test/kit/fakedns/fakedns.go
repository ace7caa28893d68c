// Package fakedns is a name server for tests in virtual time.
package fakedns

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/sys/wait"
)

// Timeout is the time after which a lookup fails, as with two dead name servers.
const Timeout = 20 * time.Second

// Server has the addresses of names. The zero value knows none, and answers at once.
type Server struct {
	mu    sync.Mutex
	ips   map[string][]string
	delay time.Duration
}

// Set replaces the addresses of a name.
func (s *Server) Set(host string, ips ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ips == nil {
		s.ips = make(map[string][]string)
	}
	s.ips[host] = ips
}

// SetDelay sets the time that new lookups take. From Timeout on, they fail.
func (s *Server) SetDelay(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delay = d
}

// Context returns a context with a new resolver, which asks s and dials in env.
func (s *Server) Context(t testing.TB, env netenv.Env) context.Context {
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return env.Dial(ctx, addr) }
	return lookup.With(t.Context(), lookup.System{LookupHost: s.lookupHost, Dial: dial}.NewResolver(t.Context()))
}

func (s *Server) lookupHost(ctx context.Context, host string) ([]string, error) {
	s.mu.Lock()
	ips, delay := s.ips[host], s.delay
	s.mu.Unlock()
	switch {
	case !wait.Sleep(ctx, min(delay, Timeout)), delay >= Timeout:
		return nil, &net.DNSError{Err: "i/o timeout", Name: host, IsTimeout: true}
	case len(ips) == 0:
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return ips, nil
}
