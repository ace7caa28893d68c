package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// SnapshotPath returns the path of the snapshot of a revision in a directory.
func SnapshotPath(dir string, rev int64) string {
	return filepath.Join(dir, fmt.Sprintf(snapshotName, rev))
}

// findState finds the revision after which the journal continues: the last one up to which no change is
// missing since a complete snapshot. It removes temporary files and completes an interrupted Replace or
// SetAside, but does not cut off or repair damage. Records after a gap stay, and are read too.
//
// If a read error hides that revision, Begin must be called. Otherwise the next records could contradict
// hidden ones, and the durable mark could go back.
func (j *Journal) findState() error {
	err := cmp.Or(j.disk.removeTemps(j.dir), j.finishReplace())
	if err != nil {
		return err
	}
	a, err := j.disk.Read(j.dir)
	if errors.Is(err, ErrNotJournal) {
		return nil
	}
	if err != nil {
		return err
	}

	last, err := a.newest()
	if err != nil {
		return err
	}
	if err := j.syncAll(a, last.rev > a.durable); err != nil {
		return err
	}

	j.highest = max(last.rev, a.highestHead())
	j.mark.rev = max(a.durable, last.durable, a.durableInHeads(last.durable))
	base, err := j.findBase(a)
	if err != nil || base == nil {
		return err
	}

	if err := cmp.Or(a.CheckEnd(), j.findEnd(a, base)); errors.Is(err, errHiddenEnd) {
		j.cfg.Log.Error("cannot read the end of the journal; it continues with a snapshot", "err", err)
		j.last, j.lastTime, j.chain = 0, 0, chain{}
		return nil
	} else if err != nil {
		return err
	}
	if j.EndsEarly() {
		j.cfg.Log.Error("the journal lacks what was durable; the cluster may still have it",
			"durable", j.mark.rev, "found", j.last)
	}
	return nil
}

// syncAll makes all readable data durable. A process that was killed may have left it only in the
// kernel's memory. Pass killed = true if some changes are not known to be durable. Their segments are
// then rewritten before the sync: see writeAgain.
func (j *Journal) syncAll(a *Archive, killed bool) (err error) {
	for i := range a.Segments {
		s := &a.Segments[i]
		j.next = max(j.next, s.Seq+1)
		if killed && s.UpTo > a.durable {
			if err := j.disk.writeAgain(s.Path); err != nil {
				j.cfg.Log.Warn("cannot write the end of the journal again; it is only synced",
					"path", s.Path, "err", err)
			}
		}
		err = errors.Join(err, j.disk.syncFile(s.Path))
	}
	return errors.Join(err, j.disk.syncDir(j.dir))
}

// writeAgain writes the content of a file over itself. After a failed fsync, Linux marks pages as clean
// although they are only in memory, so the next fsync would succeed without writing them.
func (d Disk) writeAgain(path string) error {
	f, err := d.FS().OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	info, err := f.Stat() // the loop needs the size, since failing reads never return EOF
	if err != nil {
		return err
	}

	const page = 4096
	buf := make([]byte, 256*page)
	for at := int64(0); at < info.Size(); {
		n, readErr := f.ReadAt(buf, at)
		if _, err := f.WriteAt(buf[:n], at); err != nil {
			return err
		}
		switch at += int64(n); {
		case errors.Is(readErr, io.EOF):
			return nil
		case readErr != nil:
			at = (at/page + 1) * page // the disk cannot read this page
		}
	}
	return nil
}

// highestHead returns the highest revision on which the name and the head of a segment or snapshot
// agree.
func (a *Archive) highestHead() (rev int64) {
	for _, s := range a.Segments {
		if h, err := s.Head(); err == nil && h.Rev == s.After {
			rev = max(rev, h.Rev)
		}
	}
	for _, s := range a.Snapshots {
		if h, err := s.Head(); err == nil && h.Rev == s.Rev {
			rev = max(rev, h.Rev)
		}
	}
	return rev
}

// findBase finds the newest complete snapshot, and sets the cluster of the journal. If there is
// none it returns nil, and Begin must be called.
func (j *Journal) findBase(a *Archive) (*Snapshot, error) {
	for i := range slices.Backward(a.Snapshots) {
		snap := &a.Snapshots[i]
		err := j.cfg.checkSnapshot(snap)
		if err == nil {
			h, err := snap.Head()
			if err != nil {
				return nil, err
			}
			j.head = Head{Version: formatVersion, Cluster: h.Cluster, Id: h.Id}
			return snap, nil
		}
		if !isContentError(err) {
			return nil, err
		}
		j.cfg.Log.Warn("a snapshot cannot be read", "err", err)
	}
	return nil, nil
}

// findEnd sets j.last to the last revision that follows the snapshot base without a gap. Error:
// errHiddenEnd if a read error hides the end of the records.
func (j *Journal) findEnd(a *Archive, base *Snapshot) (err error) {
	var hidden error
	c := &cursor{from: base.Rev + 1, to: math.MaxInt64, borrows: true}
	c.yield = func(r *Record, err error) bool {
		if err != nil {
			j.cfg.Log.Warn("a part of the journal cannot be read", "err", err)
			hidden = cmp.Or(hidden, hidesEnd(err))
		} else if !c.broken {
			j.lastTime, j.head.Id, j.head.Changed = r.Time, cmp.Or(r.Id, j.head.Id), r.changedAfter(j.head.Changed)
		}
		return true
	}
	if j.last, err = a.readRecords(c); isContentError(err) {
		c.yield(nil, err)
	} else if err != nil {
		return err
	}

	if hidden != nil {
		return hidden
	}

	j.chain.snapshot = base.Rev
	for _, s := range a.Segments {
		if s.UpTo > base.Rev && s.After <= j.last {
			j.chain.add(s.Path, s.After)
		}
	}

	if j.last > base.Rev {
		return nil
	}

	// No usable record follows the snapshot. Check whether the segments reach the snapshot's revision. If
	// they do not, the next segment has to record a gap.
	c = &cursor{from: base.Rev, to: base.Rev, borrows: true, yield: func(*Record, error) bool { return true }}
	covered, err := a.readRecords(c)
	j.head.Gap = len(a.Segments) == 0 || covered < base.Rev
	if isContentError(err) {
		return nil
	}
	return err
}

// isContentError reports whether an error says that files are damaged, incomplete or not from a journal,
// or that changes are missing. That includes a *Damage for blocks that the disk cannot read.
func isContentError(err error) bool {
	return isDamage(err) || errors.Is(err, ErrNotJournal) || errors.Is(err, ErrNotWhole) || errors.As(err, new(*Gap))
}

// removeTemps removes the temporary files of unfinished segments and snapshots.
func (d Disk) removeTemps(dir string) error {
	entries, err := d.FS().ReadDir(dir)
	for _, e := range entries {
		name := strings.TrimSuffix(e.Name(), tempSuffix)
		_, segment := parseSegment(name)
		if name != e.Name() && (segment || isTemp(name)) {
			err = errors.Join(err, d.FS().Remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// isTemp recognizes the temporary names of SaveSnapshot without their suffix.
func isTemp(name string) bool {
	name, hidden := strings.CutPrefix(name, ".")
	i := strings.LastIndexByte(name, '-')
	if !hidden || i < 0 {
		return false
	}
	name, _, _ = strings.Cut(name[:i], replacesInfix)
	_, ok := parseSnapshot(name)
	return ok || strings.HasPrefix(name, discardedPrefix)
}
