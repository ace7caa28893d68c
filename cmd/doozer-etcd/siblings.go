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
	siblingsKept   = 2 * time.Second // how long a list is used again, so that clients cause little load
	siblingsWithin = time.Second     // how long a call waits for the nodes; later answers serve the next one
	siblingsSilent = 2 * time.Second // how long a node may take for each answer
	maxSiblings    = 64              // nodes that are asked; further ones are not listed
)

// siblings finds the ports for etcd's clients at the other nodes with -etcd. Some clients replace
// their endpoints by the list of members, and could not fail over if that had only this program.
type siblings struct {
	nodes func(context.Context) []string                // returns the addresses of all nodes
	ask   func(ctx context.Context, addr string) string // returns the URL that a node serves, or ""

	mu    sync.Mutex
	urls  map[string]string // by the address of the node
	asked time.Time         // when the latest round ended
	round context.Context   // of the open round, and done when calls stop waiting for it; nil: none
}

// newSiblings returns siblings that asks the nodes of a cluster for their status.
func newSiblings(c *client.Client, cfg client.Config, names *lookup.Resolver) *siblings {
	cfg.Pinned, cfg.Patient, cfg.Log = true, false, nil
	nodes := func(ctx context.Context) (addrs []string) {
		page, err := c.Search(ctx, client.Search{Glob: ctl.NodeFile("*", ctl.Addr)}, client.Local())
		if err != nil {
			return nil
		}
		for _, f := range page.Files {
			if _, _, err := net.SplitHostPort(string(f.Value)); err == nil { // a node that leaves has no port
				addrs = append(addrs, string(f.Value))
			}
		}
		return addrs
	}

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
	return &siblings{nodes: nodes, ask: ask}
}

// list returns the URLs at all nodes and own, in order. As in etcd, one that is down stays listed
// while its node belongs to the cluster.
func (s *siblings) list(ctx context.Context, own string) []string {
	if round := s.openRound(context.WithoutCancel(ctx)); round != nil { // other calls use the result, too
		<-round.Done()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	all := append(slices.Collect(maps.Values(s.urls)), own)
	slices.Sort(all)
	return slices.Compact(all)
}

// openRound returns s.round. It begins a round if the list is old.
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

// askAll asks all nodes at the same time, and notes each answer when it arrives.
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

// noteURL notes the answer of the node at addr.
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

// isReachable reports whether clients can use the URL of a node. They cannot if it is only for that
// node's machine, and the node is not.
func isReachable(found, nodeAddr string) bool {
	isLocal := func(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
	u, err := url.Parse(found)
	host, _, _ := net.SplitHostPort(nodeAddr)
	return err == nil && u.Host != "" && (!isLocal(u.Hostname()) || isLocal(host))
}
