package e2e

import (
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A member that sleeps for less than -timeout catches up at full load, and keeps its slot.
func TestSleepAtFullLoad(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	nodes := startCluster(t, 3)
	from := set(t, nodes[0].c, "/begin", client.Missing, "")
	r := record(t, from+1, nodes[0].addr)
	l := newLoad(t, 0)
	for _, n := range nodes {
		l.through(n.addr, 16)
		l.readThrough(n.addr)
	}

	slot := slotOf(t, nodes[0].c, nodes[1].id)
	before, _ := l.measure(500 * time.Millisecond)
	began := time.Now()
	nodes[1].Signal(syscall.SIGSTOP)
	asleep, _ := l.measure(time.Second)
	nodes[1].Signal(syscall.SIGCONT)
	after := l.awaitWrites()
	_, longest := l.rate(began, time.Now())
	t.Logf("longest pause of writes %v; %d writes a second before, %d while it slept, %d after",
		ms(longest), before, asleep, after)
	require.Less(t, longest, maxPause)
	survivorsKnow(t, l, []*node{nodes[0], nodes[2]}) // a snapshot may carry the sleeper past its own proposals
	assert.Equal(t, slot, joined(t, nodes[0].c, nodes[1]))
	verify(t, l, r, nodes...)
}
