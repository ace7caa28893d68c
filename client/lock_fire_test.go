package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/seeded"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// lockFight is programs that take a lock from one another, while something is done to their nodes,
// and write only while they hold it.
type lockFight struct {
	t    *testing.T
	ctx  context.Context
	stop context.CancelFunc
	wg   sync.WaitGroup
	rand seeded.Rand

	mu    sync.Mutex
	held  map[*Lock]bool // that were not given up
	won   int
	lost  int // with their session
	wrote int
	late  int // refused, for the lock was not held any more
}

func newBrawl(t *testing.T) *lockFight {
	b := &lockFight{t: t, rand: modeltest.Rand(t), held: make(map[*Lock]bool)}
	b.ctx, b.stop = context.WithCancel(t.Context())
	t.Cleanup(b.stop)
	return b
}

// addContender adds a program that takes the lock again and again, with a new session whenever it
// has lost one.
func (b *lockFight) addContender(c *Client) {
	b.wg.Go(func() {
		for b.ctx.Err() == nil {
			s, err := c.NewSession(b.ctx)
			if err != nil {
				continue
			}
			for s.Err() == nil && b.ctx.Err() == nil {
				if l, err := s.Lock(b.ctx, "/lock/brawl"); err == nil {
					b.hold(c, l)
				}
			}
			s.Close(shortContext(b.t))
		}
	})
}

// hold writes some times under the lock.
func (b *lockFight) hold(c *Client, l *Lock) {
	b.note(func() {
		for other := range b.held {
			if err := other.Err(); err == nil {
				b.t.Errorf("%d was given the lock while %d held it", l.Token(), other.Token())
			}
		}
		b.held[l] = true
		b.won++
	})

	for range 3 {
		if err := b.write(c, l); err != nil {
			break
		}
	}

	_ = l.Unlock(b.ctx)
	b.note(func() {
		delete(b.held, l)
		if !errors.Is(l.Err(), ErrUnlocked) {
			b.lost++
		}
	})
}

// workTime is the longest time between the read and the write of a holder. So faults find it
// anywhere in its work, and a lease passes with few changes of the holder.
const workTime = 20 * time.Millisecond

func (b *lockFight) write(c *Client, l *Lock) error {
	_, rev, err := c.Get(b.ctx, "/guarded")
	if err != nil {
		return err
	}

	time.Sleep(b.rand.Duration(workTime))
	_, err = c.Commit(b.ctx, l.Check(new(Txn).Set("/guarded", rev, fmt.Append(nil, l.Token()))))
	b.note(func() {
		if errors.Is(err, ErrRevMismatch) {
			b.late++
		}
		if err == nil {
			b.wrote++
		}
	})
	return err
}

func (b *lockFight) note(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

func (b *lockFight) count() (won int) {
	b.note(func() { won = b.won })
	return won
}

// goesOn waits until the lock has changed hands that often.
func (b *lockFight) goesOn(times int) {
	b.t.Helper()
	end := b.count() + times
	poll.Until(b.t, "the lock is passed on", func() bool { return b.count() >= end || b.t.Failed() })
}

// verify checks that each write was made by the session that was first in the queue at that time.
func (b *lockFight) verify(survivor *Client, from int64) {
	b.t.Helper()
	b.stop()
	b.wg.Wait()
	end := setFile(b.t, survivor, "/guarded", "end")
	w, err := survivor.Watch(b.t.Context(), "/guarded", from)
	assert.Equal(b.t, nil, err)
	defer w.Close()

	writes, last := 0, int64(0)
	for ev, err := range w.All() {
		if err != nil {
			b.t.Fatal(err)
		}
		if ev.Rev == end {
			break
		}

		var token int64
		_, err := fmt.Sscan(string(ev.Value), &token)
		assert.Equal(b.t, nil, err)
		first := Leader{}
		for f, err := range survivor.Walk(shortContext(b.t), "/lock/brawl/*", At(ev.Rev)) {
			assert.Equal(b.t, nil, err)
			if first.Token == 0 || f.Rev < first.Token {
				first = Leader{Token: f.Rev, Path: f.Path}
			}
		}

		if token != first.Token || token < last {
			b.t.Fatalf("%d wrote at revision %d; %d was first in line, and %d had written before",
				token, ev.Rev, first.Token, last)
		}
		writes, last = writes+1, token
	}
	assert.T(b.t, writes >= b.wrote)
	b.t.Logf("won %d times, lost with its session %d times; %d writes acknowledged, %d done, %d refused",
		b.won, b.lost, b.wrote, writes, b.late)
}

// While the nodes of the holder and of waiting sessions are killed or stopped, the lock has one
// holder at a time, is always passed on, and the writes under it never overlap.
func TestLockUnderFire(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 3, quickConfig())
		scribe := nodes[2]
		only := scribe.pinnedClient(t)
		setFile(t, only, ctl.Lease, "1s")
		from, err := only.Rev(shortContext(t))
		assert.Equal(t, nil, err)
		b := newBrawl(t)
		var clients []*Client
		var networks []*network

		for i := range 4 {
			n := newNetwork(t)
			c := dialClient(t, Config{DialContext: n.dial}, nodes[i%2].Started.Addr)
			waitForNodes(t, c, 3)
			clients, networks = append(clients, c), append(networks, n)
			b.addContender(c)
		}

		nodes = nodes[:2]
		for i := range 2 {
			b.goesOn(20)
			its := clients[i].conns.Current().Inspect().Addr
			networks[i].stall(its)
			b.goesOn(20)
			spare := startNode(t, quickConfig(), scribe.Started.Addr)
			nodes[0].Kill(t)
			b.goesOn(20)
			networks[i].resume(its)
			poll.Until(t, "the spare took the slot", spare.Writable)
			nodes = []*testNode{nodes[1], spare}
		}

		poll.Until(t, "all have sessions", func() bool { return scribe.countWaiting(ctl.Sessions) == 4 })
		addrs := nodeAddrs(t, only)
		for _, addr := range addrs {
			networks[0].stall(addr)
		}

		poll.Until(t, "one is lost", func() bool { return scribe.countWaiting(ctl.Sessions) == 3 })
		b.goesOn(20)
		for _, addr := range addrs {
			networks[0].resume(addr)
		}

		poll.Until(t, "it is back", func() bool { return scribe.countWaiting(ctl.Sessions) == 4 })
		b.goesOn(20)
		b.verify(only, from+1)
		for _, c := range clients {
			c.Close()
		}
	})
}

