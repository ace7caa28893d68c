package nodesim

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/journal"
)

// passed runs a scenario, and returns its log from the first start of a service by a step.
func passed(t *testing.T, s scenario) string {
	t.Helper()
	o := mustPass(t, s, 0)
	_, log, _ := strings.Cut(o.log, "STEP      start")
	return log
}

// matches returns the first group of each line of a log that matches a pattern.
func matches(log, pattern string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(log, -1) {
		found = append(found, m[1])
	}
	return found
}

// fetched returns the bytes with which nodes have attached.
func fetched(t *testing.T, log string) (bytes []int) {
	t.Helper()
	for _, text := range matches(log, `msg=attached .*bytes=(\d+)`) {
		n, err := strconv.Atoi(text)
		assert.Equal(t, nil, err)
		bytes = append(bytes, n)
	}
	return bytes
}

// expectNoCopy checks that no node has copied the tree, and that no journal has.
func expectNoCopy(t *testing.T, log string) {
	t.Helper()
	assert.Equal(t, []string(nil), matches(log, `(.*(copies the whole tree|sent a snapshot).*)`))
	assert.Equal(t, []string(nil), matches(log, `(.*/journal .*copying a snapshot.*)`))
}

// expectCopy checks that the node on c has copied the tree, and that its log has a reason.
func expectCopy(t *testing.T, log, why string) {
	t.Helper()
	reasons := matches(log, `c/doozerd .*"copies the whole tree" why=(.*)`)
	if len(reasons) != 1 || !strings.Contains(reasons[0], why) {
		t.Errorf("c copies the tree for the reasons %q; want one with %q", reasons, why)
	}
}

// The bytes that a node fetches depend on what it has missed, and not on the tree.
func TestRestartFetchesWhatWasMissed(t *testing.T) {
	log := passed(t, on(three, addBallast.on(""), addBallast.on("")).then(restarted("c")...).
		then(kill.on("c"), seconds(1), addBallast.on(""), start.on("c"), expectWhole.on("")))
	expectNoCopy(t, log)
	bytes := fetched(t, log)
	assert.Equal(t, 2, len(bytes))
	assert.T(t, bytes[0] < ballastBytes/4, bytes)
	assert.T(t, ballastBytes < bytes[1] && bytes[1] < ballastBytes*5/4, bytes)
}

// After a power cut no node and no journal copies the tree, whichever journal is behind. The node
// on a founds the recovered cluster.
func TestRecoveryCopiesNothing(t *testing.T) {
	for _, behind := range []string{"a", "c"} {
		log := passed(t, on(layout{members: 3, idOrder: "abc"}, addBallast.on(""), seconds(1),
			pauseJournal.on(behind), mark.on(""), cutPower.on("abc"), start.on("abc"), expectWhole.on("")))
		expectNoCopy(t, log)
		assert.Equal(t, 2, len(matches(log, `(sent the changes that a node has missed)`)), behind)
	}
}

// Neither does a survivor that gives up its tree, and the others fetch only changes from it.
func TestSurvivorCopiesNothing(t *testing.T) {
	for _, idOrder := range []string{"abc", "bca"} {
		expectNoCopy(t, passed(t, on(layout{members: 3, idOrder: idOrder}, seconds(1), pauseJournal.on("b"),
			mark.on(""), cutPower.on("bc"), start.on("bc"), expectWhole.on(""))))
	}
}

// Neither does a node that was down during two recoveries. Its journal serves the next start, too.
func TestMissedRecoveriesCopyNothing(t *testing.T) {
	recovery := []step{mark.on(""), cutPower.on("ab"), start.on("ab"), expectServing.on("ab")}
	expectNoCopy(t, passed(t, on(three, mark.on(""), cutPower.on("c")).then(recovery...).then(recovery...).
		then(start.on("c"), expectWhole.on("")).then(restarted("c")...)))
}

