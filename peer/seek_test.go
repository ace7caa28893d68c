package peer

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure/securetest"
)

// freeAddrs returns addresses of this machine at which no program listens. They differ in their
// ports.
func freeAddrs(t *testing.T, n int) (addrs []string) {
	t.Helper()
	for range n {
		addr, err := testcluster.FreeAddr()
		assert.Equal(t, nil, err)
		addrs = append(addrs, addr)
	}
	return addrs
}

// seekers starts a node at each of seeds, all alike but for the address, and waits until all serve.
func seekers(t *testing.T, seeds []string, members int) []*running {
	t.Helper()
	return startAll(t, seeds, func(addr string) Config { return seekerConfig(addr, seeds, members) })
}

func startAll(t *testing.T, seeds []string, config func(addr string) Config) (nodes []*running) {
	t.Helper()
	came := make(chan *running, len(seeds))
	for _, addr := range seeds {
		go func() { came <- start(t, config(addr)) }()
	}
	for range seeds {
		nodes = append(nodes, <-came)
	}
	return nodes
}

func seekerConfig(addr string, seeds []string, members int) Config {
	_, port, _ := net.SplitHostPort(addr)
	cfg := testConfig(seeds...)
	cfg.Addr, cfg.Members = ":"+port, members // it finds out which seed it is
	return cfg
}

// Three nodes with the same configuration found one cluster, and all become members.
func TestSeedsFound(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := seekers(t, freeAddrs(t, 3), 3)
		for i, r := range nodes {
			poll.Until(t, "all are members that take writes", func() bool {
				return len(r.members()) == 3 && r.file(ctl.NodeFile(r.ID, ctl.Writable)) == "true"
			})
			assert.Equal(t, nodes[0].file(ctl.ID), r.file(ctl.ID))
			_, err := r.dial(t).Set(t.Context(), fmt.Sprint("/from/", i), client.Missing, nil)
			assert.Equal(t, nil, err)
			poll.Until(t, "it is registered", func() bool { return r.file(ctl.NodeFile(r.ID, ctl.Version)) != "" })
		}
	})
}

// The same with TLS, where each has to have a certificate for the address that it finds to be its
// own.
func TestSeedsSecure(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ca, seeds := securetest.New(t, "ca"), freeAddrs(t, 3)
		nodes := startAll(t, seeds, func(addr string) Config {
			return withKeys(t, ca.Node(t), seekerConfig(addr, seeds, 3))
		})
		for _, r := range nodes {
			poll.Until(t, "all are members that take writes", func() bool {
				return len(r.members()) == 3 && r.file(ctl.NodeFile(r.ID, ctl.Writable)) == "true"
			})
		}
	})
}

// A member that restarts has its slot again at once, and the cluster has no trace of its
// predecessor.
func TestSeedsReturn(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		seeds := freeAddrs(t, 3)
		nodes := seekers(t, seeds, 3)
		for range 3 {
			for i, r := range nodes {
				addr := r.Started.Addr
				_, err := nodes[(i+1)%3].dial(t).Set(t.Context(), "/last", client.Clobber, []byte(r.ID))
				assert.Equal(t, nil, err)
				r.kill(t)
				again := start(t, seekerConfig(addr, seeds, 3))
				nodes[i] = again
				poll.Until(t, "it is back in its slot", func() bool {
					return slices.Contains(again.members(), again.ID) &&
						again.file(ctl.NodeFile(again.ID, ctl.Writable)) == "true"
				})
				poll.Until(t, "what it was is forgotten", func() bool {
					return again.file(ctl.NodeFile(r.ID, ctl.Addr)) == ""
				})
				assert.Equal(t, 3, len(again.members()))
				assert.Equal(t, r.ID, again.file("/last"))
			}
		}
	})
}

// answerHellos answers the hellos of other nodes as a node without a tree does, until l is closed.
func answerHellos(l net.Listener, me *handshake.Identity) {
	for {
		nc, err := l.Accept()
		if err != nil {
			return
		}
		conn := proto.NewConn(nc, proto.ConnConfig{})
		var req proto.Request
		if b, err := handshake.ReadFrame(conn); err == nil && req.UnmarshalVT(b) == nil {
			handshake.Answer(conn, &req, me)
		}
		conn.Close()
	}
}

