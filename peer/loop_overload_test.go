package peer

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

// pipeliner keeps so many SETs under way, as a client's connection.
type pipeliner struct {
	mutation []byte
	under    int // way
	done     int
	failed   error
}

func newPipeliner(t *testing.T, path string) *pipeliner {
	mutation, err := store.EncodeSet(path, []byte("x"), store.Clobber)
	assert.Equal(t, nil, err)
	return &pipeliner{mutation: mutation}
}

func (p *pipeliner) Complete(_ uint64, _ int64, err error) {
	p.under--
	p.done++
	if err != nil {
		p.failed = err
	}
}

func (p *pipeliner) Flush() {}

// keep proposes until n are under way.
func (p *pipeliner) keep(n int, to *node) {
	var ps []api.Proposal
	for ; p.under < n; p.under++ {
		ps = append(ps, api.Proposal{Mutation: p.mutation, To: p})
	}
	to.Propose(ps)
}

// TestOverload: beside many who want more than the node can do, one who does one thing at a time is
// served at once, and all of the many get their share.
func TestOverload(t *testing.T) {
	testenv.SkipIfRace(t)
	virtual.Run(t, func(t *testing.T) {
		const turns, each = 400, 8
		n := start(t, testConfig())
		poll.Until(t, "it takes writes", func() bool { return n.file(ctl.NodeFile(n.ID, ctl.Writable)) == "true" })
		l := n.loop
		pauseLoops(t, n) // all turns are the test's
		light := newPipeliner(t, "/light")
		many := make([]*pipeliner, 2000)

		for i := range many {
			many[i] = newPipeliner(t, fmt.Sprint("/many/", i))
		}
		for range turns {
			for _, p := range many {
				p.keep(each, n.node)
			}
			light.keep(1, n.node)
			l.runOnce()
		}

		assert.Equal(t, nil, light.failed)
		assert.T(t, light.done >= turns/3, light.done)
		least, most := many[0].done, many[0].done
		for _, p := range many {
			assert.Equal(t, nil, p.failed)
			least, most = min(least, p.done), max(most, p.done)
		}
		assert.T(t, least > each && most-least <= 2*each, least, most)
	})
}

// TestWaitingGoesOn: what waits for its turn gets it as soon as there is room, though nothing else
// comes.
func TestWaitingGoesOn(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := start(t, testConfig())
		poll.Until(t, "it takes writes", func() bool { return n.file(ctl.NodeFile(n.ID, ctl.Writable)) == "true" })
		l := n.loop
		pauseLoops(t, n)
		const writes = 5000 // more than consensus gets at a time
		p := newPipeliner(t, "/much")
		p.keep(writes, n.node)
		for l.exec.pending.Load() {
			l.runOnce()
		}
		assert.Equal(t, writes, p.done)
	})
}

// A small write passes the large ones of another client, and these all succeed.
func TestSmallWritePassesLargeOnes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := start(t, testConfig())
		poll.Until(t, "it takes writes", func() bool { return n.file(ctl.NodeFile(n.ID, ctl.Writable)) == "true" })
		pauseLoops(t, n)
		careless := &pipeliner{mutation: mustSet(t, "/large", string(make([]byte, 1<<20)))}
		polite := newPipeliner(t, "/small")
		careless.keep(64, n.node)
		polite.keep(100, n.node)
		n.loop.runOnce()
		assert.Equal(t, 100, polite.done)
		assert.Equal(t, 1, careless.done)

		for n.loop.exec.pending.Load() {
			n.loop.runOnce()
		}
		assert.Equal(t, 64, careless.done)
		assert.Equal(t, nil, careless.failed)
	})
}

// Writes take turns by their authors, renewals go first, and the operator sees who waits.
func TestLocalWritesInQueue(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := start(t, testConfig())
		poll.Until(t, "it takes writes", func() bool { return n.file(ctl.NodeFile(n.ID, ctl.Writable)) == "true" })
		propose := func(p api.Proposal) {
			p.Author = "batch@10.0.0.7"
			n.node.Propose([]api.Proposal{p})
		}
		session := mustSet(t, ctl.Sessions+"/s", string((&ctl.Session{Deadline: time.Now().Add(time.Minute)}).Text()))
		assert.Equal(t, nil, first(apitest.Write(t.Context(), n.node, session)))
		pauseLoops(t, n)
		for range 5 {
			large := mustSet(t, "/large", string(make([]byte, 1<<20)))
			propose(api.Proposal{Mutation: large, To: api.NewWaiter()})
		}
		small, renewal := api.NewWaiter(), api.NewWaiter()
		propose(api.Proposal{Mutation: mustSet(t, "/small", ""), To: small})
		propose(api.Proposal{Mutation: session, To: renewal, Renews: true})
		n.loop.runOnce()
		assert.T(t, (<-renewal).Rev < (<-small).Rev)

		n.loop.upkept = 0
		n.loop.tick()
		rows := n.node.Clients(t.Context()).Clients
		load.Sort(rows, "waiting")
		assert.Equal(t, []any{"batch", "10.0.0.7", int64(4)}, []any{rows[0].User, rows[0].Addr, rows[0].Waiting})
	})
}

// startDurable starts a lone node in the durable mode. Its journal saves only what the test reports.
func startDurable(t *testing.T) *running {
	t.Helper()
	h := newJournalHosts(t, 1)[0]
	n := start(t, h.cfg)
	c, err := client.Config{Pinned: true, Journal: h.journal, DialContext: virtual.Dialer(t)}.Dial(t.Context(), h.cfg.Addr)
	assert.Equal(t, nil, err)
	defer c.Close()
	begun := make(chan struct{})
	go h.save(t.Context(), c, begun)
	<-begun
	return n
}

// proposeLarge proposes writes, each of which fills the first window.
func proposeLarge(t *testing.T, n *running, count int) api.Waiter {
	t.Helper()
	answers, mutation := make(api.Waiter, count), mustSet(t, "/large", string(make([]byte, 100_000)))
	n.node.Propose(slices.Repeat([]api.Proposal{{Mutation: mutation, To: answers}}, count))
	n.node.Hurry()
	return answers
}

// A report from a disk opens the window at once, and not only at the next tick.
func TestSavedWriteWakesTheLoop(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := startDurable(t)
		answers := proposeLarge(t, n, 2)
		synctest.Wait()
		assert.Equal(t, 1, len(answers))

		n.node.durable.NoteSaved(n.ID, (<-answers).Rev)
		synctest.Wait()
		assert.Equal(t, 1, len(answers))
	})
}

// A disk saves one write a second. The writes that would wait for minutes are refused.
func TestLoopRefusesOldWrites(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := startDurable(t)
		answers, begun := proposeLarge(t, n, 200), time.Now()
		got := <-answers
		for ; got.Err == nil && time.Since(begun) < 30*time.Second; got = <-answers {
			time.Sleep(time.Second)
			n.node.durable.NoteSaved(n.ID, got.Rev)
		}
		assert.Equal(t, api.ErrReadonly, got.Err)
		assert.T(t, time.Since(begun) >= 15*time.Second, time.Since(begun))
	})
}
