package client

import (
	"context"
	"errors"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	doozerd "github.com/ha/doozer/peer"
)

// The node that a client talks to is killed again and again, and replaced, under
// a load: no acknowledged write is lost, none is done twice, and the watches see
// the whole history once.
//
// Promise: at-most-once-writes
func TestKillUnderFire(t *testing.T) {
	nodes := startFireCluster(t)
	scribe := nodes[2]
	nodes = nodes[:2]
	cfg := allBut(t, scribe.Started.Addr)
	a := dialClient(t, cfg, nodes[0].Started.Addr)
	b := dialClient(t, cfg, nodes[1].Started.Addr)
	admin := scribe.pinnedClient(t)
	f := newFire(t, admin)
	f.through("a", a, 4)
	f.through("b", b, 4)

	for range 4 {
		f.calmly(func() { waitForNodes(t, a, len(nodes)+1) })
		f.goesOn(200)
		victim, others := nodeOf(t, a, nodes)
		spare := startNode(t, steadyConfig(), scribe.Started.Addr)
		victim.Kill(t)
		f.goesOn(200)
		assert.Equal(t, nil, outlastStall(f.machine, func() error { return removeMember(shortContext(t), admin, victim.ID) }))
		nodes = append(others, spare)
		f.calmly(func() { poll.Until(t, "the spare took the slot", spare.Writable) })
	}
	f.verify(admin)
	a.Close()
	b.Close()
}

// removeMember frees the slot of a dead member, and deletes its address. It can be repeated after
// an unknown outcome.
func removeMember(ctx context.Context, c *Client, id string) error {
	for i := range 3 {
		slot := ctl.SlotFile(strconv.Itoa(i))
		owner, rev, err := c.Get(ctx, slot)
		if err == nil && string(owner) == id {
			_, err = c.Set(ctx, slot, rev, nil)
		}
		if err != nil && !errors.Is(err, ErrRevMismatch) { // an earlier attempt has freed it
			return err
		}
	}
	return c.Del(ctx, ctl.NodeFile(id, ctl.Addr), Clobber)
}

// allBut is the configuration of clients that cannot reach one node: it lives
// on, and has the history.
func allBut(t *testing.T, addr string) Config {
	return Config{DialContext: func(ctx context.Context, network, to string) (net.Conn, error) {
		if to == addr {
			return nil, errors.New(to + ": out of reach")
		}
		return virtual.Dialer(t)(ctx, network, to)
	}}
}

// A client that was dialed with one address finds the other nodes, and follows changes of the list.
// The first address need not stay valid.
func TestFindsNodes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		waitForNodes(t, c, 1)
		nodes = append(nodes, startNode(t, steadyConfig(), nodes[0].Started.Addr))
		waitForNodes(t, c, 2)
		_, err := c.Set(shortContext(t), "/ctl/cal/1", Missing, nil)
		assert.Equal(t, nil, err)
		poll.Until(t, "it is a member", nodes[1].Writable)
		assert.Equal(t, nil, c.Del(shortContext(t), "/ctl/node/none/addr", Clobber))
		_, err = c.Set(shortContext(t), "/ctl/node/none/addr", Missing, []byte(closedAddr(t)))
		assert.Equal(t, nil, err)
		waitForNodes(t, c, 3)
		assert.Equal(t, nil, c.Del(shortContext(t), "/ctl/node/none/addr", Clobber))
		waitForNodes(t, c, 2)
	})
}

// TOO_LATE comes after all that was missed is gone from every node, and there
// is a way out.
func TestTooLate(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg := steadyConfig()
		cfg.History = 64
		nodes := startCluster(t, 3, cfg)
		c := dialClient(t, Config{Keepalive: -1}, nodes[0].Started.Addr) // it never asks how far its watch has come
		waitForNodes(t, c, 3)
		watching, stop := context.WithTimeout(t.Context(), time.Minute) // it lasts longer than the many writes
		defer stop()
		w, err := c.Watch(watching, "/rare", 0)
		assert.Equal(t, nil, err)
		defer w.Close()
		other := nodes[1].pinnedClient(t)
		for range 400 {
			_, err := other.Set(shortContext(t), "/often", Clobber, nil)
			assert.Equal(t, nil, err)
		}
		victim, others := nodeOf(t, c, nodes)
		victim.Kill(t)
		_, err = w.Next()
		assert.T(t, errors.Is(err, ErrTooLate), err)
		_, err = w.Next()
		assert.T(t, errors.Is(err, ErrTooLate), err)

		rev, err := c.Rev(shortContext(t))
		assert.Equal(t, nil, err)
		files := 0
		for _, err := range c.Walk(shortContext(t), "/often", At(rev)) {
			assert.Equal(t, nil, err)
			files++
		}
		assert.Equal(t, 1, files)
		w, err = c.Watch(shortContext(t), "/rare", rev+1)
		assert.Equal(t, nil, err)
		defer w.Close()
		exp, err := others[0].pinnedClient(t).Set(shortContext(t), "/rare", Missing, nil)
		assert.Equal(t, nil, err)
		ev, err := w.Next()
		assert.Equal(t, nil, err)
		assert.Equal(t, exp, ev.Rev)
	})
}

