package e2e

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// proposers are clients that all increment one counter by compare-and-set, as fast as they can.
// Each has a connection of its own.
type proposers struct {
	t       *testing.T
	left    atomic.Int64 // writes that are still to begin
	wg      sync.WaitGroup
	done    atomic.Int64 // increments
	unknown atomic.Int64 // writes that may have been increments
}

const counter = "/load/counter"

func (p *proposers) run(c *client.Client) {
	for p.left.Add(-1) >= 0 {
		value, rev := get(p.t, c, counter)
		n, _ := strconv.ParseInt(value, 10, 64)
		began := time.Now()
		_, err := c.Set(p.t.Context(), counter, rev, strconv.AppendInt(nil, n+1, 10))
		expired := time.Since(began) >= consensus.DefaultTimeout // as after a stall of the machine
		switch {
		case err == nil:
			p.done.Add(1)
		case errors.Is(err, client.ErrOutcomeUnknown):
			p.unknown.Add(1)
		case expired && errors.Is(err, client.ErrReadonly):
		case !errors.Is(err, client.ErrRevMismatch):
			p.t.Errorf("%s: %v", c.Addr(), err)
			return
		}
	}
}

// contend lets n proposers send a number of writes through all nodes. It returns the processor time
// that the nodes used for them.
func (p *proposers) contend(nodes []*node, n int, writes int64) time.Duration {
	var clients []*client.Client
	for i := range n {
		clients = append(clients, dial(p.t, nodes[i%len(nodes)].addr))
	}

	used := func() (sum time.Duration) {
		for _, n := range nodes {
			sum += n.cpuTime(p.t)
		}
		return sum
	}
	before := used()
	p.left.Store(writes)
	for _, c := range clients {
		p.wg.Go(func() { p.run(c) })
	}
	p.wg.Wait()
	return used() - before
}

// 200 concurrent proposers never spin: they make progress, their writes cost about as much as those
// of 6, no increment is lost, and the nodes are idle as soon as they stop. This test does not run
// in parallel with others.
func TestManyProposersNeverSpin(t *testing.T) {
	testenv.SkipIfShort(t)
	nodes := startCluster(t, 3, "-pulse", "0.5")
	const many, writes = 200, 5000
	p := &proposers{t: t}
	byFew := p.contend(nodes, 6, writes)
	before := p.done.Load()
	byMany := p.contend(nodes, many, writes)
	done, unknown := p.done.Load(), p.unknown.Load()
	t.Logf("6 proposers: %d increments in %v of processor time; 200: %d in %v", before, byFew, done-before, byMany)
	assert.Tf(t, byMany < 10*byFew, "200 proposers cost %v, want less than ten times %v", byMany, byFew)
	// each increment makes every other proposer fail at most once
	assert.Tf(t, (done-before+unknown)*many >= writes, "%d increments, want at least %d", done-before, writes/many)

	// A stall of the machine that lets writes expire also ends links, with their writes.
	assert.Tf(t, unknown == 0 || slices.ContainsFunc(nodes, (*node).closedSilentLink),
		"%d writes have an unknown outcome, want none while all links last", unknown)

	for _, n := range nodes {
		text, _ := get(t, n.c, counter)
		got, err := strconv.ParseInt(text, 10, 64)
		assert.Equal(t, nil, err)
		assert.Tf(t, done <= got && got <= done+unknown,
			"%s counts %d, want %d and up to %d more", n.Name, got, done, unknown)
	}
	settle(t, nodes[0].c)
	checkRest(t, nodes, 1500*time.Millisecond)
}

// closedSilentLink reports whether a node has logged that it heard nothing on a link for seconds.
func (n *node) closedSilentLink() bool {
	return strings.Contains(n.Stderr.String(), "closing an unresponsive link")
}

// checkRest checks that nodes use almost no processor time and no additional memory for a while.
// Other programs on the machine add to neither.
func checkRest(t *testing.T, nodes []*node, span time.Duration) {
	t.Helper()
	var cpu []time.Duration
	var mem []int
	began := time.Now()
	for _, n := range nodes {
		cpu = append(cpu, n.cpuTime(t))
		mem = append(mem, n.memory(t))
	}

	pause(span)
	for i, n := range nodes {
		used, grown := n.cpuTime(t)-cpu[i], n.memory(t)-mem[i]
		took := time.Since(began)
		t.Logf("%s used %.1f %% of a processor; memory %d MiB, %+d",
			n.Name, 100*used.Seconds()/took.Seconds(), mem[i], grown)
		assert.Tf(t, used < took/10, "%s used the processor for %v of %v, want less than a tenth", n.Name, used, took)
		assert.Tf(t, grown < restGrowth, "%s grew by %d MiB, want less than %d", n.Name, grown, restGrowth)
	}
}

// restGrowth limits how much an idle node may seem to grow, in MiB. The garbage collector causes
// such changes.
const restGrowth = 8

// Three nodes without load use almost no processor time and no additional memory. What they write
// and log is the subject of TestIdleClusterOnlyPulses in package peer. This test does not run in
// parallel with others.
func TestIdleClusterRests(t *testing.T) {
	nodes := startCluster(t, 3, "-pulse", "0.5")
	settle(t, nodes[0].c)
	checkRest(t, nodes, 3*time.Second)
}

func isPulse(ev client.Event) bool { return strings.HasSuffix(ev.Path, "/applied") }

// settle waits until there were no changes except the pulse for a while.
func settle(t *testing.T, c *client.Client) {
	t.Helper()
	w, err := c.Watch(timed(t), "/ctl/**", 0)
	assert.Equal(t, nil, err)
	defer w.Close()
	for quiet := 0; quiet < 6; quiet++ {
		ev, err := w.Next()
		assert.Equal(t, nil, err)
		if !isPulse(ev) {
			quiet = 0
		}
	}
}
