package nodesim

import (
	"testing"
	"time"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// slowed returns a scenario in which the links of some hosts are as slow as the guarantees allow.
func slowed(l layout, hosts string, steps ...step) scenario {
	return on(l, delayLinks.on(hosts).by(slowestMessage)).then(steps...).within(2 * time.Minute)
}

var slowScripts = map[string]scenario{
	"the backup leaves a superseded site": slowed(layout{members: 3, ledger: true}, backupHost,
		allowSplit.on("abc"), cutLink.on("az"), seconds(15), reconnect.on(""), cutLink.on("ab"), cutLink.on("ac"),
		sleep(reportTime), supersede.on("a"), expectBackup.on("a"), reconnect.on(""), expectDecision.on("bc"),
		endWaivers.on(""), settleFor.on("a")),
	"the backup loses its node with the first renewal": slowed(three, backupHost,
		sleep(900*time.Millisecond), kill.on("abc"), seconds(7)),
	"two survivors force a quorum": slowed(layout{members: 5, ledger: true}, "abcde",
		allowLoss.on("abcde"), emptyDisk.on("cde"), endWaivers.on(""), seconds(10), forceQuorum.on("a"),
		expectLedger.on("ab")),
	"a spare replaces a dead member":   slowed(withSpares(3, 1), "abcd", cutPower.on("a"), expectJournals.on("bcd")),
	"a member returns with a new disk": slowed(three, "abc", emptyDisk.on("a"), start.on("a"), expectWhole.on("")),
	"a slot is added and removed": slowed(withSpares(3, 1), "abcd", addSlot.on(""), expectWhole.on(""),
		removeMember.on(""), expectWhole.on("")),
	"a follower and the backup restart": slowed(layout{members: 3, follower: true, followerAlone: true}, "abcyz",
		kill.on("y"), emptyDisk.on("z"), start.on("yz"), expectWhole.on("")),
}

// No time limit keeps an exchange of many round trips from ever succeeding.
func TestSlowScripts(t *testing.T) {
	testenv.SkipIfShort(t)
	for name, s := range slowScripts {
		runScript(t, name, s)
	}
}