// nodeAddrs is where the nodes of a cluster are.
func nodeAddrs(t *testing.T, c *Client) (addrs []string) {
	t.Helper()
	for f, err := range c.Walk(shortContext(t), addrGlob) {
		assert.Equal(t, nil, err)
		addrs = append(addrs, string(f.Value))
	}
	return addrs
}

// A holder that is cut off notices the loss of the lock before the next session gets it, and its
// late writes are refused.
func TestLockFences(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := clusterWithLease(t, 3, "6s")
		n := newNetwork(t)
		a := dialClient(t, Config{DialContext: n.dial}, nodes[0].Started.Addr)
		waitForNodes(t, a, 3)
		first, rev := writeUnderLock(t, a, Missing)
		for _, r := range nodes {
			n.stall(r.Started.Addr)
		}

		b := dialClient(t, Config{}, nodes[1].Started.Addr)
		second := mustLock(t, b)
		assert.T(t, errors.Is(first.Err(), ErrSessionLost), first.Err())
		assert.T(t, second.Token() > first.Token())
		for _, r := range nodes {
			n.resume(r.Started.Addr)
		}

		_, err := a.Commit(shortContext(t), first.Check(new(Txn).Set("/guarded", rev, nil)))
		assert.T(t, errors.Is(err, ErrRevMismatch), err)
		assert.Equal(t, nil, second.Unlock(shortContext(t)))
		writeUnderLock(t, b, rev)
	})
}

// mustLock takes the lock /l with a new session.
func mustLock(t *testing.T, c *Client) *Lock {
	t.Helper()
	l, err := newSession(t, c).Lock(shortContext(t), "/l")
	assert.Equal(t, nil, err)
	return l
}

// writeUnderLock takes the lock, and writes a file while it holds the lock.
func writeUnderLock(t *testing.T, c *Client, rev int64) (l *Lock, newRev int64) {
	t.Helper()
	l = mustLock(t, c)
	newRev, err := c.Commit(shortContext(t), l.Check(new(Txn).Set("/guarded", rev, nil)))
	assert.Equal(t, nil, err)
	return l, newRev
}

// A shorter lease ends sessions. Their programs notice that before another session gets their
// locks.
func TestLoweredLeaseHasOneHolder(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 3, steadyConfig())
		n := newNetwork(t)
		a := dialClient(t, Config{DialContext: n.dial}, nodes[0].Started.Addr)
		waitForNodes(t, a, 3)
		first, err := newSession(t, a).Lock(shortContext(t), "/l")
		assert.Equal(t, nil, err)
		for _, r := range nodes { // for a sixth of a lease
			n.stall(r.Started.Addr)
		}

		b := dialClient(t, Config{}, nodes[1].Started.Addr)
		setFile(t, b, ctl.Lease, "300ms")
		begun := time.Now()
		_, err = b.Wait(shortContext(t), first.Path(), first.Token()+1)
		assert.Equal(t, nil, err)
		held := first.Err() == nil
		for _, r := range nodes {
			n.resume(r.Started.Addr)
		}

		if held {
			t.Fatalf("somebody else may have the lock, %v after the lease was lowered, and its holder does not know",
				time.Since(begun))
		}
	})
}
