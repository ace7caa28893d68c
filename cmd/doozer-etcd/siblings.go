package main

import (
	"cmp"
	"context"
	"maps"
	"net"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

const (
	siblingsKept   = 2 * time.Second // how long a list is used again, so that clients cause little load
	siblingsWithin = time.Second     // how long a node may take to answer
	maxSiblings    = 64              // nodes that are asked; further ones are not listed
)

// siblings finds the ports for etcd's clients at the other nodes with -etcd. Some clients replace
// their endpoints by the list of members, and could not fail over if that had only this program.
type siblings struct {
	nodes func(context.Context) []string                // returns the addresses of all nodes
	ask   func(ctx context.Context, addr string) string // returns the URL that a node serves, or ""

	mu    sync.Mutex
	urls  map[string]string // by the address of the node
	asked time.Time
}

// newSiblings returns siblings that asks the nodes of a cluster for their status.
func newSiblings(c *client.Client, cfg client.Config) *siblings {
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
		node, err := cfg.Dial(ctx, addr)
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
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.asked) >= siblingsKept {
		s.askAll(context.WithoutCancel(ctx)) // other calls use the result, too
	}
	all := append(slices.Collect(maps.Values(s.urls)), own)
	slices.Sort(all)
	return slices.Compact(all)
}

// askAll asks all nodes at the same time. s.mu must be locked.
func (s *siblings) askAll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, siblingsWithin)
	defer cancel()
	defer func() { s.asked = time.Now() }()
	addrs := s.nodes(ctx)
	if addrs == nil {
		return
	}

	addrs = addrs[:min(len(addrs), maxSiblings)]
	answers := make([]string, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		asking.Go(func() { answers[i] = s.ask(ctx, addr) })
	}
	asking.Wait()

	urls := make(map[string]string)
	for i, addr := range addrs {
		if found := cmp.Or(answers[i], s.urls[addr]); isReachable(found, addr) {
			urls[addr] = found
		}
	}
	s.urls = urls
}

// isReachable reports whether clients can use the URL of a node. They cannot if it is only for that
// node's machine, and the node is not.
func isReachable(found, nodeAddr string) bool {
	isLocal := func(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
	u, err := url.Parse(found)
	host, _, _ := net.SplitHostPort(nodeAddr)
	return err == nil && u.Host != "" && (!isLocal(u.Hostname()) || isLocal(host))
}
