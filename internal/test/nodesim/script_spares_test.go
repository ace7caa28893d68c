package nodesim

import (
	"fmt"
	"testing"
	"time"

	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/seeded"
)

// withSpares returns a layout in which -timeout is longer than any script.
func withSpares(members, spares int) layout { return layout{members: members, spares: spares} }

// terminated stops some machines together, and then destroys their disks.
func terminated(hosts string) []step { return append(stopped(hosts), emptyDisk.on(hosts)) }

// terminatedInTurn terminates some machines, one after the other.
func terminatedInTurn(hosts string) (steps []step) {
	for _, name := range hosts {
		steps = append(steps, terminated(string(name))...)
	}
	return steps
}

// rolled replaces machines as an autoscaling group does: it starts a new one, and terminates an old
// one.
func rolled(old, fresh string) []step {
	steps := terminated(fresh)
	for i := range len(old) {
		steps = append(steps, start.on(fresh[i:i+1]), expectServing.on(fresh[i:i+1]))
		steps = append(steps, terminated(old[i:i+1])...)
	}
	return steps
}

// survivesOn cuts the power of some hosts at once, and expects that they alone continue.
func (s scenario) survivesOn(hosts string) scenario {
	return s.then(cutPower.on(hosts), start.on(hosts), expectServing.on(hosts))
}

// within returns the scenario with less patience than -drain.
func (s scenario) within(patience time.Duration) scenario {
	s.patience = patience
	return s
}

var spareScripts = map[string]scenario{
	"three machines in turn": on(withSpares(3, 3), rolled("abc", "def")...).survivesOn("def"),
	"one machine":            on(withSpares(1, 1), rolled("a", "b")...).survivesOn("b"),
	"two machines":           on(withSpares(2, 2), terminatedInTurn("ab")...).survivesOn("cd"),
	"four of five machines":  on(withSpares(5, 2), terminatedInTurn("abcd")...).survivesOn("efg"),
	"two at once":            on(withSpares(3, 1), terminated("ab")...).survivesOn("cd"),
	"all at once":            on(withSpares(3, 3), terminated("abc")...).survivesOn("def"),
	"after a kill":           on(withSpares(3, 1), emptyDisk.on("a")).then(terminated("b")...).survivesOn("cd"),
	"slow disks in the fast mode": on(layout{members: 3, spares: 1, fast: true},
		slowDisk.on("cd").by(400*time.Millisecond)).then(terminatedInTurn("ab")...).survivesOn("cd"),
	"one machine and a slow disk": on(withSpares(1, 1), slowDisk.on("b").by(400*time.Millisecond)).
		then(terminated("a")...).survivesOn("b"),
	"writes do not pause": on(withSpares(3, 1), terminated("a")...).then(startWriter.on("c")).
		then(terminated("b")...).then(expectNoPause.on("").by(noPause)),

	"a spare with a failed journal is passed over": on(withSpares(3, 2), pauseJournal.on("d")).
		then(stopped("a")...).then(stopped("b")...).then(expectJournals.on("bce")),
	"a spare that stalls is awaited": on(withSpares(1, 1), pause.on("b"), sleep(300*time.Millisecond), stop.on("a"),
		seconds(1), resume.on("b"), awaitEnd.on("a"), expectJournals.on("b")),
	"a change is undone if its spare stops": on(withSpares(3, 1), stopped("a")...).
		then(slowDisk.on("bc").by(400*time.Millisecond), stop.on("b"), sleep(1100*time.Millisecond), stop.on("d"),
			awaitEnd.on("bd")).survivesOn("bc"),
	"a spare that is stopped last ends soon": on(withSpares(3, 1), kill.on("abc")).then(stopped("d")...).
		within(6 * time.Second),
	"a rolling restart changes no member": on(withSpares(3, 1), restarted("abcd")...).then(expectJournals.on("abc")),
	"a stop of all changes no member": on(withSpares(3, 2), stop.on("abc"), sleep(100*time.Millisecond)).
		then(stopped("abcde")...).then(start.on("ab"), expectJournals.on("abc")).within(6 * time.Second),
}

// If the stop of a member would cost quorum, a ready spare takes a slot first.
func TestSpareScripts(t *testing.T) {
	for name, s := range spareScripts {
		runScript(t, name, s)
	}
}

// A spare replaces a dead member after -timeout, even if the other two often lose each
// other for a moment, as on a lossy link.
func TestSpareTakesSlotDespiteLapses(t *testing.T) {
	s := on(withSpares(3, 1), emptyDisk.on("a"))
	for range 8 {
		s = s.then(seconds(8), isolate.on("b"), sleep(1500*time.Millisecond), reconnect.on(""))
	}
	s = s.then(expectJournals.on("bcd"))
	mustPass(t, s, 0)
}

// A node with a new disk takes the slot of the member at its address, without a wait for
// -timeout. That includes a first node, which has no -peers.
func TestFirstNodeReturnsWithNewDisk(t *testing.T) {
	s := on(layout{members: 3, founderAlone: true, ledger: true}, emptyDisk.on("a"), allowSplit.on("a"),
		start.on("a"), expectDecision.on("a"), endWaivers.on(""), settleFor.on("b"), expectWhole.on(""))
	mustPass(t, s, 0)
}

// A power cut, or a stop of all nodes, at a random moment of the change needs no machine that was
// terminated before. The change begins half a second after the stop. The next stop completes it.
func TestOutageWhileSpareTakesSlot(t *testing.T) {
	for _, outage := range []action{cutPower, stop} {
		for members, hosts := range map[int]struct{ gone, left string }{1: {"", "ab"}, 3: {"a", "bcd"}} {
			t.Run(fmt.Sprint(outage, " ", members), func(t *testing.T) {
				modeltest.Run(t, 1, func(t *testing.T, seed uint64) {
					moment := 500*time.Millisecond + seeded.New(seed).Duration(200*time.Millisecond)
					s := on(withSpares(members, 1), terminated(hosts.gone)...).
						then(slowDisk.on(hosts.left).by(30*time.Millisecond), stop.on(hosts.left[:1]), sleep(moment),
							outage.on(hosts.left), awaitEnd.on(hosts.left)).survivesOn(hosts.left).
						then(terminated(hosts.left[:1])...).survivesOn(hosts.left[1:])
					mustPass(t, s, seed)
				})
			})
		}
	}
}

// After a partition, a member can reach a spare before its links to the members return. It still
// catches up by entries, also if the spare has restarted and is not in the member's tree.
func TestSpareCostsMemberNoHistory(t *testing.T) {
	// The member asks b, c and d in turn, each for 2 s, from 3.3 s after the cut.
	const whileItAsksSpare = 8300 * time.Millisecond
	for name, restarts := range map[string]string{"known spare": "", "new spare": "d"} {
		t.Run(name, func(t *testing.T) {
			s := on(withSpares(3, 1), mark.on(""), isolate.on("a"), kill.on(restarts), start.on(restarts),
				sleep(whileItAsksSpare), delayLinks.on("bc").by(100*time.Millisecond), reconnect.on(""),
				expectServing.on("a"), expectHistory.on("a"))
			mustPass(t, s, 0)
		})
	}
}
