// Package pasttest provides a fake node for tests, with a short history and a simulated journal.
package pasttest

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/store"
)

// Node is a store with a short history. The field All is a second store with the same files and the
// whole history, which simulates the journal.
type Node struct {
	*store.Store
	All *store.Store

	First int64        // the journal begins with this revision
	Lacks int64        // the journal does not have the changes of this revision
	Asked atomic.Int32 // how often the journal was asked
	t     *testing.T
}

// NewNode returns a node that keeps the given number of changes. Revision 1 enables timestamps.
func NewNode(t *testing.T, history int) *Node {
	t.Helper()
	n := &Node{t: t, First: 1}
	var err error
	n.Store, err = store.New(store.Config{History: history})
	assert.Equal(t, nil, err)
	n.All, err = store.New(store.Config{})
	assert.Equal(t, nil, err)
	n.Set(time.Time{}, ctl.Format, "1")
	return n
}

// Commit applies a transaction with the timestamp at, and returns its revision.
func (n *Node) Commit(at time.Time, steps ...store.Step) (rev int64) {
	n.t.Helper()
	(&origin.Origin{Time: at}).AddTo(steps)
	m := store.EncodeNop()
	if len(steps) > 0 {
		var err error
		m, err = store.EncodeTxn(steps)
		assert.Equal(n.t, nil, err)
	}
	return n.CommitMutation(m)
}

// CommitMutation applies a mutation as it is.
func (n *Node) CommitMutation(m []byte) (rev int64) {
	rev = n.View().Applied() + 1
	n.Apply([]store.Entry{{Seqn: rev, Mutation: m}}, rev, nil)
	n.All.Apply([]store.Entry{{Seqn: rev, Mutation: m}}, rev, nil)
	return rev
}

// Set writes a file with the timestamp at, and returns its revision.
func (n *Node) Set(at time.Time, path, value string) (rev int64) {
	n.t.Helper()
	return n.Commit(at, store.Step{Kind: store.Set, Path: path, Value: []byte(value), Rev: store.Clobber})
}

// timeOf returns the time of the change at a revision.
func (n *Node) timeOf(rev int64) (at time.Time) {
	for _, ev := range n.All.View().Log(store.MustCompileGlob("/**"), store.Glob{}, rev+1, 1, 1).Events {
		at = origin.Of(ev.Fields).Time
	}
	return at
}

// RevAt implements past.Journal.
func (n *Node) RevAt(ctx context.Context, at time.Time, kept int64) (rev int64, err error) {
	n.Asked.Add(1)
	for next := n.First; next <= n.All.View().Applied() && !n.timeOf(next).After(at); next++ {
		rev = next
	}
	if rev == 0 {
		return 0, &past.JournalError{Begins: n.timeOf(n.First)}
	}
	return rev, ctx.Err()
}

// LastChange implements past.Journal.
func (n *Node) LastChange(ctx context.Context, area past.Area, after, upTo int64) (int64, error) {
	n.Asked.Add(1)
	for _, ev := range slices.Backward(n.All.Events(max(after, n.First)+1, upTo, nil)) {
		if ev.Seqn != n.Lacks && area.Contains(past.AreaOf(ev.Path)) {
			return ev.Seqn, nil
		}
	}
	return 0, ctx.Err()
}

// Files implements past.Journal.
func (n *Node) Files(ctx context.Context, w past.Wanted, yield func(store.File) bool) (string, error) {
	n.Asked.Add(1)
	v, err := n.All.At(w.Rev)
	if w.Rev < n.First {
		err = &past.JournalError{Begins: n.timeOf(n.First)}
	}
	s, last, wrong := w.Selection()
	if err := cmp.Or(err, wrong, ctx.Err()); err != nil {
		return "", err
	}

	files, bytes := make(map[string]store.File), int64(0)
	v.FilesWithFields(func(f *store.File) bool {
		if s.Match(f.Path) {
			files[f.Path], bytes = *f, bytes+s.Weigh(f)
		}
		return true
	})
	if bytes > s.Most {
		s.Narrow(files)
	}
	for path, f := range files {
		if s.Match(path) && !yield(f) {
			break
		}
	}
	return *last, nil
}

// Log implements past.Journal. Each part has one revision.
func (n *Node) Log(ctx context.Context, q past.LogQuery) (*past.LogPart, error) {
	n.Asked.Add(1)
	selects, err := q.Selector()
	if err != nil {
		return nil, err
	}
	if q.To <= n.First {
		return &past.LogPart{After: n.First}, ctx.Err()
	}
	part := &past.LogPart{After: q.To - 1, Begins: n.timeOf(q.To), More: q.To-1 > n.First}
	if q.To == n.Lacks {
		part.Gaps = []past.LogGap{{After: q.To - 1, UpTo: q.To}}
		return part, nil
	}
	for _, ev := range slices.Backward(n.All.Events(q.To, q.To, nil)) {
		e, ok := selects(ev, time.Time{})
		if ok {
			part.Changes = append(part.Changes, e)
		}
	}
	part.SetReason(q.To, origin.ReasonAt(n.All.View(), q.To))
	return part, ctx.Err()
}

// Progress implements past.Journal.
func (n *Node) Progress() int64 { return 0 }
