package peer

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/server"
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
	var ps []server.Proposal
	for ; p.under < n; p.under++ {
		ps = append(ps, server.Proposal{Mutation: p.mutation, To: p})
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

func TestOpenLimitFor(t *testing.T) {
	assert.Equal(t, minOpen, openLimitFor(0))
	assert.Equal(t, minOpen+250, openLimitFor(time.Millisecond))
	assert.Equal(t, maxOpen, openLimitFor(time.Second))
}

// TestWaitingGoesOn: what waits for its turn gets it as soon as there is room, though nothing else
// comes.
func TestWaitingGoesOn(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := start(t, testConfig())
		poll.Until(t, "it takes writes", func() bool { return n.file(ctl.NodeFile(n.ID, ctl.Writable)) == "true" })
		l := n.loop
		pauseLoops(t, n)
		p := newPipeliner(t, "/much")
		p.keep(10*minOpen, n.node)
		for l.exec.pending.Load() {
			l.runOnce()
		}
		assert.Equal(t, 10*minOpen, p.done)
	})
}

// Small writes fill no link by their number, even if the distance allows thousands.
func TestSmallWritesFillTheWindow(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := start(t, testConfig())
		poll.Until(t, "it takes writes", func() bool { return n.file(ctl.NodeFile(n.ID, ctl.Writable)) == "true" })
		l, c := n.loop, &n.loop.clients
		pauseLoops(t, n)
		mutation, err := store.EncodeSet("/a", make([]byte, 400), store.Clobber)
		assert.Equal(t, nil, err)
		to := new(pipeliner)

		c.openLimit = maxOpen
		c.propose(l.now, slices.Repeat([]server.Proposal{{Mutation: mutation, To: to}}, maxOpen), l.machine)
		assert.T(t, c.exempt > 0 && c.openBytes > 2*c.exempt && c.openBytes < 128<<10, c.openBytes)
		for l.runOnce(); l.exec.pending.Load(); {
			l.runOnce()
		}
		assert.Equal(t, []any{maxOpen, nil, 0}, []any{to.done, to.failed, c.exempt})
	})
}
