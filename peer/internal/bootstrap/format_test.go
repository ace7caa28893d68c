package bootstrap

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// A recovery raises a low format, and lowers none. The history of the old tree goes on.
func TestRecoveryWritesFormat(t *testing.T) {
	for _, c := range []struct {
		files []string
		want  string
	}{
		{nil, "4"},
		{[]string{ctl.Format, "no number"}, "4"},
		{[]string{ctl.Format + "/of/a/client", "1"}, "4"},
		{[]string{ctl.Format, "2"}, "4"},
		{[]string{ctl.Format, "3 next 4"}, "4"},
		{[]string{ctl.Format, "4 next 5"}, "4 next 5"},
	} {
		members := foundersOf("A")
		old := foundWithoutFormat(t, 1000, members)
		set(t, old, append(c.files, "/x", "1")...)
		_, written := old.View().Get("/x")
		set(t, old, "/x", "2")

		next := continueTree(treeIn(old), 5000, members, nil, new(recovery.RecoveredCluster))
		o, err := next.build(store.Config{}, identityOf(members[0]), time.Now())
		assert.Equal(t, nil, err, c)
		assert.Equal(t, c.want, valueOf(o.Store.View(), ctl.Format), c)
		assert.Equal(t, nil, checkFormat(o.Store.View()), c)
		then, err := o.Store.At(written)
		assert.Equal(t, nil, err, c)
		assert.Equal(t, "1", valueOf(then, "/x"), c)
	}
}

// foundWithoutFormat is foundAt for a stored tree of format 0.
func foundWithoutFormat(t *testing.T, first int64, members []founder) *store.Store {
	t.Helper()
	st := foundAt(t, first, members).Store
	m, err := store.EncodeDel(ctl.Format, store.Clobber)
	assert.Equal(t, nil, err)
	at := st.View().Applied() + 1
	assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: at, Mutation: m}}, at, nil))
	return st
}
