package journal

import (
	"errors"
	"fmt"
	"iter"
	"math"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/store"
)

// Finding is a problem that Verify found: a *Damage, a *Gap, a snapshot that is damaged or does not
// match the changes since the previous one, or a lost end.
type Finding struct {
	Err      error
	Harmless bool // no durable data was lost, or the loss is recorded in the journal
}

// Verify reads all files and yields the problems. It compares each snapshot with the previous one
// plus the changes in between, and checks that the last durable revision is there. An error that
// the content did not cause is the last value. In total, p gets the size of all files.
func (a *Archive) Verify(p Progress) iter.Seq2[Finding, error] {
	return func(yield func(Finding, error) bool) {
		// The page cache can hide damage on the disk.
		for _, s := range a.Snapshots {
			fsenv.DropCache(a.disk.FS(), s.Path)
		}
		for _, s := range a.Segments {
			fsenv.DropCache(a.disk.FS(), s.Path)
		}
		v := &verifier{Archive: a, yield: yield, progress: p, snaps: a.Snapshots}
		_ = v.checkChanges() && v.checkSnapshotsTo(math.MaxInt64) && v.checkEnd()
	}
}

// Harmless reports whether an error from Records means no new loss of durable data: a recorded gap,
// or an unfinished write.
func Harmless(err error) bool {
	switch e := err.(type) {
	case *Gap:
		return e.Stated
	case *Damage:
		return e.Cut
	}
	return false
}

// verifier applies all changes to a tree.
type verifier struct {
	*Archive
	yield    func(Finding, error) bool
	progress Progress
	snaps    []Snapshot  // the snapshots that have not been read yet
	tree     *partOfTree // the tree after the latest record, or nil if unknown
	covered  int64       // no change between tree and this revision is missing
	trees    int         // the number of complete snapshots
	ended    bool
}

// report yields a problem. It returns false if the caller must stop.
func (v *verifier) report(err error, harmless bool) bool {
	if v.ended {
		return false
	}
	if isContentError(err) || errors.Is(err, errDiffers) || errors.Is(err, ErrLost) || errors.Is(err, ErrNoSnapshot) {
		v.ended = !v.yield(Finding{err, harmless}, nil)
	} else {
		v.ended = true
		v.yield(Finding{}, err)
	}
	return !v.ended
}

// checkChanges reads all segments, including parts that are not used.
func (v *verifier) checkChanges() bool {
	if len(v.Segments) == 0 {
		return true
	}
	first := v.First()
	if len(v.snaps) > 0 {
		first = min(first, v.snaps[0].Rev) // changes are expected from the oldest snapshot on
	}
	if !v.skipTo(first) {
		return false
	}

	c := &cursor{from: first + 1, to: math.MaxInt64, progress: v.progress, yield: v.takeRecord}
	c.onHarmless = func(d *Damage) bool { return v.report(d, true) }
	if _, err := v.readRecords(c); err != nil {
		v.report(err, false)
	}
	return !v.ended
}

func (v *verifier) takeRecord(r *Record, err error) bool {
	gap, gapped := err.(*Gap)
	switch {
	case gapped:
		v.covered = gap.After
		// a gap before the first snapshot affects no available tree
		before := len(v.Snapshots) > 0 && gap.UpTo <= v.Snapshots[0].Rev
		return v.report(err, gap.Stated || before) && v.checkSnapshotsTo(gap.After) && v.skipTo(gap.UpTo)
	case err != nil:
		return v.report(err, Harmless(err))
	}

	v.covered = r.Rev - 1
	ok := v.checkSnapshotsTo(v.covered)
	v.covered = r.Rev
	if v.tree != nil {
		v.tree.applyRecord(r)
	}
	return ok
}

// skipTo moves the verifier past missing changes to the given revision, and checks the snapshots before
// that revision. It returns false if the verification must stop.
func (v *verifier) skipTo(to int64) bool {
	ok := v.checkSnapshotsTo(to - 1)
	v.tree, v.covered = nil, to
	return ok
}

// checkSnapshotsTo reads and compares the snapshots up to a revision.
func (v *verifier) checkSnapshotsTo(rev int64) bool {
	for len(v.snaps) > 0 && v.snaps[0].Rev <= rev {
		t, err := v.snaps[0].loadTree(partOfTree{}, v.progress)
		if err == nil && v.tree != nil && v.snaps[0].Rev <= v.covered {
			err = compareTrees(v.tree.tree(), t.tree(), v.snaps[0].Path)
		}
		if err == nil {
			v.tree = t
			v.trees++
		} else if !v.report(err, false) {
			return false
		}
		v.snaps = v.snaps[1:]
	}
	return true
}

// checkEnd reports a problem if no snapshot is complete, or if the journal ends before a revision that
// was durable.
func (v *verifier) checkEnd() bool {
	end := v.covered
	if len(v.Segments) == 0 && v.tree != nil {
		end = v.tree.Head.Rev
	}
	if v.trees == 0 && !v.report(fmt.Errorf("%s: %w that is whole: no tree can be had", v.Dir, ErrNoSnapshot), false) {
		return false
	}
	if v.unread != nil {
		return v.report(v.unread, false)
	}
	durable := max(v.durable, v.durableInHeads(end))
	return end >= durable ||
		v.report(fmt.Errorf("%s: revision %d was durable, and %d is the last: %w",
			v.Dir, durable, end, ErrLost), false)
}

var errDiffers = errors.New("differs from what the changes make of the one before it")

// compareTrees returns an error if a snapshot differs from the tree that the changes give. A
// snapshot from the cluster has the renewals of sessions, which the changes can lack.
func compareTrees(made, saved *Tree, path string) error {
	format, _ := ctl.FormatNumbers(string(saved.Files[ctl.Format].Value))
	for d := range Differences(made, saved) {
		if format >= store.RenewalsFormat && store.IsSession(d.Path) && d.Before.Rev > 0 && d.After.Rev > 0 {
			continue
		}
		return fmt.Errorf("%s: the snapshot %w: %s", path, errDiffers, d.Path)
	}
	return nil
}
