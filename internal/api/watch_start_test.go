package api

import (
	"errors"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// afterRecoveries returns a node of the cluster D with a history of all revisions. A, B and C came
// before it. A change of /a and one of a session's file are the first ones of each cluster.
func afterRecoveries(t *testing.T, continues string) *node {
	n := newNode(t, ctl.DurableOn)
	for _, first := range []int64{10, 100, 200, 300} {
		n.store.Apply(nil, first, nil)
		n.set("/a", "")
		n.set(ctl.Sessions+"/s", "")
	}
	n.set(ctl.ID, "D")
	n.set(ctl.Lost, "20 100\n120 200\n220 300")
	n.set(ctl.Continues, continues)
	return n
}

const allLossless = "A 20 B 100\nB 120 C 200\nC 220 D 300"

func TestWatchCrossesOnlyLosslessRecoveries(t *testing.T) {
	for name, c := range map[string]struct {
		continues, glob string
		first           int64
	}{
		"all are lossless":            {allLossless, "/a", 1},
		"the first one lost writes":   {"B 120 C 200\nC 220 D 300", "/a", 101},
		"the second one lost writes":  {"C 220 D 300", "/a", 201},
		"the last one lost writes":    {"", "/a", 301},
		"an older release founded it": {"A 20 B 100\nB 120 C 200", "/a", 301},
		"names of two levels":         {allLossless, "/*/a", 1},
		"links":                       {allLossless, ctl.Links + "/**", 1},
		"all files":                   {allLossless, "/**", 301},
		"a file of the nodes":         {allLossless, ctl.ID, 301},
		"addresses":                   {allLossless, "/*/*/*/addr", 301},
		"a session":                   {allLossless, ctl.Sessions + "/s", 301},
	} {
		n := afterRecoveries(t, c.continues)
		for from := int64(0); from < 320; from++ {
			w, err := Watch(n.store, store.MustCompileGlob(c.glob), from)
			if from == 0 || from >= c.first {
				assert.Equal(t, nil, err, name, from)
				w.Close()
				continue
			}
			assert.Equal(t, &RecoveryError{c.first}, err, name, from)
			assert.T(t, errors.Is(err, store.ErrTooLate))
		}
	}
}

func TestWatchWithinAnEarlierCluster(t *testing.T) {
	n := afterRecoveries(t, "")
	for revs, ok := range map[[2]int64]bool{
		{11, 20}: true, {101, 120}: true, {301, 302}: true,
		{11, 21}: false, {11, 100}: false, {21, 120}: false, {100, 120}: false, {101, 302}: false,
	} {
		w, err := watchUntil(n.store, store.MustCompileGlob("/**"), revs[0], revs[1])
		assert.Equal(t, ok, err == nil, revs, err)
		if ok {
			w.Close()
		}
	}
}

func TestKnownRevIsGoodUnlessItWasLost(t *testing.T) {
	v := afterRecoveries(t, "C 220 D 300").store.View()
	for rev, good := range map[int64]bool{0: true, 11: true, 21: false, 120: true, 121: false, 221: true, 301: true} {
		assert.Equal(t, good, CheckKnownRev(v, "/a", rev) == nil, rev)
	}
	assert.NotEqual(t, nil, CheckKnownRev(v, ctl.Sessions+"/s", 221))
}

func TestLogEndsWhereWatchesDo(t *testing.T) {
	v := afterRecoveries(t, "C 220 D 300").store.View()
	for _, c := range []struct {
		glob, except store.Glob
		first        int64
		changes      int
	}{
		{store.MustCompileGlob("/a"), store.Glob{}, 201, 2},
		{store.MustCompileGlob("/**"), store.MustCompileGlob("/ctl/**"), 201, 2},
		{store.MustCompileGlob("/**"), store.Glob{}, 301, 5},
	} {
		log := TrimLog(v, c.glob, c.except, v.Log(c.glob, c.except, 1000, c.changes+1, 1000))
		assert.Equal(t, []int64{c.first, 0}, []int64{log.First, log.Next}, c)
		assert.Equal(t, c.changes, len(log.Events), c)
	}
}
