package e2e

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/require"
)

// Five nodes continue without two of them.
//
// Promise: writes-reach-every-node
func TestKillTwoOfFive(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 5)
	from := set(t, nodes[0].c, "/begin", client.Missing, "")
	r := record(t, from+1, nodes[4].addr)
	l := newLoad(t, 2*time.Millisecond)
	for _, n := range nodes[2:] {
		l.through(n.addr, 4)
		l.readThrough(n.addr)
	}

	before, _ := l.measure(500 * time.Millisecond)
	killed := time.Now()
	nodes[0].Kill()
	nodes[1].Kill()
	after := l.awaitWrites()
	_, longest := l.rate(killed, time.Now())
	t.Logf("longest pause of writes %v; %d a second before, %d after", ms(longest), before, after)
	require.Less(t, longest, maxPause)
	survivorsKnow(t, l, nodes[2:])
	verify(t, l, r, nodes[2:]...)
}

// When all nodes sleep, as when a machine is suspended, none of them is removed for its silence.
func TestAllSleep(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3, "-timeout", shortTimeout)
	from := set(t, nodes[0].c, "/begin", client.Missing, "")
	r := record(t, from+1, nodes[1].addr)
	l := newLoad(t, 2*time.Millisecond)
	for _, n := range nodes {
		l.through(n.addr, 4)
	}

	before, _ := l.measure(500 * time.Millisecond)
	for _, n := range nodes {
		n.Signal(syscall.SIGSTOP)
	}

	pause(5 * time.Second) // longer than the timeout, and than nodes wait for the outcome of a write
	woke := time.Now()
	l.excused = woke
	for _, n := range nodes {
		n.Signal(syscall.SIGCONT)
	}

	for _, n := range nodes {
		l.readThrough(n.addr)
	}
	after := l.awaitWrites()
	_, longest := l.rate(woke, time.Now())
	t.Logf("longest pause of writes after waking %v; %d a second before, %d after", ms(longest), before, after)
	require.Less(t, longest, maxPause)

	for i, n := range nodes {
		got, _ := get(t, nodes[0].c, fmt.Sprint("/ctl/cal/", i))
		assert.Equal(t, n.id, got)
	}
	survivorsKnow(t, l, nodes)
	verify(t, l, r, nodes...)
}

// One working address is enough among several in -a.
func TestAttachPastStopped(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	set(t, nodes[0].c, "/message", client.Missing, "hello")
	nodes[0].Signal(syscall.SIGSTOP)
	began := time.Now()
	d := startNode(t, "D", "-a", "127.0.0.1:1", "-a", nodes[0].addr, "-a", nodes[1].addr)
	got, _ := get(t, d.c, "/message")
	assert.Equal(t, "hello", got)
	t.Logf("attached past a stopped node, and read, within %v", ms(time.Since(began)))
	rev := set(t, d.c, "/message", client.Clobber, "by way of D")
	_, at := get(t, nodes[2].c, "/message")
	assert.Equal(t, rev, at)
}
