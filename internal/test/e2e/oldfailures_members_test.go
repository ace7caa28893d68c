package e2e

import (
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A member that sleeps longer than the timeout loses its slot to a spare. It notices that,
// continues as a follower, registers again, and takes the next empty slot under its old id.
//
// Promise: automatic-catch-up
func TestRemovedWhileAsleepJoinsAgain(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3, "-timeout", shortTimeout)
	from := set(t, nodes[0].c, "/begin", client.Missing, "")
	r := record(t, from+1, nodes[0].addr)
	l := newLoad(t, 2*time.Millisecond)
	l.through(nodes[0].addr, 4)
	l.through(nodes[1].addr, 4)
	sleeper := nodes[2]
	slot := slotOf(t, nodes[0].c, sleeper.id)
	before, _ := l.measure(500 * time.Millisecond)
	sleeper.Signal(syscall.SIGSTOP)
	spare := startNode(t, "D", "-timeout", shortTimeout, "-a", nodes[1].addr)
	assert.Equal(t, slot, joined(t, nodes[0].c, spare))
	awaitValue(t, nodes[0].c, "/ctl/node/"+sleeper.id+"/addr", "")
	sleeper.Signal(syscall.SIGCONT)
	awaitValue(t, nodes[0].c, "/ctl/node/"+sleeper.id+"/addr", sleeper.addr)
	awaitValue(t, nodes[0].c, "/ctl/node/"+sleeper.id+"/writable", "")
	follows(t, nodes[0], sleeper)
	l.through(sleeper.addr, 4)
	l.readThrough(sleeper.addr)
	l.awaitWrites()
	set(t, nodes[0].c, "/ctl/cal/again", client.Missing, "")
	assert.Equal(t, "/ctl/cal/again", joined(t, nodes[0].c, sleeper))
	after := l.awaitWrites()
	t.Logf("%d writes a second before, %d after it came back", before, after)
	all := append(nodes, spare)
	survivorsKnow(t, l, all)
	verify(t, l, r, all...)
}

// A replacement can use the address of a dead member. It is a follower while the dead member has
// its slot, without repeated log lines, and then becomes a member in that slot.
func TestReplacementOnSameAddress(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	const timeout = 25 * time.Second // which a busy machine needs until the replacement has been watched
	nodes := startCluster(t, 3, "-timeout", timeout.String())
	slot := slotOf(t, nodes[1].c, nodes[0].id)
	from := set(t, nodes[1].c, "/begin", client.Missing, "")
	r := record(t, from+1, nodes[1].addr)
	l := newLoad(t, 2*time.Millisecond)
	l.through(nodes[1].addr, 4)
	l.through(nodes[2].addr, 4)
	before, _ := l.measure(500 * time.Millisecond)
	killed := time.Now()
	nodes[0].Kill()
	again := startNode(t, "A2", "-timeout", timeout.String(), "-l", nodes[0].addr, "-a", nodes[1].addr)
	follows(t, nodes[1], again)
	l.awaitWrites()
	live := []*node{again, nodes[1], nodes[2]}
	var lines []int

	for _, n := range live {
		lines = append(lines, countLines(n))
	}
	after, longest := l.measure(time.Second)
	t.Logf("%d writes a second before, %d after, longest pause %v", before, after, ms(longest))
	for i, n := range live {
		if more := countLines(n) - lines[i]; more > 2 {
			t.Errorf("%s logged %d lines in a quiet while:\n%s", n.Name, more, n.Stderr.Tail())
		}
	}

	l.restBefore(killed.Add(timeout))
	awaitValue(t, again.c, slot, again.id)
	assert.Equal(t, slot, joined(t, nodes[1].c, again))
	l.through(again.addr, 4)
	l.readThrough(again.addr)
	l.awaitWrites()
	survivorsKnow(t, l, live)
	verify(t, l, r, live...)
}

// The last member is never removed: not for its silence while a spare waits for a slot, and not
// when its slot is emptied or deleted.
//
// Promise: eviction-needs-quorum
func TestLastMemberIsNotRemoved(t *testing.T) {
	t.Parallel()
	a := startNode(t, "A", "-timeout", shortTimeout)
	b := startNode(t, "B", "-timeout", shortTimeout, "-a", a.addr)
	follows(t, a, b)
	a.Signal(syscall.SIGSTOP)
	pause(5 * time.Second) // longer than the timeout
	got, _ := get(t, b.c, "/ctl/cal/0", client.Local())
	assert.Equal(t, a.id, got)
	a.Signal(syscall.SIGCONT)
	rev := set(t, a.c, "/later", client.Missing, "")
	_, at := get(t, b.c, "/later")
	assert.Equal(t, rev, at)
	got, _ = get(t, b.c, "/ctl/cal/0")
	assert.Equal(t, a.id, got)
	b.Kill() // it would take the slot
	set(t, a.c, "/ctl/cal/0", client.Clobber, "")
	awaitValue(t, a.c, "/ctl/cal/0", a.id)
	assert.Equal(t, nil, a.c.Del(timed(t), "/ctl/cal/0", client.Clobber))
	rev = set(t, a.c, "/last", client.Missing, "")
	_, at = get(t, a.c, "/last")
	assert.Equal(t, rev, at)
}
