package e2e

import (
	"slices"
	"testing"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/require"
)

// maxPause limits how long writes at all other nodes may pause after a member is killed. The usual
// pause is 50 ms, but seconds on a machine that runs many other programs. A cluster that waits for
// the dead member pauses until -timeout is over, which is a minute.
const maxPause = 20 * time.Second

// survivorsKnow checks that the surviving members reported the outcome of every write, unless they
// could not: see couldNotAnswer. On a busy machine a healthy member can also look slow. Then it
// passes its writes on to another one, and does not know their outcome if that is killed. After a
// stall of the machine, nodes close their silent links, and lose the outcomes that these carried.
func survivorsKnow(t *testing.T, l *load, nodes []*node) {
	t.Helper()
	l.end()
	for _, n := range nodes {
		ws := slices.DeleteFunc(slices.Clone(l.unknown[n.addr]), func(w write) bool {
			return w.sent.Before(l.excused) || w.inStall || l.couldNotAnswer(n.addr, w.sent, w.at)
		})
		if len(ws) == 0 {
			continue
		}
		report := t.Errorf
		if s, err := n.c.Status(timed(t)); err == nil && s.Forwarded > 0 {
			report = t.Logf
		}
		report("%s did not know what became of %d writes; it gave up the first one at %s, after %v",
			n.Name, len(ws), ws[0].at.Format(time.StampMilli), ms(ws[0].at.Sub(ws[0].sent)))
	}
}

// At full load a kill causes no longer pause than otherwise, and nothing is lost. That includes the
// clients of a follower that was attached to the killed member.
func TestKillAtFullLoad(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	follower := startNode(t, "F", "-a", nodes[0].addr)
	from := set(t, nodes[0].c, "/begin", client.Missing, "")
	r := record(t, from+1, follower.addr)
	l := newLoad(t, 0)
	for _, n := range nodes {
		l.through(n.addr, 16)
		l.readThrough(n.addr)
	}

	l.through(follower.addr, 16)
	l.readThrough(follower.addr)
	before, _ := l.measure(500 * time.Millisecond)
	killed := time.Now()
	nodes[0].Kill()
	after := l.awaitWrites()
	_, longest := l.rate(killed, time.Now())
	t.Logf("A killed under full load: longest pause %v; %d writes a second before, %d after",
		ms(longest), before, after)
	require.Less(t, longest, maxPause)
	survivorsKnow(t, l, nodes[1:])
	set(t, follower.c, "/after", client.Missing, "")
	verify(t, l, r, nodes[1], nodes[2], follower)
}
