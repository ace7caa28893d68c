package journal_test

import (
	"errors"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/journal"
)

// madeAt is the time of a change in these tests: a second for each revision.
func madeAt(rev int64) time.Time { return time.Date(2026, 10, 1, 12, 0, int(rev), 0, time.UTC) }

// appendLate appends a change that arrives a day after all others were made.
func (w *writer) appendLate(rev int64, path string, made time.Time) {
	w.t.Helper()
	change := &journal.Change{Path: path, Fields: (&origin.Origin{Time: made}).AppendFields(nil)}
	heard := madeAt(0).Add(24 * time.Hour).UnixNano()
	assert.Equal(w.t, nil, w.Append(&journal.Record{Rev: rev, Time: heard, Changes: []*journal.Change{change}}))
}

// A journal that lagged has the times of the changes: in its records, and in the trees and
// snapshots that are made from them. The error of a failed write has no time of its own.
func TestTimesAfterLag(t *testing.T) {
	w := newWriter(t)
	w.begin(10)
	w.appendLate(20, "/a", madeAt(20))
	w.appendLate(30, "/a", madeAt(30))
	w.appendLate(31, ctl.Err, time.Time{})
	assert.Equal(t, nil, w.Commit())
	tree, err := w.read().At(31, nil)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, journal.SaveSnapshot(journal.SnapshotPath(w.dir, 31), tree.Head, noFiles))

	a := w.read()
	for at, want := range map[int64]int64{19: 10, 20: 20, 29: 20, 30: 30, 1e6: 30} {
		rev, err := a.RevAt(madeAt(at), nil)
		assert.Equal(t, nil, err, at)
		assert.Equal(t, want, rev, at)
	}
	head, err := a.Snapshots[1].Head()
	assert.Equal(t, nil, err)
	assert.Equal(t, madeAt(30).UnixNano(), head.ChangeTime())
	assert.Equal(t, madeAt(0).Add(24*time.Hour).UnixNano(), head.Time, "its age counts from the arrival")
	_, end, err := a.Segments[0].End()
	assert.T(t, err == nil && end.Equal(madeAt(30)), end, err)
}

// One of three nodes stamps its pulses with a wrong clock. The answers do not depend on where
// segments begin, and only segments without a change of the time begin after it.
func TestTimesWithWrongClock(t *testing.T) {
	for _, ahead := range []time.Duration{time.Hour, -time.Hour} {
		w := newWriter(t)
		assert.Equal(t, nil, w.Begin("local", "ID", 1))
		head := &journal.Head{Cluster: "local", Id: "ID", Rev: 1, Changed: madeAt(1).UnixNano()}
		assert.Equal(t, nil, journal.SaveSnapshot(journal.SnapshotPath(w.dir, 1), head, noFiles))
		w.Keep()
		for rev := int64(2); rev <= 40; rev++ {
			made := madeAt(rev)
			if rev%3 == 0 {
				made = made.Add(ahead)
			}
			if w.appendLate(rev, ctl.NodeFile("N", ctl.Applied), made); rev%10 == 0 {
				assert.Equal(t, nil, w.Commit())
				w.Rotate()
			}
		}

		a := w.read()
		for at := int64(10); at <= 40; at++ {
			want := at
			if at%3 == 0 {
				want--
			}
			rev, err := a.RevAt(madeAt(at), nil)
			assert.Equal(t, nil, err, ahead, at)
			assert.Equal(t, want, rev, ahead, at)
		}
		_, err := a.RevAt(madeAt(0), nil)
		assert.T(t, errors.Is(err, journal.ErrTooEarly), ahead, err)

		third := a.Segments[2] // begins with revision 21, of the wrong clock
		assert.T(t, !third.BeginsAfter(madeAt(22)), ahead)
		assert.Equal(t, ahead > 0, third.BeginsAfter(madeAt(20)), ahead)
	}
}
