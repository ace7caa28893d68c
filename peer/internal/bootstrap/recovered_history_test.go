package bootstrap

import (
	"errors"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// continueWithHistory returns the first tree of a cluster that continues st. It checks that the
// files which are kept are the same as without a history.
func continueWithHistory(t *testing.T, st *store.Store, first int64) *store.Store {
	t.Helper()
	members := foundersOf("A")
	me := identityOf(members[0])
	next := continueTree(treeIn(st), first, members, registry.NewFiles(me), new(recovery.RecoveredCluster))
	o, err := next.build(store.Config{}, me, time.Now())
	assert.Equal(t, nil, err)

	v, err := o.Store.At(first)
	assert.Equal(t, nil, err)
	for want := range next.kept {
		got, _ := v.File(want.Path)
		assert.Equal(t, want, got)
	}
	for f := range treeOf(v).files {
		assert.T(t, !isRenewed(f.Path), f.Path)
	}
	return o.Store
}

// valuesOf returns the values of a file in the history.
func valuesOf(st *store.Store, path string) (values []string) {
	for _, e := range st.Events(0, store.MaxRev, nil) {
		if e.Path == path {
			values = append(values, string(e.Value))
		}
	}
	return values
}

// Of three recovered clusters in a row, the second one gets no founding record.
func TestFounderKeepsTheHistory(t *testing.T) {
	st := foundAt(t, 1000, foundersOf("A")).Store
	set(t, st, ctl.Format, "1", "/user", "a")
	revOfA := st.View().Rev()
	set(t, st, "/user", "b")

	st = continueWithHistory(t, st, 10_000)
	mark(t, st)
	set(t, st, "/user", "c")
	st = continueWithHistory(t, st, 20_000)
	set(t, st, ctl.Lease, "9s")
	st = continueWithHistory(t, st, 30_000)

	assert.Equal(t, []string{"a", "b", "c"}, valuesOf(st, "/user"))
	v, err := st.At(revOfA)
	assert.T(t, err == nil && valueOf(v, "/user") == "a", err)
	lost := lineage.LostIn(st.View())
	for _, e := range st.Events(0, store.MaxRev, nil) {
		assert.T(t, !lost.Has(e.Seqn), e)
	}
	for rev := revOfA; rev <= st.View().Applied(); rev++ {
		_, err := st.At(rev)
		assert.Equal(t, lost.Has(rev), errors.Is(err, store.ErrTooLate), rev)
	}
}

// A cluster without its founding record takes no writes from clients. If its tree has one, no
// history leads to the files of the next cluster.
func TestNoHistoryLeadsToAFileOfAnInterruptedRecovery(t *testing.T) {
	st := foundAt(t, 1000, foundersOf("A")).Store
	set(t, st, "/user", "a")
	st = continueWithHistory(t, st, 10_000)
	set(t, st, "/user", "b")
	st = continueWithHistory(t, st, 20_000)
	value, rev := st.View().Get("/user")
	assert.Equal(t, []any{"b", int64(20_000), int64(20_000)}, []any{string(value), rev, st.FirstKept()})
}
