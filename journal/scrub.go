package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"

	"github.com/ha/doozer/internal/sys/fsenv"
)

// This file reads a directory again while it is written, to find damage before the data is needed.
// Unlike Verify it builds no tree, so it needs little memory. It drops each file from the page cache
// first, since a cached copy says nothing about the disk.

// ScrubNewest reads the files that the tree of a revision needs: the newest snapshot up to it, and the
// changes since. The revision must have been durable before the Archive was opened. Errors: ErrLost if
// these files are damaged, and ErrMissing if newer ones have replaced them meanwhile.
func (a *Archive) ScrubNewest(rev int64, p Progress) error {
	if len(a.Snapshots) == 0 {
		return fmt.Errorf("%s: %w", a.Dir, lossError{ErrNoSnapshot})
	}
	snaps := a.snapshotsUpTo(rev)
	if len(snaps) == 0 {
		return fmt.Errorf("%s: revision %d is %w", a.Dir, rev, ErrMissing)
	}

	if n := len(a.Segments); n > 0 { // cache the last segment's end again, since the writer appends there
		defer fsenv.CacheEnd(a.disk.FS(), a.Segments[n-1].Path, maxZeros+page)
	}
	snap := snaps[len(snaps)-1]
	err := snap.scrub(p)
	if err == nil {
		var covered int64
		covered, err = a.scrubChanges(snap.Rev, rev, p)
		if err == nil && covered < rev {
			err = fmt.Errorf("%s: %w", a.Dir, &Gap{After: covered, UpTo: rev})
		}
	}
	if isUnusable(err) {
		return lossError{err}
	}
	return err
}

// lossError is ErrLost with the text of its cause.
type lossError struct{ error }

func (e lossError) Unwrap() []error { return []error{ErrLost, e.error} }

// Scrubbed is the result of a search for damage in a journal's older files: see ScrubHistory.
type Scrubbed struct {
	From int64 // the trees of all revisions from this one on are available
	// Damage has an error for each damaged snapshot, and for each damaged range of changes between two
	// snapshots, the newest first.
	Damage []error
}

// ScrubHistory searches the older files for damage: those before the newest snapshot up to rev, from
// newest to oldest. It ends early at files that were pruned meanwhile. It does not report recorded gaps
// or unfinished writes.
func (a *Archive) ScrubHistory(rev int64, p Progress) (Scrubbed, error) {
	snaps := a.snapshotsUpTo(rev)
	if len(snaps) == 0 {
		return Scrubbed{}, fmt.Errorf("%s: revision %d is %w", a.Dir, rev, ErrMissing)
	}

	found := Scrubbed{From: snaps[len(snaps)-1].Rev}
	unbroken := true
	for i, snap := range slices.Backward(snaps[:len(snaps)-1]) {
		covered, changesErr := a.scrubChanges(snap.Rev, snaps[i+1].Rev, p)
		snapErr := snap.scrub(p)
		if errors.Is(changesErr, ErrMissing) || errors.Is(snapErr, ErrMissing) {
			break
		}
		for _, err := range []error{changesErr, snapErr} {
			if isUnusable(err) {
				found.Damage = append(found.Damage, err)
			} else if err != nil {
				return Scrubbed{}, err
			}
		}
		unbroken = unbroken && covered == snaps[i+1].Rev
		if unbroken && snapErr == nil {
			found.From = snap.Rev
		}
	}
	return found, nil
}

// Reach tells how far back the journal goes: it returns the head of the oldest snapshot since the last
// gap, or nil. It reads only heads, and so cannot notice most damage. To leave out older snapshots with
// known damage, pass Scrubbed.From as the argument, and otherwise 0.
func (a *Archive) Reach(from int64) *Head {
	first := max(0, len(a.Snapshots)-1)
	for first > 0 && a.Snapshots[first-1].Rev >= from && !a.beginsAgainAt(a.Snapshots[first].Rev) {
		first--
	}
	for _, snap := range a.Snapshots[first:] {
		h, err := snap.Head()
		if err == nil {
			return h
		}
	}
	return nil
}

func (a *Archive) snapshotsUpTo(rev int64) []Snapshot {
	n := len(a.Snapshots)
	for n > 0 && a.Snapshots[n-1].Rev > rev {
		n--
	}
	return a.Snapshots[:n]
}

// scrub returns an error if the snapshot is damaged or incomplete. It reads from the disk, and not from
// the page cache. It ends with ErrMissing when the snapshot is pruned meanwhile: a removed file keeps its
// disk space while it is open, and the writer has pruned it to get that space.
func (s *Snapshot) scrub(p Progress) error {
	fsenv.DropCache(s.disk.FS(), s.Path)
	return s.checkWhole(func(bytes int64) error {
		if _, err := s.disk.FS().Stat(s.Path); errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s: revision %d is %w", s.Path, s.Rev, ErrMissing)
		}
		if p == nil {
			return nil
		}
		return p(bytes)
	})
}

// scrubChanges reads the records in (after, upTo] from the disk. It returns the revision up to which
// none is missing, and the first problem that means a loss of durable changes.
func (a *Archive) scrubChanges(after, upTo int64, p Progress) (covered int64, err error) {
	if after == upTo {
		return upTo, nil
	}
	for _, s := range a.Segments {
		if s.UpTo > after && s.After < upTo {
			fsenv.DropCache(a.disk.FS(), s.Path)
		}
	}

	var harm error
	c := &cursor{from: after + 1, to: upTo, progress: p, borrows: true}
	c.yield = func(_ *Record, err error) bool {
		if err != nil && !Harmless(err) {
			harm = err
		}
		return harm == nil && c.at < upTo // stop at upTo: the writer may still be writing later records
	}
	covered, err = a.readRecords(c)
	if covered == upTo {
		return covered, nil
	}
	return covered, cmp.Or(err, harm)
}

// isUnusable reports whether an error is the fault of a file, and not of the process that reads it.
func isUnusable(err error) bool {
	return isContentError(err) || errors.Is(err, syscall.EIO) || errors.Is(err, fs.ErrPermission)
}
