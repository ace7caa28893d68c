package e2e

import (
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A healthy member is never removed because another one fails: the other one is restarted, is
// silent for 5 s, or is heard only now and then. The failing member is not removed either, as long
// as it is heard within the timeout.
//
// Promise: A broken link between two members neither stops nor removes a member.
func TestHealthyMemberIsNeverKicked(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		timeout string
		befalls func(t *testing.T, healthy, other *node)
		both    bool // the other one stays a member, too
	}{
		"another is started again":      {shortTimeout, startAgain, false},
		"another is silent for 5 s":     {"60", silent, true},
		"another is heard now and then": {"8", heardNowAndThen, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := startCluster(t, 3, "-timeout", c.timeout)
			from := set(t, nodes[0].c, "/begin", client.Missing, "")
			r := record(t, from+1, nodes[0].addr)
			kept := make(map[string]bool)
			for _, n := range nodes[:2] {
				kept[slotOf(t, nodes[0].c, n.id)] = true
				kept["/ctl/node/"+n.id+"/addr"] = true
				kept["/ctl/node/"+n.id+"/writable"] = true
			}

			if c.both {
				kept[slotOf(t, nodes[0].c, nodes[2].id)] = true
			}
			l := newLoad(t, 10*time.Millisecond)
			l.through(nodes[0].addr, 4)
			l.through(nodes[1].addr, 4)
			c.befalls(t, nodes[0], nodes[2])
			survivorsKnow(t, l, nodes[:2])
			mark := set(t, nodes[1].c, "/end", client.Missing, "")

			for _, ev := range r.upTo(mark) {
				if kept[ev.Path] {
					t.Errorf("%s changed at revision %d: %q", ev.Path, ev.Rev, ev.Value)
				}
			}
			verify(t, l, r, nodes[0], nodes[1])
		})
	}
}

// startAgain kills a node, and starts it again at the same address. It gets its slot back.
func startAgain(t *testing.T, healthy, other *node) {
	slot := slotOf(t, healthy.c, other.id)
	other.Kill()
	again := startNode(t, "C2", "-timeout", shortTimeout, "-l", other.addr, "-a", healthy.addr)
	expect(t, healthy.c, slot, again.id)
	joined(t, healthy.c, again)
}

// silent stops a node for 5 s, so that it neither sends nor answers.
func silent(t *testing.T, _, other *node) {
	other.Signal(syscall.SIGSTOP)
	pause(5 * time.Second)
	other.Signal(syscall.SIGCONT)
	eventually(t, "it takes writes again", func() error {
		// the outcome of the first one can be unknown, while it catches up
		_, err := other.c.Set(timed(t), "/awake", client.Clobber, nil)
		return err
	})
}

// heardNowAndThen stops a node twelve times for 0.5 s. In between, the node runs until it has
// completed a write, and for a moment longer.
func heardNowAndThen(t *testing.T, _, other *node) {
	for range 12 {
		other.Signal(syscall.SIGSTOP)
		pause(500 * time.Millisecond)
		other.Signal(syscall.SIGCONT)
		set(t, other.c, "/heard", client.Clobber, "") // a busy machine may not let it run at once
		pause(330 * time.Millisecond)
	}
}

// A member that sleeps longer than the timeout loses its slot to a spare. It notices that,
// continues as a follower, registers again, and takes the next empty slot under its old id.
//
// Promise: A node that is behind catches up by itself, also after the others removed or replaced
// it.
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
	expect(t, nodes[0].c, "/ctl/node/"+sleeper.id+"/addr", "")
	sleeper.Signal(syscall.SIGCONT)
	expect(t, nodes[0].c, "/ctl/node/"+sleeper.id+"/addr", sleeper.addr)
	expect(t, nodes[0].c, "/ctl/node/"+sleeper.id+"/writable", "")
	follows(t, nodes[0], sleeper)
	l.through(sleeper.addr, 4)
	l.readThrough(sleeper.addr)
	l.fullSpeed(before)
	set(t, nodes[0].c, "/ctl/cal/again", client.Missing, "")
	assert.Equal(t, "/ctl/cal/again", joined(t, nodes[0].c, sleeper))
	after := l.fullSpeed(before)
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
	l.fullSpeed(before)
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
	expect(t, again.c, slot, again.id)
	assert.Equal(t, slot, joined(t, nodes[1].c, again))
	l.through(again.addr, 4)
	l.readThrough(again.addr)
	l.fullSpeed(before)
	survivorsKnow(t, l, live)
	verify(t, l, r, live...)
}

// The first process is not special: each of the first three members is killed in turn, while
// clients write to all others, and is replaced.
//
// Promise: When any member fails, the others continue after a short pause.
func TestKillingTheFirstIsNoDifferent(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	short := []string{"-timeout", shortTimeout}
	live := startCluster(t, 3, short...)
	from := set(t, live[0].c, "/begin", client.Missing, "")
	r := record(t, from+1, addrs(live)...)
	l := newLoad(t, 2*time.Millisecond)
	for _, n := range live {
		l.through(n.addr, 4)
		l.readThrough(n.addr)
	}

	for i := range 3 {
		victim, rest := live[0], live[1:]
		slot := slotOf(t, rest[0].c, victim.id)
		before, _ := l.measure(500 * time.Millisecond)
		killed := time.Now()
		victim.Kill()
		after := l.fullSpeed(before)
		spare := startNode(t, string(rune('D'+i)), append(short, "-a", rest[0].addr)...)
		r.also(spare.addr)
		live = append(rest[:len(rest):len(rest)], spare)
		expect(t, spare.c, slot, spare.id)
		joined(t, spare.c, spare)
		took := time.Since(killed)
		l.through(spare.addr, 4)
		l.readThrough(spare.addr)
		again := l.fullSpeed(before)
		_, longest := l.rate(killed, time.Now())
		t.Logf("%s killed: longest pause of writes at the others %v; %d writes a second before, %d after; %s has %s after %v, then %d",
			victim.Name, ms(longest), before, after, spare.Name, slot, ms(took), again)
		assert.T(t, longest < maxPause, longest)
		expect(t, spare.c, "/ctl/node/"+victim.id+"/addr", "")
	}
	survivorsKnow(t, l, live)
	verify(t, l, r, live...)
}

// The last member is never removed: not for its silence while a spare waits for a slot, and not
// when its slot is emptied or deleted.
//
// Promise: Only a majority can remove a member, and only after most of the others have not heard
// it for `-timeout`. The last member is never removed.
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
	expect(t, a.c, "/ctl/cal/0", a.id)
	assert.Equal(t, nil, a.c.Del(timed(t), "/ctl/cal/0", client.Clobber))
	rev = set(t, a.c, "/last", client.Missing, "")
	_, at = get(t, a.c, "/last")
	assert.Equal(t, rev, at)
}
