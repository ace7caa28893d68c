package nodesim

import "testing"

// Only b reaches the forced cluster, and the others have quorum without it.
func TestStoppedMemberTellsItsPeers(t *testing.T) {
	cuts := []step{cutLink.on("ac"), cutLink.on("ad"), cutLink.on("ae")}
	s := on(layout{members: 5, ledger: true}, allowSplit.on("abcde"), cutLink.on("ab")).then(cuts...).
		then(sleep(reportTime), supersede.on("a"), expectLedger.on("a"), expectLedger.on("bcde"), reconnect.on("")).then(cuts...).
		then(expectDecision.on("bcde"), reconnect.on(""), settleFor.on("a"))
	if o := runLogged(t, s, 0); o.failure != nil {
		t.Fatal(describe(s, 0, o))
	}
}
