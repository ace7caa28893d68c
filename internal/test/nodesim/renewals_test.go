package nodesim

import "testing"

// More renewals than a history holds cost no node its past, and no node copies the tree for them:
// neither one that has missed them, nor the members of a recovered cluster.
//
// Promise: renewals-take-no-room
//
// Promise: restart-copies-sessions
func TestRenewalsLeaveThePast(t *testing.T) {
	log := passed(t, on(layout{members: 3, shortHistory: true}, holdSessions.on(""), mark.on(""),
		kill.on("c"), renewOften.on(""), start.on("c"), expectWhole.on(""), expectEqualTrees.on(""),
		expectHistory.on("abc"), expectSessions.on("")).
		then(outage("abc")...).
		then(expectEqualTrees.on(""), expectHistory.on("abc"), expectWatch.on(""), expectNoGap.on("abcz"),
			seconds(7), expectSessions.on("")))
	expectNoCopy(t, log)
}

// The snapshot of one journal has renewals that the others lack. So the revisions of sessions rise
// or fall in a recovery, depending on the journal that it continues.
func TestRecoveryWithOtherRenewals(t *testing.T) {
	for _, behind := range []string{"ab", "c"} {
		passed(t, on(three, seconds(3), emptyDisk.on("c"), start.on("c"), expectWhole.on(""), mark.on(""),
			pauseJournal.on(behind), seconds(2), cutPower.on("abc"), start.on("abc"), expectWhole.on(""),
			expectEqualTrees.on("")).then(restarted("abc")...).then(expectHistory.on("abc")))
	}
}
