package nodesim

import (
	"testing"
	"time"

	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/seeded"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

var (
	five      = layout{members: 5}
	impatient = layout{members: 3, spares: 1, shortTimeout: true}
)

// noPause is less than the 45 ms and more for which writes wait if a member ends without a word.
const noPause = 40 * time.Millisecond

// stoppedUnderLoad stops the node on a host while a client writes at another one.
func stoppedUnderLoad(l layout, leaves, writes string) scenario {
	return on(l, seconds(2), startWriter.on(writes)).then(stopped(leaves)...).
		then(sleep(200*time.Millisecond), expectNoPause.on("").by(noPause), expectJournals.on(l.withJournals()))
}

// memberScripts show that the set of journals is configuration.
var memberScripts = map[string]scenario{
	"one of three stops without a pause": stoppedUnderLoad(three, "a", "b"),
	"one of four stops without a pause":  stoppedUnderLoad(layout{members: 4}, "a", "b"),
	"a follower writes while members stop": on(layout{members: 5, follower: true}, startWriter.on("y")).
		then(stopped("ab")...).then(expectNoPause.on("").by(noPause), start.on("ab"), expectWhole.on(""),
		startWriter.on("y")).then(stopped("cd")...).then(expectNoPause.on("").by(noPause)),

	"the journals have what was acknowledged in the fast mode": on(layout{members: 3, fast: true}).
		then(stopped("a")...).then(slowDisk.on("c").by(400*time.Millisecond), seconds(1), stop.on("b"), seconds(4),
		startWriter.on("c"), awaitEnd.on("b"), cutPower.on("c"), start.on("ac"), expectWritten.on("")),
	"in the fast mode no node waits for a member that was stopped": on(layout{members: 3, fast: true}).
		then(stopped("a")...).then(stopped("b")...).then(start.on("a"), expectServing.on("ac")),

	"two of five do not serve": on(five).then(stopped("a")...).then(stopped("b")...).
		then(expectServing.on("c"), expectJournals.on("abcde")).then(stopped("c")...).
		then(expectNoService.on("d"), start.on("a"), expectServing.on("ade"), expectJournals.on("abcde")),
	"one of two does not serve": on(layout{members: 2}).then(stopped("a")...).
		then(expectNoService.on("b"), start.on("a"), expectWhole.on("")),
	"silent members keep their journals": on(layout{members: 5, shortTimeout: true}, kill.on("a"), seconds(8),
		pause.on("b"), seconds(8), expectJournals.on("abcde"), kill.on("c"), resume.on("b"), expectServing.on("b")),
	"nodes exchange their journals while the others serve": on(five, exchangeDisks.on("ab"), start.on("ab"),
		expectWhole.on(""), expectJournals.on("abcde")),

	"a spare waits for the timeout": on(layout{members: 3, spares: 1}).then(stopped("a")...).
		then(seconds(5), expectJournals.on("abc"), start.on("a"), expectWhole.on(""), expectJournals.on("abc")),
	"a spare replaces a silent member": on(impatient, kill.on("a"), seconds(6), expectJournals.on("bcd"),
		cutPower.on("bcd"), start.on("bd"), expectServing.on("bd")),
	"a member stays replaced after a power cut": on(layout{members: 3, spares: 1}, replaceMember.on(""),
		cutPower.on("abcd"), start.on("abcd"), expectWhole.on(""), expectJournals.on("bcd")),
	"a replacement waits for the disks": on(layout{members: 3, spares: 1}, seconds(2), pauseJournal.on("ab"),
		replaceMember.on("").inBackground(), awaitSlot.on("").by(aimTime), sleep(100*time.Millisecond),
		cutPower.on("ab"), isolate.on("ab"), start.on("ab"), expectServing.on("a"), expectNoStale.on("a"),
		heal.on("abcd"), awaitChange.on("")).within(100 * time.Second),
	"the journal of a removed member no longer counts": on(three, removeMember.on(""), cutPower.on("abc"),
		start.on("abc"), expectWhole.on(""), expectJournals.on("ab")),
	"a member stays removed although a slot is free": on(three, addSlot.on(""), kill.on("c"), removeSlotOf.on("c"),
		expectJournals.on("ab"), cutPower.on("ab"), start.on("ab"), expectServing.on("a"), expectJournals.on("ab"),
		start.on("c"), expectWhole.on("")),
	"a spare with a failed journal replaces no member": on(impatient, seconds(2), pauseJournal.on("d"), seconds(2),
		kill.on("a"), seconds(25), expectJournals.on("abc"), resume.on("d"), seconds(15), expectJournals.on("bcd")),
	"no failed journal becomes necessary": on(three, pauseJournal.on("b"), removeMember.on(""), seconds(3),
		expectServing.on("a"), expectJournals.on("abc"), resume.on("b"), expectWhole.on(""), expectJournals.on("ab")),
	"a follower without a journal does not turn recovery off": on(layout{members: 3, follower: true},
		deleteJournals.on(""), expectJournals.on("abc")),
}

// Promise: quorum-never-shrinks
//
// Promise: shutdown-without-pause
//
// A deleted slot stays deleted, also after an outage.
//
// Promise: shutdown-waits-for-journals
func TestMemberScripts(t *testing.T) {
	for name, s := range memberScripts {
		runScript(t, name, s)
	}
}

// The members' journals are those that count, even if a node registers while its slot is being
// written. If the slot comes first, the members free it after -timeout.
func TestSlotForStartingNode(t *testing.T) {
	testenv.SkipIfShort(t)
	modeltest.Run(t, 1, func(t *testing.T, seed uint64) {
		l := layout{members: 3, spares: 1, shortTimeout: true, distances: distances{topology: continents}}
		s := on(l, stopped("d")...).then(start.on("d"), sleep(seeded.New(seed).Duration(300*time.Millisecond)),
			replaceEarly.on("d"), expectWhole.on("")).within(100 * time.Second)
		mustPass(t, s, seed)
	})
}
