package nodesim

import (
	"slices"
	"testing"
	"time"
)

// Only b reaches the forced cluster, and the others have quorum without it.
func TestStoppedMemberTellsItsPeers(t *testing.T) {
	cuts := []step{cutLink.on("ac"), cutLink.on("ad"), cutLink.on("ae")}
	s := on(layout{members: 5, ledger: true}, allowSplit.on("abcde"), cutLink.on("ab")).then(cuts...).
		then(sleep(reportTime), supersede.on("a"), expectLedger.on("a"), expectLedger.on("bcde"), reconnect.on("")).then(cuts...).
		then(expectDecision.on("bcde"), reconnect.on(""), settleFor.on("a"))
	mustPass(t, s, 0)
}

// splitWithClockAhead lets a supersede b and c, which serve with higher revisions until they meet it.
func splitWithClockAhead() []step {
	return []step{allowSplit.on("abc"), cutLink.on("ab"), cutLink.on("ac"), sleep(reportTime), supersede.on("a"),
		cutPower.on("bc"), setClock.on("bc").by(time.Hour), start.on("bc"), expectLedger.on("bc"), sleep(reportTime),
		setClock.on("bc").by(0),
		reconnect.on("")}
}

// The side that is given up has the higher revisions.
func TestRevisionsRiseAboveBothSides(t *testing.T) {
	split := splitWithClockAhead()
	waits := []step{expectDecision.on("bc"), expectConflict.on("a")}
	for name, steps := range map[string][]step{
		"follows": slices.Concat(split, waits, []step{settleFor.on("a")}),
		"unrelated": {allowSplit.on("abc"), emptyDisk.on("a"), cutLink.on("ab"), cutLink.on("ac"), start.on("a"),
			sleep(reportTime), reconnect.on(""), expectDecision.on("a"), expectConflict.on("b"), emptyDisk.on("a"),
			raiseRevisions.on("b"), start.on("a"), settleFor.on("b")},
		"idle": slices.Concat([]step{keepClientsFrom.on("abc"), sleep(time.Second)}, split,
			[]step{sleep(meetingTime), expectLedger.on("abc"), raiseRevisions.on("a")}),
		// The winner never sees the other side serve, so only that side knows its revisions.
		"idle and stopped": slices.Concat([]step{keepClientsFrom.on("abc"), sleep(time.Second)}, split[:len(split)-1],
			[]step{kill.on("bc"), reconnect.on(""), start.on("bc"), sleep(meetingTime), expectLedger.on("abc"),
				raiseRevisions.on("a")}),
		"erased": slices.Concat(split, waits, []step{emptyDisk.on("bc"), start.on("bc"), expectLedger.on("abc"),
			sleep(reportTime), raiseRevisions.on("b")}),
	} {
		t.Run(name, func(t *testing.T) {
			s := on(layout{members: 3, ledger: true, founderAlone: name == "unrelated"}, steps...)
			mustPass(t, s, 0)
		})
	}
}
