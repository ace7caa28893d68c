package followers

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// wakeAgain is how often a look wakes the streams that have not asked yet. A stream cannot ask while the store is
// still matching a change against its glob, and nothing else wakes it if the change does not match.
const wakeAgain = 20 * time.Millisecond

// matchTime limits the time in which a look compares paths with globs. A client chooses both, and their numbers.
const matchTime = 5 * time.Second

// The errors of a list that lacks some rows.
var (
	ErrForgotten = errors.New("so many mirrors have left the node that it no longer knows all of them")
	ErrTooSlow   = errors.New("it takes too long to compare so many paths with the node's watches")
)

// look is one call of Registry.Look.
type look struct {
	rev        int64
	unanswered atomic.Int64  // the mirrors that are behind, plus 1 until all have joined
	answered   chan struct{} // closed when unanswered is 0
}

func (l *look) noteAnswer() {
	if l.unanswered.Add(-1) == 0 {
		close(l.answered)
	}
}

// Look returns the node's rows for a query, whose revision must be positive. It waits until no mirror is behind, for
// at most q.AskMs, or until ctx ends. With an error, the rows are valid, but some are missing.
func (r *Registry) Look(ctx context.Context, st *store.Store, q *proto.WatchersQuery) ([]*proto.Watcher, error) {
	leftAfter := time.Now().Add(-milliseconds(q.GoneMs))
	l := &look{rev: q.Rev, answered: make(chan struct{})}
	asking, stopAsking := context.WithTimeout(ctx, milliseconds(q.AskMs))
	defer stopAsking()
	ctx, cancel := context.WithTimeoutCause(ctx, milliseconds(q.AskMs)+matchTime, ErrTooSlow)
	defer cancel()
	_ = st.Await(asking, q.Rev) // If the node lags for longer, its mirrors are behind.

	targets := NewTargets(st.View(), q.Paths)
	follows := func(f *Follower) bool { return ctx.Err() == nil && targets.AreFollowedBy(f.Glob, f.OneFile) }
	isOther := func(e *Entry) bool { return !follows(&e.follower) }
	entries, _, _ := r.snapshot(time.Now())
	if entries = slices.DeleteFunc(entries, isOther); q.AskMs > 0 && len(entries) > 0 {
		l.askMirrors(asking, entries)
		for _, e := range entries {
			if e.mirror != nil {
				e.mirror.leave(l)
			}
		}
	}

	// Take the entries again. A mirror may have opened another watch meanwhile, or left.
	if q.GoneMs == 0 {
		leftAfter = time.Now()
	}
	entries, left, isComplete := r.snapshot(leftAfter)
	now := time.Now()
	var rows []*proto.Watcher
	for _, e := range slices.DeleteFunc(entries, isOther) {
		row := e.follower.row()
		if e.mirror != nil {
			e.mirror.describe(row, q.Rev, now)
		}
		rows = append(rows, row)
	}
	rows = append(rows, r.endedPlainRows(leftAfter, q.Rev, follows, rows)...)
	for _, d := range left {
		if follows(&d.follower) {
			rows = append(rows, d.row(now))
		}
	}
	if !isComplete {
		return rows, ErrForgotten
	}
	return rows, context.Cause(ctx)
}

// askMirrors makes the streams ask their mirrors, and waits until no mirror is behind, or ctx ends.
func (l *look) askMirrors(ctx context.Context, entries []*Entry) {
	l.unanswered.Store(1)
	var behind []*mirror
	for _, e := range entries {
		if e.mirror != nil && e.mirror.join(l) {
			behind = append(behind, e.mirror)
		}
	}
	l.noteAnswer()

	again := time.NewTicker(wakeAgain)
	defer again.Stop()
	for {
		behind = slices.DeleteFunc(behind, func(m *mirror) bool { return !m.wake() })
		select {
		case <-again.C:
		case <-l.answered:
			return
		case <-ctx.Done():
			return
		}
	}
}

// row returns the row of a mirror that has left.
func (d *departure) row(now time.Time) *proto.Watcher {
	w := d.follower.row()
	w.State, w.Rev, w.Message = proto.Watcher_GONE, d.rev, d.rejection
	w.AgeMs, w.SinceMs = now.Sub(d.began).Milliseconds(), now.Sub(d.ended).Milliseconds()
	return w
}

// Targets are the paths of a query. A path that is no file also stands for all paths below it.
type Targets struct {
	files, others []string
	known         map[watchKey]bool // the results of AreFollowedBy
}

// watchKey is equal for the watches of the same files.
type watchKey struct {
	glob    string
	oneFile bool
}

// NewTargets returns the targets for some paths in the tree v.
func NewTargets(v store.View, paths []string) *Targets {
	t := &Targets{known: map[watchKey]bool{}}
	for _, path := range paths {
		if isFile(v, path) {
			t.files = append(t.files, path)
		} else {
			t.others = append(t.others, path)
		}
	}
	return t
}

func isFile(v store.View, path string) bool {
	_, rev := v.Get(path)
	return rev != store.Missing && rev != store.Dir
}

// AreFollowedBy reports whether a watch can receive a change of one of the targets. oneFile is as in Follower.
func (t *Targets) AreFollowedBy(g store.Glob, oneFile bool) bool {
	key := watchKey{g.String(), oneFile}
	follows, isKnown := t.known[key]
	if !isKnown {
		if !oneFile {
			g = g.AndBelow()
		}
		follows = slices.ContainsFunc(t.files, g.Match) || slices.ContainsFunc(t.others, func(path string) bool {
			some, _ := g.Below(path)
			return some || g.Match(path)
		})
		t.known[key] = follows
	}
	return follows
}
