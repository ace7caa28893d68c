package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"
)

// chain tracks the files that the newest tree needs: a snapshot, and the segments after it. Between
// calls of Journal.Begin and Journal.Keep, it has all segments written since Begin.
type chain struct {
	parts    []part
	snapshot int64 // the revision of the newest snapshot that was seen in the directory
	// checked is the directory's modification time at the last check that found all files, or zero if
	// that is unknown.
	checked time.Time
}

// part is one segment of a chain. Its changes end where the next part begins.
type part struct {
	path  string
	after int64
}

// coarse is longer than the resolution of the times that a file system stores.
const coarse = 50 * time.Millisecond

// CheckFiles returns ErrLost if a file that the newest tree needs was removed. Then nothing in the
// directory is durable, and the journal has to continue with Begin. CheckFiles is cheap, so call it
// before each report of what is durable.
func (j *Journal) CheckFiles() error {
	if j.last == 0 || j.provisional {
		return nil // there is no snapshot yet
	}
	changed, statErr := j.disk.FS().ModTime(j.dir)
	if statErr == nil && changed.Equal(j.chain.checked) {
		return nil
	}

	var err error
	const attempts = 3 // a directory listing can miss files that were just created
	for range attempts {
		if err = j.findChain(); !errors.Is(err, ErrLost) {
			break
		}
	}

	j.chain.checked = time.Time{}
	if err == nil && statErr == nil && time.Since(changed) > coarse {
		j.chain.checked = changed
	}
	return err
}

// findChain checks that all needed files exist, and forgets the segments that a newer snapshot
// replaces.
func (j *Journal) findChain() error {
	segs, snaps, err := j.disk.listFiles(j.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %w", ErrLost, err)
	}
	if err != nil {
		return err
	}

	var newest int64
	for _, s := range snaps {
		if s.Rev <= j.last {
			newest = s.Rev
		}
	}

	if newest == 0 || newest < j.chain.snapshot {
		return fmt.Errorf("%w: %s was removed", ErrLost, SnapshotPath(j.dir, j.chain.snapshot))
	}
	j.chain.snapshot = newest
	j.dropPartsUntil(newest)
	for _, p := range j.chain.parts {
		if !slices.ContainsFunc(segs, func(s Segment) bool { return s.Path == p.path }) {
			return fmt.Errorf("%w: %s was removed", ErrLost, p.path)
		}
	}
	return nil
}

// dropPartsUntil removes from the chain the segments whose changes are all in the snapshot of rev. The
// open segment stays.
func (j *Journal) dropPartsUntil(rev int64) {
	parts := j.chain.parts
	j.chain.parts = parts[:0]
	for i, p := range parts {
		end := j.last
		if i+1 < len(parts) {
			end = parts[i+1].after
		}
		if end > rev || j.file != nil && p.path == j.path {
			j.chain.add(p.path, p.after)
		}
	}
}

func (c *chain) add(path string, after int64) { c.parts = append(c.parts, part{path, after}) }

func (c *chain) remove(path string) {
	c.parts = slices.DeleteFunc(c.parts, func(p part) bool { return p.path == path })
}

// Split begins a new segment now, so that the previous one can be removed as soon as a snapshot has its
// changes. It does nothing if the open segment has no record yet, or if Begin must be called first.
func (j *Journal) Split() error {
	if j.last == 0 || j.file != nil && j.headOnly {
		return nil
	}
	j.closeSegment()
	return j.beginSegment(versionOf(j.pending))
}

// ExpectRev raises the durable mark to rev, because other nodes know that this journal once had
// everything up to rev. If the journal ends before rev, it was rolled back to an older state, and
// LoadLatest returns ErrLost until there is a newer snapshot.
func (j *Journal) ExpectRev(rev int64) error {
	if rev <= j.mark.rev {
		return nil
	}
	j.mark.rev = rev
	return j.mark.syncFile(j.dir)
}

// EndsEarly reports whether the journal ends before a revision that it is known to have had, according
// to its file "durable" or to ExpectRev.
func (j *Journal) EndsEarly() bool { return j.last < j.mark.rev }

// reviveFolder creates the journal's directory and its lock file again if they were removed. It returns
// ErrLocked if another process has locked the directory meanwhile.
func (j *Journal) reviveFolder() error {
	held, err := j.lock.Stat()
	if err != nil {
		return err
	}
	if now, err := j.disk.FS().Stat(j.lock.Path()); err == nil && j.disk.FS().SameFile(held, now) {
		return nil
	}

	if err := j.disk.makeDir(j.dir, j.cfg.Mode); err != nil {
		return err
	}
	lock, err := j.disk.lockDir(j.dir)
	if err != nil {
		return err
	}
	_ = j.lock.Unlock() // the old lock file was deleted, so an error is harmless
	j.lock = lock
	return nil
}
