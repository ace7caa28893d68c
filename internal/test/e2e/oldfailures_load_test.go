package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// proposers are clients that all increment one counter by compare-and-set, as fast as they can.
// Each has a connection of its own.
type proposers struct {
	t     *testing.T
	until time.Time
	wg    sync.WaitGroup
	done  atomic.Int64 // increments
	tried atomic.Int64 // answered writes, including the increments
}

const counter = "/load/counter"

func (p *proposers) run(c *client.Client) {
	for time.Now().Before(p.until) {
		value, rev, err := c.Get(p.t.Context(), counter)
		assert.Equal(p.t, nil, err)
		n, _ := strconv.ParseInt(string(value), 10, 64)
		_, err = c.Set(p.t.Context(), counter, rev, strconv.AppendInt(nil, n+1, 10))
		switch {
		case err == nil:
			p.done.Add(1)
		case !errors.Is(err, client.ErrRevMismatch):
			p.t.Errorf("%s: %v", c.Addr(), err)
			return
		}
		p.tried.Add(1)
	}
}

// contend lets n proposers write through all nodes, and returns the number of increments and of all
// writes.
func contend(t *testing.T, nodes []*node, n int, span time.Duration) (done, tried int64) {
	var clients []*client.Client
	for i := range n {
		clients = append(clients, dial(t, nodes[i%len(nodes)].addr))
	}
	p := &proposers{t: t, until: time.Now().Add(span)}
	for _, c := range clients {
		p.wg.Go(func() { p.run(c) })
	}
	p.wg.Wait()
	return p.done.Load(), p.tried.Load()
}

// 200 concurrent proposers never spin: they make progress, no increment is lost, and the nodes are
// idle as soon as they stop. This test does not run in parallel with others.
func TestManyProposersNeverSpin(t *testing.T) {
	testenv.SkipIfShort(t)
	nodes := startCluster(t, 3, "-pulse", "0.5")
	const span = time.Second
	const proposers = 200
	var all int64
	eventually(t, "200 proposers write about as much as 6", func() error {
		// other programs may use the machine in either span
		few, triedByFew := contend(t, nodes, 6, span)
		many, triedByMany := contend(t, nodes, proposers, span)
		t.Logf("6 proposers: %d increments, %d writes a second; 200: %d and %d", few, triedByFew, many, triedByMany)
		assert.T(t, many*proposers >= triedByMany, many) // each increment makes every other proposer fail at most once
		all += few + many
		if triedByMany <= triedByFew/10 {
			return fmt.Errorf("%d, not %d", triedByMany, triedByFew)
		}
		return nil
	})

	for _, n := range nodes {
		got, _ := get(t, n.c, counter)
		assert.Equal(t, strconv.FormatInt(all, 10), got)
	}
	settle(t, nodes[0].c)
	rest(t, nodes, 1500*time.Millisecond)
}

// rest waits for a while in which nodes use almost no processor time and no additional memory, and
// log nothing. If other programs keep the machine busy, it may not be the first one.
func rest(t *testing.T, nodes []*node, span time.Duration) {
	t.Helper()
	eventually(t, "the nodes rest", func() error { return didRest(t, nodes, span) })
}

// didRest waits for a while, and returns an error if the nodes did not rest.
func didRest(t *testing.T, nodes []*node, span time.Duration) error {
	t.Helper()
	var cpu []time.Duration
	var lines, mem []int
	for _, n := range nodes {
		cpu = append(cpu, n.cpuTime(t))
		mem = append(mem, n.memory(t))
		lines = append(lines, countLines(n))
	}

	pause(span)
	for i, n := range nodes {
		used, grown, logged := n.cpuTime(t)-cpu[i], n.memory(t)-mem[i], countLines(n)-lines[i]
		t.Logf("%s used %.1f %% of a processor; memory %d MiB, %+d",
			n.Name, 100*used.Seconds()/span.Seconds(), mem[i], grown)
		if used >= span/10 || grown >= restGrowth || logged > 0 {
			return fmt.Errorf("%s used the processor for %v, grew by %d MiB, and logged %d lines",
				n.Name, used, grown, logged)
		}
	}
	return nil
}

// restGrowth limits how much an idle node may seem to grow, in MiB. The garbage collector causes
// such changes.
const restGrowth = 8

// Three nodes without load use almost no processor time and no additional memory, and log nothing.
// Their pulse is all that they agree on. This test does not run in parallel with others.
func TestIdleClusterRests(t *testing.T) {
	nodes := startCluster(t, 3, "-pulse", "0.5")
	settle(t, nodes[0].c)
	rev := func() int64 {
		rev, err := nodes[0].c.Rev(timed(t))
		assert.Equal(t, nil, err)
		return rev
	}

	r := record(t, rev()+1, nodes[1].addr)
	eventually(t, "the cluster rests", func() error {
		began, first := time.Now(), rev()
		if err := didRest(t, nodes, 3*time.Second); err != nil {
			return err
		}

		last := rev()
		var changes []client.Event
		for _, ev := range r.upTo(last) {
			if ev.Rev > first && ev.Rev <= last {
				changes = append(changes, ev)
			}
		}

		jumps, err := onlyPulses(t, changes, first, 3*int(time.Since(began)/(500*time.Millisecond)))
		if slow := slices.ContainsFunc(nodes, (*node).lookedSlow); err == nil && jumps > len(changes)/3 && !slow {
			err = fmt.Errorf("%d jumps in %d changes", jumps, len(changes))
		}
		return err
	})
}

// onlyPulses returns an error unless the changes after a revision are about as many pulses as
// expected. It counts the jumps: the pulses that used up more revisions than a pulse needs.
func onlyPulses(t *testing.T, changes []client.Event, after int64, expected int) (jumps int, err error) {
	t.Helper()
	spent := int64(0)
	for _, ev := range changes {
		if !isPulse(ev) {
			return 0, fmt.Errorf("%s changed", ev.Path)
		}
		if step := ev.Rev - after; step > pulseStep {
			jumps++
		} else {
			spent += step
		}
		after = ev.Rev
	}

	t.Logf("%d pulses used up %d revisions, and a member looked slow or dead before %d of them",
		len(changes), spent, jumps)
	if len(changes) < expected/2 || len(changes) > expected+6 {
		return 0, fmt.Errorf("%d pulses instead of %d", len(changes), expected)
	}
	return jumps, nil
}

// pulseStep is how many sequence numbers a pulse uses up at most, with its skips. More are used
// when a healthy member looks slow or dead, and they are filled ahead of use.
const pulseStep = 6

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