// After a clean stop of all, the founder is out of reach until the next node has stood in. The node
// whose cluster loses keeps its history, and so does its journal.
func TestLoserOfRecoveryKeepsHistory(t *testing.T) {
	for name, race := range map[string][]step{
		"the first founder":  {isolate.on("a"), seconds(14)},
		"the second founder": {pause.on("a"), seconds(3)},
	} {
		t.Run(name, func(t *testing.T) {
			s := on(layout{members: 3, idOrder: "abc", ledger: true}, mark.on(""), seconds(1), stop.on("abc"),
				awaitEnd.on("abc"), start.on("abc"), awaitFounding.on("").by(5*time.Second)).then(race...).
				then(heal.on("abc"), expectWhole.on(""), expectHistory.on("abc"))
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(firstDay))
				r := &rivals{world: newWorld(s, 0), t: t}
				defer r.closeAndCheck(t)
				r.must(r.begin())
				r.load.close()
				r.doSteps(s.steps...)
				for _, name := range "abc" {
					r.must(r.hosts[name].withJournal(func(_ journal.Disk, a *journal.Archive) error {
						_, err := a.At(r.marks[0].rev, nil)
						return err
					}))
				}
				r.expect(!strings.Contains(r.log.String(), "copies the whole tree"), "a node copies the whole tree")
			})
		})
	}
}

// Once the last node has started, a recovery waits for no timer. The shortest pause between two
// rounds is 25 ms, and reading takes no virtual time.
func TestRecoveryDoesNotPause(t *testing.T) {
	log := passed(t, on(three, seconds(1)).then(outage("abc")...))
	timeOfLast := func(text string) time.Duration {
		lines := matches(log, `(\d+\.\d+) ./doozerd .*`+text)
		assert.T(t, len(lines) > 0, text)
		at, err := time.ParseDuration(lines[len(lines)-1] + "s")
		assert.Equal(t, nil, err)
		return at
	}
	took := timeOfLast("recovering the cluster") - timeOfLast("its journal to load")
	assert.T(t, took < 20*time.Millisecond, took)
}

// The word "recovering" alarms an operator who has only restarted the nodes.
func TestLogCallsRestartNormal(t *testing.T) {
	log := passed(t, on(layout{members: 1}, seconds(1)).then(outage("a")...))
	assert.Equal(t, 1, len(matches(log, `recovering the cluster.* note="(this is the normal start)`)))
}

// A node copies the tree if its journal is no earlier state of the cluster, or is too old.
func TestJournalThatIsOfNoUse(t *testing.T) {
	down := on(three, seconds(1)).then(stopped("c")...)
	for name, c := range map[string]struct {
		scenario
		why string
	}{
		"damaged": {down.then(damageJournal.on("c")), "no snapshot is complete"},
		"forged":  {down.then(forgeJournal.on("c")), "with the missed changes applied, differs"},
		"too old": {
			on(layout{members: 3, smallRetention: true}).then(stopped("c")...).then(outrunHistory.on("")),
			"no node has the changes",
		},
		"with dropped changes": {
			on(three, pauseJournal.on("ab"), sendWrite.on("c"), seconds(2), cutPower.on("abc"),
				start.on("ab"), expectServing.on("ab")),
			"too late",
		},
	} {
		t.Run(name, func(t *testing.T) {
			expectCopy(t, passed(t, c.then(start.on("c"), expectWhole.on(""))), c.why)
		})
	}
}

// The journal that a node has found to be wrong begins again, and serves the next start.
func TestWrongJournalBeginsAgain(t *testing.T) {
	log := passed(t, on(three, seconds(1)).then(stopped("c")...).
		then(forgeJournal.on("c"), start.on("c"), expectWhole.on("")).then(restarted("c")...))
	expectCopy(t, log, "with the missed changes applied, differs")
	assert.Equal(t, []string{"c"}, matches(log, `(.)/journal .*the node has found another tree in the journal`))
}

// No node starts from its journal in a restored cluster, though that has the same files.
func TestJournalFromBeforeRestore(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		time.Sleep(time.Until(firstDay))
		s := on(three, seconds(1), cutPower.on("abc"), restoreJournal.on("a"), start.on("a"), expectServing.on("a"),
			start.on("c"), expectDecision.on("c"), settleFor.on("a"), expectServing.on("c"))
		w := newWorld(s, 0)
		defer w.closeAndCheck(t)
		assert.Equal(t, nil, w.begin())
		for _, next := range s.steps {
			assert.Equal(t, nil, w.do(next), next)
		}
		expectCopy(t, w.log.String(), "too late")
	})
}
