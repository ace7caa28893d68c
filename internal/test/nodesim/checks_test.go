package nodesim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/consistency"
)

// expectFailure checks that an error contains a text.
func expectFailure(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("the checks return %v; want a failure with %q", err, want)
	}
}

// deepCopy returns observations that share nothing which a test changes.
func deepCopy(o observed) *observed {
	o.ops, o.grants = slices.Clone(o.ops), slices.Clone(o.grants)
	o.records, o.past, o.trees = slices.Clone(o.records), slices.Clone(o.past), maps.Clone(o.trees)
	for i := range o.records {
		o.records[i].Changes = slices.Clone(o.records[i].Changes)
	}
	o.histories = slices.Clone(o.histories)
	o.histories[0].Changes = slices.Clone(o.histories[0].Changes)
	for i := range o.past {
		o.past[i].files = maps.Clone(o.past[i].files)
	}
	return &o
}

// Each check fails if the observations of a correct run are falsified.
func TestChecksFindFalsifiedHistories(t *testing.T) {
	s := on(one, seconds(10), readPast.on("a"))
	s.layout.semaphore = true
	right := runLogged(t, s, 0)
	if right.failure != nil {
		t.Fatal(describe(s, 0, right))
	}
	write := right.seen.ops[slices.IndexFunc(right.seen.ops, func(o consistency.Op) bool {
		return o.Verb == consistency.Set && o.Out == consistency.Done
	})]
	isWrite := func(c consistency.Change) bool { return c.Rev == write.At }
	dropWrite, err := consistency.ParseRollbacks(fmt.Sprint(write.At-1, write.At+1))
	assert.Equal(t, nil, err)
	readAtWrite := func(o *observed, files ...consistency.Change) {
		r := pastRead{host: 'a', rev: write.At, files: make(tree)}
		for _, f := range files {
			r.files[f.Path] = f
		}
		o.past = []pastRead{r}
	}

	for _, c := range []struct {
		want    string
		falsify func(*observed)
	}{
		{"is not linearizable", func(o *observed) { o.ops[len(o.ops)-1].Value = "never written" }},
		{"it was durable, and is lost", func(o *observed) { o.rollbacks = dropWrite }},
		{"received a change that was dropped", func(o *observed) { o.rollbacks = dropWrite }},
		{"a lock had two holders", func(o *observed) {
			g := o.grants[0]
			o.grants = append(o.grants, consistency.Grant{Holder: 9, Token: g.Token + 1, From: g.From, Until: g.Until})
		}},
		{"had too many holders", func(o *observed) { o.permits = slices.Repeat(o.permits[:1], semaphoreLimit+1) }},
		{"a recovery returned the lock", func(o *observed) {
			h := o.heads[0]
			o.queues = []recoveredQueue{{resumed: h.rev + 1, entries: tree{"earlier": {Rev: h.token - 1}}}}
		}},
		{"the watcher on u missed", func(o *observed) {
			o.records[0].Changes = slices.DeleteFunc(o.records[0].Changes, isWrite)
		}},
		{"has ended with", func(o *observed) { o.records[0].UpTo = write.At }},
		{"has crossed a recovery", func(o *observed) { o.fast, o.rollbacks = true, dropWrite }},
		{"the history of a missed", func(o *observed) {
			o.histories[0].Changes = slices.DeleteFunc(o.histories[0].Changes, isWrite)
		}},
		{"the history of a has a change that was dropped", func(o *observed) {
			o.fast, o.rollbacks = true, dropWrite
		}},
		{"lost: ", func(o *observed) {
			o.histories = nil
			for i := range o.records {
				o.records[i].Changes = slices.DeleteFunc(o.records[i].Changes, isWrite)
			}
		}},
		{"which contradicts", func(o *observed) { readAtWrite(o) }},
		{"which contradicts", func(o *observed) {
			readAtWrite(o, consistency.Change{Rev: write.At, Path: write.Path, Value: "never written"})
		}},
		{"shows a write that is later", func(o *observed) { readAtWrite(o, consistency.Change{Rev: write.At + 1}) }},
		{"has other files at b than at a", func(o *observed) {
			o.past = append(o.past, pastRead{host: 'b', rev: o.past[0].rev, files: tree{"/other": {}}})
		}},
		{"journal z has other files", func(o *observed) { o.trees["journal z"] = nil }},
	} {
		o := deepCopy(right.seen)
		c.falsify(o)
		expectFailure(t, o.check(), c.want)
	}
}

// Each check of progress fails if a fault does not end.
func TestChecksFindMissingProgress(t *testing.T) {
	withSpare := layout{members: 1, spares: 1}
	for want, s := range map[string]scenario{
		"a does not serve":             on(three, kill.on("bc"), expectServing.on("a")),
		"a completes no write":         on(three, deafen.on("a"), expectProgress.on("ab").by(time.Second)),
		"b does not serve":             on(withSpare, isolate.on("b"), expectWhole.on("")),
		"journal on b does not follow": on(withSpare, pauseJournal.on("b"), expectWhole.on("")),
		"journal on z does not follow": on(one, pause.on("z"), expectWhole.on("")),
		"a still runs":                 on(one, pauseJournal.on("a"), stop.on("a"), awaitEnd.on("a")),
	} {
		s.patience = 5 * time.Second
		expectFailure(t, runLogged(t, s, 0).failure, want)
	}
}

// A planted bug: a journal that never syncs loses durable writes in a power cut. A cut can spare
// all of them, so there are several.
func TestChecksFindMissingSyncs(t *testing.T) {
	round := []step{seconds(1), cutPower.on("a"), start.on("a"), expectServing.on("a")}
	s := on(one, skipSyncs.on("a")).then(slices.Repeat(round, 8)...)
	if runLogged(t, s, 0).failure == nil { // the damage decides which check notices it first
		t.Error("the checks pass; want a lost write, or a journal that lacks changes")
	}
}

// No session of the Go client survives an outage that is longer than its lease.
func TestChecksFindEndedSession(t *testing.T) {
	s := on(one, holdSessions.on(""), cutPower.on("a"), seconds(10), start.on("a"), expectSessions.on(""))
	expectFailure(t, runLogged(t, s, 0).failure, "the session of client 0 has ended")
}