// A cluster that lost its majority before it began is abandoned, and another one begins.
func TestSeedsNeverBegan(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		seeds := freeAddrs(t, 2)
		slices.Sort(seeds)
		cfg := seekerConfig(seeds[0], seeds, 2)
		cfg.Log = slog.New(slog.DiscardHandler)
		served := make(chan Started, 1)
		cfg.Ready = func(s Started) { served <- s }
		// Another node answers for the second seed until the cluster is founded, and dies then.
		dead := seekerConfig(seeds[1], seeds, 2)
		l, err := netenv.Listen(virtual.Context(t), seeds[1])
		assert.Equal(t, nil, err)
		other := &handshake.Identity{
			ID:      handshake.NewID(),
			Release: "v1",
			Cluster: DefaultCluster,
			Alpha:   dead.Alpha,
			Addr:    seeds[1],
			Secrets: access.Open(),
			Stage:   proto.Stage_NONE,
			Seeds:   seeds,
			Members: 2,
		}
		answered := make(chan struct{})
		go func() { answerHellos(l, other); close(answered) }()

		life, stop := context.WithCancel(virtual.Context(t))
		ended := make(chan error, 1)
		go func() { ended <- Run(life, cfg) }()
		poll.Until(t, "the cluster is founded", func() bool {
			me := &handshake.Identity{
				ID:      handshake.NewID(),
				Release: "v1",
				Cluster: DefaultCluster,
				Alpha:   cfg.Alpha,
				Secrets: access.Open(),
				Stage:   proto.Stage_NONE,
			}
			mine := me.Hello()
			mine.Want = handshake.NoLink
			conn, hello, err := handshake.Dial(virtual.Context(t), seeds[0], me, mine)
			if err != nil {
				return false
			}
			conn.Close()
			return hello.Stage == proto.Stage_TREE
		})
		l.Close()
		<-answered
		second := start(t, seekerConfig(seeds[1], seeds, 2))
		first := <-served
		assert.Equal(t, []string{seeds[0], seeds[1]}, []string{first.Addr, second.Started.Addr})
		poll.Until(t, "both are members", func() bool {
			return slices.Contains(second.members(), first.ID) && slices.Contains(second.members(), second.ID)
		})
		stop()
		assert.Equal(t, nil, <-ended)
	})
}

// A cluster that lives on with spare nodes alone is found by the seeds when they are started again,
// all at once.
func TestSeedsFindSpares(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		seeds := freeAddrs(t, 3)
		config := func(addr string) Config {
			cfg := seekerConfig(addr, seeds, 3)
			cfg.Timeout = time.Second
			return cfg
		}

		nodes := startAll(t, seeds, config)
		var spares []*running
		for i := range 2 {
			cfg := config("127.0.0.1:0")
			cfg.Addr = "127.0.0.1:0"
			spare := start(t, cfg)
			spares = append(spares, spare)
			nodes[i].kill(t)
			poll.Until(t, "the spare is a member", func() bool {
				return spare.file(ctl.NodeFile(spare.ID, ctl.Writable)) == "true"
			})
		}

		id := spares[0].file(ctl.ID)
		nodes[2].kill(t)
		for _, r := range startAll(t, seeds, config) {
			assert.Equal(t, id, r.file(ctl.ID))
		}
	})
}

// A node that starts a cluster alone, for example to restore it, has room for the nodes that look
// for the cluster there.
func TestSeedsJoinOne(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		seeds := freeAddrs(t, 3)
		alone := testConfig()
		alone.Addr, alone.Members = seeds[0], 3
		first := start(t, alone)
		seekersAt := func(addr string) Config { return seekerConfig(addr, seeds, 3) }
		for _, r := range startAll(t, seeds[1:], seekersAt) {
			poll.Until(t, "it is a member", func() bool { return r.file(ctl.NodeFile(r.ID, ctl.Writable)) == "true" })
		}
		assert.Equal(t, 3, len(first.members()))
	})
}

// A machine that is switched off does not answer. A node that has found the cluster does not wait
// for it.
func TestSeedsOneSilent(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		l, err := netenv.Listen(virtual.Context(t), "127.0.0.1:0") // it accepts, and says nothing
		assert.Equal(t, nil, err)
		defer l.Close()
		first := start(t, testConfig())
		seeds := append(freeAddrs(t, 1), first.Started.Addr, l.Addr().String())
		began := time.Now()
		start(t, seekerConfig(seeds[0], seeds, 3))
		assert.T(t, time.Since(began) < handshake.Timeout, time.Since(began))
	})
}

// With TLS and a secret it is the same, and a node that does not know that is none to found a
// cluster with.
func TestSeedsSecured(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ca, seeds := securetest.New(t, "ca"), freeAddrs(t, 3)
		config := func(addr string) Config {
			cfg := withKeys(t, ca.Node(t), seekerConfig(addr, seeds, 3))
			cfg.Secrets = secrets(t, "rw", "")
			return cfg
		}

		stranger := config(seeds[2])
		stranger.Secrets = secrets(t, "other", "")
		stranger.Log = slog.New(slog.DiscardHandler)
		waits := make(chan string, 100)
		stranger.Waiting = func(why proto.Wait) { waits <- why.For }
		ctx, stop := context.WithCancel(virtual.Context(t))
		ended := make(chan error, 1)
		go func() { ended <- Run(ctx, stranger) }()
		others := make(chan []*running)
		go func() { others <- startAll(t, seeds[:2], config) }()

		for !strings.Contains(<-waits, "the secrets differ") {
		}
		stop()
		assert.Equal(t, nil, <-ended)
		third := start(t, config(seeds[2]))
		assert.Equal(t, (<-others)[0].file(ctl.ID), third.file(ctl.ID))
		third.kill(t)
		again := start(t, config(seeds[2]))
		poll.Until(t, "it is back in its slot", func() bool {
			return again.file(ctl.NodeFile(again.ID, ctl.Writable)) == "true"
		})
		assert.Equal(t, 0, again.logs.count("refused a peer"))
	})
}
