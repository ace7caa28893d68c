package origin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// newTree returns a store with a format, and some files of revision 1.
func newTree(t *testing.T, format string) *store.Store {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	steps := []store.Step{{Kind: store.Set, Path: ctl.Format, Value: []byte(format)}}
	for _, path := range []string{"/a", "/d/a", "/d/b/c", "/d/e"} {
		steps = append(steps, store.Step{Kind: store.Set, Path: path})
	}
	apply(st, encode(t, steps...))
	return st
}

func encode(t *testing.T, steps ...store.Step) []byte {
	m, err := store.EncodeTxn(steps)
	assert.Equal(t, nil, err)
	return m
}

func apply(st *store.Store, mutation []byte) (rev int64) {
	rev = st.View().Applied() + 1
	st.Apply([]store.Entry{{Seqn: rev, Mutation: mutation}}, rev, nil)
	return rev
}

func step(kind store.StepKind, path string) store.Step {
	return store.Step{Kind: kind, Path: path, Rev: store.Clobber}
}

// A reason changes nothing about the effect of a write, and exactly one change has it.
func TestAddReason(t *testing.T) {
	full := store.Step{Kind: store.Set, Path: "/full", Fields: AppendNote(nil, make([]byte, 900))}
	most := append(slices.Repeat([]store.Step{step(store.Check, "/a")}, store.MaxSteps-1), step(store.DelRange, "/d"))
	reason := strings.Repeat("r", MaxReason)
	for i, c := range []struct {
		steps   []store.Step
		carrier string
		kept    bool
	}{
		{[]store.Step{step(store.Del, "/a"), step(store.Set, "/x"), step(store.Set, "/y")}, "/x", true},
		{[]store.Step{step(store.Set, ctl.Links+"/x"), step(store.Set, "/x")}, "/x", true},
		{[]store.Step{step(store.Del, "/none"), step(store.Del, "/a")}, "/a", true},
		{[]store.Step{step(store.DelRange, "/d"), step(store.Del, "/d/e")}, "/d/a", true},
		{[]store.Step{step(store.DelRange, "/none"), {Kind: store.DelRange, Path: "/d", From: "b", Rev: 1}}, "/d/b/c", true},
		{[]store.Step{{Kind: store.DelRange, Path: "/", From: "b", Rev: 1}}, "/d/a", true},
		{[]store.Step{full, step(store.Del, "/a")}, "/a", true},
		{[]store.Step{step(store.Del, "/none")}, "", true},
		{[]store.Step{full}, "", false},
		{most, "", false},
	} {
		plain, with := newTree(t, "1"), newTree(t, "1")
		mutation := encode(t, c.steps...)
		apply(plain, mutation)
		mutation, _ = AddReason(with.View(), mutation, reason)
		rev := apply(with, mutation)

		carriers, got := "", with.Events(rev, rev, nil)
		for k, ev := range got {
			if Reason(ev.Fields) == reason {
				carriers, got[k].Fields = carriers+ev.Path, nil
			}
		}
		assert.Equal(t, fmt.Sprint(plain.Events(rev, rev, nil)), fmt.Sprint(got), i)
		assert.Equal(t, []any{c.carrier, c.kept}, []any{carriers, KeptReason(with.View(), rev)}, i)
		assert.Equal(t, c.carrier != "", ReasonAt(with.View(), rev) == reason, i)
	}
}

func TestReasonIsNotKeptIfItsCarrierIsGone(t *testing.T) {
	st := newTree(t, "1")
	mutation, _ := AddReason(st.View(), encode(t, step(store.DelRange, "/d")), "why")
	apply(st, encode(t, step(store.Del, "/d/a")))
	rev := apply(st, mutation)
	assert.T(t, !KeptReason(st.View(), rev))
}

func TestRenumber(t *testing.T) {
	steps := []store.Step{step(store.Check, "/a"), step(store.DelRange, "/d"), step(store.Check, "/a")}
	_, extra := AddReason(newTree(t, "1").View(), encode(t, steps...), "why")
	for failed, want := range []int{0, 1, 1, 2} {
		err := extra.Renumber(&store.StepError{Step: failed, Err: store.ErrRevMismatch})
		at, _ := errors.AsType[*store.StepError](err)
		assert.Equal(t, &store.StepError{Step: want, Err: store.ErrRevMismatch}, at)
	}
}
