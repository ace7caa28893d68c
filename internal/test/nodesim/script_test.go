package nodesim

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// script is a scenario with the right expectations.
type script struct {
	name string
	scenario
}

func on(l layout, steps ...step) scenario { return scenario{l, steps, 15 * time.Second} }

func seconds(n time.Duration) step { return sleep(n * time.Second) }

var (
	one   = layout{members: 1}
	three = layout{members: 3}
)

// stopped stops some services, and waits for their end.
func stopped(hosts string) []step { return []step{stop.on(hosts), awaitEnd.on(hosts)} }

// restarted restarts some nodes, one after the other.
func restarted(hosts string) (steps []step) {
	for _, name := range strings.Split(hosts, "") {
		steps = append(steps, stop.on(name), awaitEnd.on(name), start.on(name), expectWhole.on(""))
	}
	return steps
}

// outage kills some services at once, and starts them again. Unlike a power cut, that tears no
// write, which can cost a journal its history.
func outage(hosts string) []step {
	return []step{kill.on(hosts), start.on(hosts), expectWhole.on("")}
}

// then returns the scenario with more steps.
func (s scenario) then(steps ...step) scenario {
	s.steps = slices.Concat(s.steps, steps)
	return s
}

var scripts = []script{
	{
		name:     "each node shows a change once it is acknowledged",
		scenario: on(three, expectFresh.on("")),
	},
	{
		name:     "a power cut loses nothing",
		scenario: on(three, seconds(2), cutPower.on("abcz"), start.on("ab"), expectServing.on("ab")),
	},
	{
		name: "a recovery raises an old format without waiting for a stopped member",
		scenario: on(layout{members: 3, ledger: true}, seconds(1), cutPower.on("abcz"), useFormat0.on("abcz"),
			start.on("ab"), expectNewFormat.on("ab"), expectServing.on("ab"), seconds(5),
			start.on("c"), expectNewFormat.on("c"), start.on("z"), expectLedger.on("abc")),
	},
	{
		name: "a recovery that raises the format is interrupted",
		scenario: on(layout{members: 3, follower: true}, seconds(1), cutPower.on("abcyz"), useFormat3.on("abcz"),
			start.on("abcyz"), awaitFounding.on("").by(10*time.Second),
			cutPower.on("abcy"), start.on("abcy"), expectNewFormat.on("abcy"), seconds(2)),
	},
	{
		name: "a lone node raises an old format",
		scenario: on(layout{members: 1}, seconds(1), cutPower.on("az"), useFormat3.on("az"),
			start.on("a"), expectNewFormat.on("a"), expectServing.on("a")),
	},
	{
		name: "one disk makes no write durable",
		scenario: on(layout{members: 3, shortTimeout: true}, pauseJournal.on("ab"), sendWrite.on("c"), seconds(1),
			cutPower.on("abc"), emptyDisk.on("c"), start.on("ab"), expectServing.on("ab")),
	},
	{
		name:     "a survivor continues with one host that returns",
		scenario: on(three, seconds(2), cutPower.on("ab"), start.on("a"), expectServing.on("ac")),
	},
	{
		name: "a new host founds no cluster after a power cut, and counts in the next one",
		scenario: on(layout{members: 3, shortTimeout: true}, seconds(2), cutPower.on("abc"), emptyDisk.on("a"),
			start.on("a"), seconds(2), expectNoService.on("a"), start.on("bc"), expectWhole.on(""),
			cutPower.on("abc"), start.on("ab"), expectServing.on("ab")),
	},
	{
		name: "one failed journal and two kills",
		scenario: on(three, fillDisk.on("c"), seconds(2), kill.on("a"), seconds(2), kill.on("b"),
			start.on("ab"), expectServing.on("ab")),
	},
	{
		name: "one failed journal and two stops",
		scenario: on(three, pauseJournal.on("c")).then(stopped("a")...).then(seconds(2)).then(stopped("b")...).
			then(start.on("ab"), expectServing.on("ab")),
	},
	{
		name: "a majority returns after three stops",
		scenario: on(three).then(stopped("a")...).then(seconds(2)).then(stopped("b")...).then(seconds(2)).
			then(stopped("c")...).then(start.on("ab"), expectServing.on("ab")),
	},
	{
		name:     "a tree of half the disk starts again",
		scenario: on(one, growTree.on(""), cutPower.on("a"), start.on("a"), shrinkTree.on("")),
	},
	{
		name: "small disks are over quota",
		scenario: on(three, shrinkDisk.on("ab"), expectQuota.on(""), seconds(20), expectServing.on("abc"),
			cutPower.on("abc"), start.on("ab"), expectServing.on("ab"), shrinkTree.on("")),
	},
	{
		name:     "one small disk does not limit the tree",
		scenario: on(three, shrinkDisk.on("c"), expectRoom.on(""), shrinkTree.on("")),
	},
	{
		name:     "changes do not fill a shared disk",
		scenario: on(one, seconds(3), shareDisk.on("a"), sleep(roomTime), overwriteOften.on(""), expectQuota.on("")),
	},
	{
		name: "writes continue when another program has freed its space",
		scenario: on(one, shrinkDisk.on("a"), expectQuota.on(""), topUpTree.on(""), crowdDisk.on("a"),
			overwriteBlind.on(""), repairDisk.on("a"), expectServing.on("a"), overwriteHalf.on("")),
	},
	{
		name: "writes continue when pruned files are closed",
		scenario: on(one, shrinkDisk.on("a"), expectQuota.on(""), topUpTree.on(""), holdSnapshot.on("a"),
			overwriteBlind.on(""), repairDisk.on("a"), expectServing.on("a"), overwriteHalf.on("")),
	},
	{
		name: "changes leave room while a snapshot is copied",
		scenario: on(three, shrinkDisk.on("abc"), expectQuota.on(""), emptyDisk.on("c"),
			slowSnapshots.on("c").by(10*time.Second), start.on("c"), seconds(2), overwriteHalf.on(""),
			repairDisk.on("c"), expectWhole.on("")),
	},
	{
		name: "a spare takes over after a death during a handover",
		scenario: on(withSpares(3, 1), addSlowClients.on("a"), stop.on("a"), seconds(1), slowDisk.on("acd").by(time.Second),
			kill.on("b"), expectEnd.on("a"), repairDisk.on("acd"), expectServing.on("cd")),
	},
	{
		name: "a spare takes over after a death at the end of a handover",
		scenario: on(withSpares(3, 1), stop.on("a"), sleep(600*time.Millisecond), kill.on("b"), expectEnd.on("a"),
			expectServing.on("cd")),
	},
	{
		name: "a node ends in time after a death without a spare",
		scenario: on(three, stop.on("a"), sleep(300*time.Millisecond), kill.on("b"), seconds(3), expectServing.on("c"),
			expectEnd.on("a")),
	},
	{
		name: "a node ends soon when the quorum is lost during a handover",
		scenario: on(withSpares(3, 1), stop.on("a"), sleep(300*time.Millisecond), kill.on("bc"),
			awaitEnd.on("a"), start.on("abc"), seconds(5)).within(4 * time.Second),
	},
	{
		name: "all nodes end in time if they stop during a handover",
		scenario: on(withSpares(3, 1), addSlowClients.on("ab"), stop.on("a"), seconds(1), stop.on("bcd"),
			expectEnd.on("abcd"), start.on("bc"), expectJournals.on("abc")),
	},
	{
		name: "a node on a full disk recovers, again and again",
		scenario: on(one, seconds(3), fillDisk.on("a"), sendWrite.on("a"), seconds(20),
			cutPower.on("a"), start.on("a"), seconds(5), expectList.on("a"), seconds(20),
			cutPower.on("a"), start.on("a"), seconds(5), expectList.on("a")),
	},
	{
		name: "the changes that a journal has missed do not fill its disk in a recovery",
		scenario: on(three, shrinkDisk.on("c"), addBallast.on(""), addBallast.on(""), addBallast.on(""), seconds(3),
			pauseJournal.on("c"), overwriteHalf.on(""), cutPower.on("abc"), start.on("ac"), expectServing.on("ac"),
			seconds(5), overwriteOften.on("")),
	},
	{
		name: "a backup misses two recoveries",
		scenario: on(one).then(stopped("z")...).then(kill.on("a"), start.on("a"), expectServing.on("a"), seconds(2),
			kill.on("a"), start.on("a"), expectServing.on("a"), start.on("z"), expectWhole.on(""), expectNoGap.on("z")),
	},
	{
		name: "journals and the backup have no gap after power cuts",
		scenario: on(three, seconds(1), cutPower.on("abc"), start.on("abc"), expectWhole.on(""),
			pause.on("z"), seconds(2), cutPower.on("abcz"), start.on("abcz"), expectWhole.on(""),
			cutPower.on("c"), mark.on(""), // c has no change that the next recovery drops
			cutPower.on("ab"), start.on("ab"), expectServing.on("ab"), start.on("c"), expectWhole.on(""),
			expectNoGap.on("abcz")),
	},
	{
		name: "a journal follows after an interrupted recovery",
		scenario: on(three, setClock.on("abc").by(-time.Hour), cutPower.on("abc"),
			start.on("b"), seconds(1), pauseJournal.on("b"), start.on("a"), seconds(3), cutPower.on("ab"),
			start.on("bc"), expectServing.on("bc"), start.on("a"), expectWhole.on("")),
	},
	{
		name: "a journal has no gap after an interrupted recovery",
		scenario: on(three, kill.on("c"), mark.on(""), kill.on("ab"),
			start.on("b"), seconds(1), pauseJournal.on("b"), start.on("a"), seconds(3), cutPower.on("ab"),
			start.on("ab"), expectServing.on("ab"), start.on("c"), expectWhole.on(""), expectNoGap.on("abc")).
			then(restarted("a")...).then(expectHistory.on("a"), readDropped.on("a")),
	},
	{
		name: "the next recovery needs the journal that has an interrupted one",
		scenario: on(three, setClock.on("abc").by(-time.Hour), cutPower.on("abc"),
			start.on("b"), seconds(1), pauseJournal.on("b"), start.on("a"), seconds(3), cutPower.on("ab"),
			start.on("b"), seconds(1), pauseJournal.on("b"), start.on("c"), seconds(3),
			start.on("a"), expectServing.on("ac")),
	},
	{
		name:     "a deletion is larger than the history",
		scenario: on(layout{members: 3, smallRetention: true}, deleteMany.on("c")),
	},
	{
		name: "the list of journals is deleted",
		scenario: on(three, pauseJournal.on("abc"), sendWrite.on("b"), seconds(2), deleteJournals.on(""),
			sleep(100*time.Millisecond), cutPower.on("abc")),
	},
	{ // checkWatchEnds covers the watches of the load
		name: "sessions and watches survive a rolling restart and a short power cut",
		scenario: on(three, holdSessions.on(""), mark.on(""), seconds(1)).then(restarted("abc")...).
			then(seconds(10), expectSessions.on(""), cutPower.on("abc"), seconds(1), start.on("abc"),
				expectWhole.on(""), seconds(10), expectSessions.on(""), expectWatch.on("")),
	},
	{
		name: "a watch continues after recoveries that its client has missed",
		scenario: on(three, mark.on(""), isolate.on(clientHosts[:1]), cutPower.on("abc"), start.on("abc"),
			expectWhole.on(""), cutPower.on("abc"), start.on("ab"), expectServing.on("ab"), expectWatch.on("")),
	},
	{
		name: "a watch ends after a power cut in the fast mode",
		scenario: on(layout{members: 3, fast: true}, mark.on(""), seconds(2), cutPower.on("abc"), start.on("abc"),
			expectWhole.on(""), expectTooLate.on("abc")),
	},
	{
		name: "each node has its history after a rolling restart",
		scenario: on(three, mark.on("")).then(restarted("ab")...).then(mark.on("")).then(restarted("ca")...).
			then(expectHistory.on("abc")),
	},
	{
		name: "each node has its history after a power cut",
		scenario: on(three, mark.on(""), cutPower.on("abc"), start.on("abc"), expectWhole.on(""), mark.on(""),
			expectHistory.on("abc")),
	},
	{
		name: "each node has its history after outages and restarts",
		scenario: on(three, mark.on("")).then(outage("abc")...).then(mark.on(""), expectHistory.on("abc")).
			then(outage("abc")...).then(mark.on("")).then(restarted("abc")...).then(expectHistory.on("abc")),
	},
	{
		name: "a journal that is behind in an outage keeps the history",
		scenario: on(three, mark.on(""), kill.on("c"), mark.on("")).then(outage("abc")...).
			then(restarted("c")...).then(expectHistory.on("c")),
	},
	{
		name: "a journal that misses two recoveries keeps the history",
		scenario: on(three, mark.on(""), kill.on("abc"), start.on("ab"), expectServing.on("ab"), mark.on("")).
			then(outage("abc")...).then(restarted("c")...).then(expectHistory.on("c")),
	},
	{
		name: "no history has what a recovery dropped",
		scenario: on(three, mark.on(""), pauseJournal.on("ab"), sendWrite.on("c"), seconds(2), cutPower.on("abc"),
			start.on("ab"), expectServing.on("ab"), start.on("c"), expectWhole.on(""), readDropped.on("abc"),
			expectHistory.on("ab")).then(outage("abc")...).then(readDropped.on("abc")),
	},
	{
		name: "a single node has its history after outages",
		scenario: on(one, mark.on("")).then(outage("a")...).then(mark.on("")).then(outage("a")...).
			then(expectHistory.on("a"), readDropped.on("a")),
	},
	{
		name: "the node without -a returns with one other, whose journal is first",
		scenario: on(layout{members: 3, founderAlone: true, idOrder: "bac"},
			cutPower.on("abc"), start.on("ab"), expectServing.on("ab")),
	},
	{
		name: "the node without -a returns with one other, whose journal is second",
		scenario: on(layout{members: 3, founderAlone: true, idOrder: "abc"},
			cutPower.on("abc"), start.on("ab"), expectServing.on("ab")),
	},
	{
		name: "a follower without -members joins after a recovery",
		scenario: on(layout{members: 3, follower: true, followerAlone: true},
			cutPower.on("abc"), start.on("abc"), expectServing.on("ay")),
	},
	{
		name: "a lifetime counts on after a rolling restart",
		scenario: on(three, setLifetime.on("").by(30*time.Second), seconds(20)).then(restarted("abc")...).
			then(expectExpired.on("")),
	},
	{
		name: "a lifetime counts on after a power cut, whatever the clocks show",
		scenario: on(three, setLifetime.on("").by(30*time.Second), seconds(20), cutPower.on("abc"),
			setClock.on("abc").by(24*time.Hour), start.on("abc"), expectServing.on("abc"), expectExpired.on("")),
	},
	{
		name: "a lifetime does not end early after its renewal was lost",
		scenario: on(layout{members: 3, fast: true}, setLifetime.on("").by(15*time.Second), seconds(10),
			pauseJournal.on("abc"), renewLifetime.on(""), cutPower.on("abc"), start.on("abc"),
			expectServing.on("abc"), expectExpired.on("")),
	},
	{
		name: "a journal that lagged knows the times of changes",
		scenario: on(three, mark.on(""), pauseJournal.on("a"), mark.on(""), resume.on("a"), seconds(1),
			expectTimes.on("a"), cutPower.on("abc"), start.on("abc"), expectWhole.on(""), expectTimes.on("a")),
	},
	{
		name: "nodes, journals and the backup agree on times",
		scenario: on(three, setClock.on("bz").by(-time.Hour), mark.on(""), pauseJournal.on("a"), pause.on("z"),
			mark.on(""), resume.on("az"), seconds(2), expectSameRevisions.on(""),
			cutPower.on("abc"), start.on("abc"), expectWhole.on(""), expectSameRevisions.on("")),
	},
	{
		name: "a dropped write is not in the past",
		scenario: on(three, pauseJournal.on("bc"), sendWrite.on("a"), seconds(2), cutPower.on("abc"),
			start.on("bc"), expectServing.on("b"), start.on("a"), expectWhole.on(""), readDropped.on("abc")),
	},
	{
		name: "one wrong clock spoils no time",
		scenario: on(three, setClock.on("c").by(time.Hour)).then(slices.Repeat([]step{mark.on("")}, 12)...).
			then(expectTimes.on("a")),
	},
	{
		name: "a node and a follower with wrong clocks give the right time, from their start on",
		scenario: on(layout{members: 3, follower: true}, setClock.on("c").by(time.Hour),
			setClock.on("y").by(-time.Hour), seconds(2), expectStamp.on("cy"),
			kill.on("cy"), start.on("cy"), expectServing.on("cy"), expectStamp.on("cy")),
	},
	{
		name: "the time follows when most clocks are corrected",
		scenario: on(three, setClock.on("abc").by(-time.Hour), cutPower.on("abc"), start.on("abc"),
			expectWhole.on(""), setClock.on("ab").by(0), seconds(2), expectStamp.on("abc")),
	},
	{
		name: "two members recover with a clock that is ahead",
		scenario: on(layout{members: 3, idOrder: "abc"}, seconds(2), setClock.on("a").by(time.Hour), cutPower.on("abc"),
			start.on("ab"), expectServing.on("ab"), expectStamp.on("ab"), seconds(15), expectStamp.on("ab")),
	},
	{
		name: "two members recover with a clock that is behind",
		scenario: on(layout{members: 3, idOrder: "abc"}, seconds(2), setClock.on("a").by(-time.Hour),
			cutPower.on("abc"), start.on("ab"), expectServing.on("ab"), expectStamp.on("ab"),
			seconds(15), expectStamp.on("ab")),
	},
	{
		name:     "files are listed while the journals stall",
		scenario: on(three, pauseJournal.on("ab"), seconds(2), expectList.on("c")),
	},
	{
		name: "a node reads its journal again when read errors have hidden its end",
		scenario: on(three, killJournal.on("a"), seconds(3), cutPower.on("abc"), failChanges.on("a"), start.on("ab"),
			seconds(3), repairDisk.on("a"), expectServing.on("ab")),
	},
	{
		name: "a single node recovers no older state when read errors hide the end of its journal",
		scenario: on(one, seconds(3), kill.on("a"), failChanges.on("a"), start.on("a"), seconds(3),
			expectNoService.on("a"), repairDisk.on("a"), expectServing.on("a")),
	},
	{
		name: "a node reads its journal again when the disk works again",
		scenario: on(one, failSnapshots.on("a"), kill.on("a"), start.on("a"), seconds(3), repairDisk.on("a"),
			expectServing.on("a")),
	},
}

// Promise: durable-writes-survive
//
// Promise: durable-locks
//
// Promise: same-timestamps
//
// Promise: median-timestamps
func TestScripts(t *testing.T) {
	for _, s := range scripts {
		runScript(t, s.name, s.scenario)
	}
}
