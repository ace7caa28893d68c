package main

import (
	"context"
	"maps"
	"net"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/wait"
)

const (
	siblingsKept = 2 * time.Second // how long the list of gateways is cached
	// siblingsWithin is how long a call waits for the nodes to report their gateways' URLs. Later answers
	// are still cached.
	siblingsWithin = time.Second
	siblingsSilent = 2 * time.Second // the timeout of each step in asking the nodes for their gateways' URLs
	maxSiblings    = 64              // the most nodes to ask; gateways of further nodes are not listed
)

// siblings finds the URLs of the gateways that other nodes run with -etcd. Some clients replace their
// endpoints with etcd's member list, and could not fail over if it named only this gateway.
type siblings struct {
	nodes func(context.Context) []string                // returns the addresses of all nodes
	ask   func(ctx context.Context, addr string) string // returns the URL of a node's gateway, or ""

	mu    sync.Mutex
	urls  map[string]string // maps a node's address to its gateway's URL
	asked time.Time         // when the last refresh of urls ended
	// round is non-nil while urls is being refreshed. It is done when callers should stop waiting for the
	// refresh.
	round context.Context
}

// newSiblings returns a siblings that finds the gateways' URLs in the status of each node.
func newSiblings(c *client.Client, cfg client.Config, names *lookup.Resolver) *siblings {
	cfg.Pinned, cfg.Patient, cfg.Log = true, false, nil
	ask := func(ctx context.Context, addr string) string {
		node, err := cfg.Dial(lookup.With(ctx, names), addr)
		if err != nil {
			return ""
		}
		defer node.Close()
		if st, err := node.Status(ctx); err == nil && st.Etcd != nil {
			return st.Etcd.URL
		}
		return ""
	}
	return &siblings{nodes: func(ctx context.Context) []string { return nodeAddrs(ctx, c) }, ask: ask}
}

// nodeAddrs returns the addresses of the cluster's nodes, or nil if no node answers. It needs no quorum.
func nodeAddrs(ctx context.Context, c *client.Client) (addrs []string) {
	page, err := c.Search(ctx, client.Search{Glob: ctl.NodeFile("*", ctl.Addr)}, client.Local())
	if err != nil {
		return nil
	}
	for _, f := range page.Files {
		// Skip a node that is leaving: its address has no port.
		if _, _, err := net.SplitHostPort(string(f.Value)); err == nil {
			addrs = append(addrs, string(f.Value))
		}
	}
	return addrs
}

// list returns the sorted URLs of all gateways, including own, the URL of this gateway. As in etcd, a
// gateway that is down stays listed while its node belongs to the cluster.
func (s *siblings) list(ctx context.Context, own string) []string {
	// The refresh must outlive this call, since other calls share its result.
	if round := s.openRound(context.WithoutCancel(ctx)); round != nil {
		<-round.Done()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	all := append(slices.Collect(maps.Values(s.urls)), own)
	slices.Sort(all)
	return slices.Compact(all)
}

// openRound starts a refresh of the gateways' URLs if they are stale. It returns the context of the
// refresh in progress, or nil if there is none.
func (s *siblings) openRound(ctx context.Context) context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.round != nil || time.Since(s.asked) < siblingsKept {
		return s.round
	}
	round, end := context.WithTimeout(ctx, siblingsWithin)
	s.round = round
	go func() {
		defer end()
		s.askAll(ctx)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.round, s.asked = nil, time.Now()
	}()
	return round
}

// askAll asks up to maxSiblings nodes at the same time, and notes each answer when it arrives.
func (s *siblings) askAll(ctx context.Context) {
	listing, cancel := context.WithTimeout(ctx, siblingsSilent)
	defer cancel()
	addrs := s.nodes(listing)
	if addrs == nil {
		return
	}

	addrs = addrs[:min(len(addrs), maxSiblings)]
	s.mu.Lock()
	maps.DeleteFunc(s.urls, func(addr, _ string) bool { return !slices.Contains(addrs, addr) })
	s.mu.Unlock()

	var asking sync.WaitGroup
	for _, addr := range addrs {
		asking.Go(func() {
			ctx, cancel := wait.WithStepLimit(ctx, siblingsSilent, context.DeadlineExceeded)
			defer cancel()
			if found := s.ask(ctx, addr); found != "" {
				s.noteURL(addr, found)
			}
		})
	}
	asking.Wait()
}

// noteURL records found as the gateway URL of the node at addr. If clients cannot reach that URL, it
// removes the node's entry.
func (s *siblings) noteURL(addr, found string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.urls == nil {
		s.urls = make(map[string]string)
	}
	if isReachable(found, addr) {
		s.urls[addr] = found
	} else {
		delete(s.urls, addr)
	}
}

// isReachable reports whether clients can use found, the URL of a node's gateway. A loopback URL is
// usable only if the node's own address is a loopback address, too.
func isReachable(found, nodeAddr string) bool {
	isLocal := func(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
	u, err := url.Parse(found)
	host, _, _ := net.SplitHostPort(nodeAddr)
	return err == nil && u.Host != "" && (!isLocal(u.Hostname()) || isLocal(host))
}
