package e2e

import (
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A member that sleeps for less than -timeout, which is a minute, catches up and keeps its slot.
func TestShortSleep(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	from := set(t, nodes[0].c, "/begin", client.Missing, "")
	r := record(t, from+1, nodes[0].addr)
	l := newLoad(t, 2*time.Millisecond)
	for _, n := range nodes {
		l.through(n.addr, 4)
		l.readThrough(n.addr)
	}

	sleeper := nodes[2]
	slot := slotOf(t, nodes[0].c, sleeper.id)
	before, _ := l.measure(500 * time.Millisecond)
	began := time.Now()
	sleeper.Signal(syscall.SIGSTOP)
	asleep := l.awaitWrites()
	sleeper.Signal(syscall.SIGCONT)
	rev := set(t, nodes[0].c, "/awake", client.Missing, "")
	_, at := get(t, sleeper.c, "/awake")
	assert.Equal(t, rev, at)
	after := l.awaitWrites()
	_, longest := l.rate(began, time.Now())
	t.Logf("longest pause of writes %v; %d writes a second before, %d while it slept, %d after",
		ms(longest), before, asleep, after)
	assert.T(t, longest < maxPause, longest)
	assert.Equal(t, slot, joined(t, nodes[0].c, sleeper))
	survivorsKnow(t, l, nodes[:2]) // the sleeper may wake too late for its own writes
	verify(t, l, r, nodes...)
}

// A member can also sleep at full load. It catches up while the load continues.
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

	before, _ := l.measure(500 * time.Millisecond)
	began := time.Now()
	nodes[1].Signal(syscall.SIGSTOP)
	asleep, _ := l.measure(time.Second)
	nodes[1].Signal(syscall.SIGCONT)
	after := l.awaitWrites()
	_, longest := l.rate(began, time.Now())
	t.Logf("longest pause of writes %v; %d writes a second before, %d while it slept, %d after",
		ms(longest), before, asleep, after)
	assert.T(t, longest < maxPause, longest)
	survivorsKnow(t, l, []*node{nodes[0], nodes[2]}) // a snapshot may carry the sleeper past its own proposals
	verify(t, l, r, nodes...)
}