// A watch moves to another node if its own no longer has the history.
func TestTooLateHereOnly(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		short := steadyConfig()
		short.History = 64
		nodes := startCluster(t, 3, steadyConfig())
		spare := startNode(t, short, nodes[0].Started.Addr) // begins with a snapshot
		c := dialClient(t, Config{}, spare.Started.Addr)
		waitForNodes(t, c, 4)
		assert.Equal(t, spare.ID, c.conns.Current().Inspect().NodeID)
		rev, err := c.Rev(shortContext(t))
		assert.Equal(t, nil, err)
		var exp []int64

		for range 300 {
			rev, err := c.Set(shortContext(t), "/often", Clobber, nil)
			assert.Equal(t, nil, err)
			exp = append(exp, rev)
		}

		w, err := c.Watch(shortContext(t), "/often", rev)
		assert.Equal(t, nil, err)
		defer w.Close()
		for i := range exp {
			ev, err := w.Next()
			assert.Equal(t, nil, err)
			assert.Equal(t, exp[i], ev.Rev)
		}
		assert.NotEqual(t, spare.ID, c.conns.Current().Inspect().NodeID)
	})
}

// With all nodes gone, contexts end calls, and nothing is left behind Close.
func TestAllGone(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		node := startNode(t, steadyConfig())
		c := dialClient(t, Config{}, node.Started.Addr)
		node.Kill(t)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second) // in which it notices the loss
		defer cancel()
		_, _, err := c.Get(ctx, "/a")
		assert.T(t, errors.Is(err, context.DeadlineExceeded), err)
		assert.T(t, errors.Is(err, ErrUnreachable), err)
		_, err = c.Set(ctx, "/a", Clobber, nil)
		assert.T(t, errors.Is(err, context.DeadlineExceeded), err)
		assert.T(t, !errors.Is(err, ErrOutcomeUnknown), err)

		c.Close()
		noneLeft(t)
	})
}

// A write that waits for a node is sent once there is one; so is all else. With
// GiveUp calls do not wait for longer than that.
func TestNodeComesBack(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		addr := closedAddr(t)
		cfg := steadyConfig()
		cfg.Addr = addr
		node := startNode(t, cfg)
		c := dialClient(t, Config{GiveUp: 200 * time.Millisecond}, addr)
		patient := dialClient(t, Config{}, addr)
		w, err := c.Watch(t.Context(), "/none", 0)
		assert.Equal(t, nil, err)
		node.Kill(t)
		_, err = w.Next()
		assert.T(t, errors.Is(err, ErrUnreachable), err)
		_, err = w.Next()
		assert.T(t, errors.Is(err, ErrUnreachable), err)
		_, _, err = c.Get(t.Context(), "/a")
		assert.T(t, errors.Is(err, ErrUnreachable), err)
		set := make(chan error)
		go func() {
			_, err := patient.Set(shortContext(t), "/a", Missing, []byte("x"))
			set <- err
		}()

		startNode(t, doozerd.Config{Addr: addr})
		assert.Equal(t, nil, <-set)
		poll.Until(t, "the impatient one is connected", func() bool {
			v, _, err := c.Get(shortContext(t), "/a")
			assert.T(t, err != nil || string(v) == "x", string(v))
			return err == nil
		})
	})
}

// A survivor without a majority says so, and does not hold up local reads.
func TestNoMajority(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 3, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		waitForNodes(t, c, 3)
		its, others := nodeOf(t, c, nodes)
		its.Kill(t)
		others[0].Kill(t)
		time.Sleep(time.Second) // the survivor proposes writes until it has seen its links end
		_, _, err := c.Get(shortContext(t), "/ctl/name", Local())
		assert.Equal(t, nil, err)
		begun := time.Now()
		set := make(chan error, 1)
		go func() {
			_, err := c.Set(shortContext(t), "/a", Clobber, nil)
			set <- err
		}()

		_, _, err = c.Get(shortContext(t), "/ctl/name")
		assert.T(t, errors.Is(err, ErrNoQuorum), err)
		err = <-set
		assert.T(t, errors.Is(err, ErrReadonly), err)
		t.Logf("a write and a read ended after %v", time.Since(begun).Round(time.Millisecond))
	})
}
