package journal

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// Salvaged is a tree that was put together from the readable parts of damaged files. If it has
// losses, the cluster may never have had that tree: files can be missing, outdated, or back after
// their deletion.
type Salvaged struct {
	*Tree
	// Losses explains to the operator what is missing. It includes each unreadable part as a *Hole, *Gap
	// or *Damage.
	Losses []error
}

// SalvageSnapshot loads the readable files of a snapshot that may be damaged, and lists the losses.
func SalvageSnapshot(path string) (*Salvaged, error) {
	info, err := os.Stat(path)
	if err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file: copy the snapshot to a file, since a salvage reads it twice", path)
	}
	whole, damage := LoadSnapshot(path)
	switch {
	case damage == nil:
		return &Salvaged{Tree: whole}, nil
	case !isContentError(damage):
		return nil, damage
	}
	r, err := Disk{}.readRemains(path, nil)
	if err != nil {
		return nil, err
	}
	s := newSalvager(0)
	s.takeSnapshot(r)
	return s.finish(damage)
}

// Salvage returns the tree of a revision from a journal that may be damaged. It takes the newest
// readable version of each file, from any snapshot or record up to the revision. It fails as At does if
// no file is readable.
func (a *Archive) Salvage(rev int64, p Progress) (*Salvaged, error) {
	whole, damage := a.At(rev, p)
	switch {
	case damage == nil:
		return &Salvaged{Tree: whole}, nil
	case !errors.Is(damage, ErrMissing):
		return nil, damage
	}
	latest, err := a.Latest()
	if err != nil || rev > latest {
		return nil, cmp.Or(err, damage)
	}

	s := newSalvager(a.First())
	s.holes = []error{fmt.Errorf("%s: %w: files that have not changed since revision %d are missing",
		a.Dir, ErrNoSnapshot, a.First())}
	for _, snap := range a.Snapshots {
		if snap.Rev > rev {
			break
		}
		r, err := a.disk.readRemains(snap.Path, p)
		if err == nil && !r.hasAll() {
			err = s.applyRecords(a, snap.Rev, p)
		}
		if err == nil && r.head != nil {
			err = snap.checkName(r.head)
		}
		if err != nil {
			return nil, err
		}
		s.takeSnapshot(r)
		s.Head.Rev = snap.Rev
	}
	err = s.applyRecords(a, rev, p)
	if err != nil {
		return nil, err
	}
	s.fillHeadFrom(a.Segments)
	return s.finish(damage)
}

// SalvageLatest returns the tree of the last readable revision of a journal that may be damaged: see
// Archive.Salvage.
func (d Disk) SalvageLatest(dir string) (*Salvaged, error) {
	a, err := d.Read(dir)
	if err != nil {
		return nil, err
	}
	rev, err := a.Latest()
	if err != nil {
		return nil, err
	}
	return a.Salvage(rev, nil)
}

// LossesAfter returns the evidence that the journal has lost changes after latest, which is the result
// of Latest.
func (a *Archive) LossesAfter(latest int64) (losses []error) {
	isWritten := InUse(a.Dir) // while a writer runs, the last record may be unfinished
	for _, err := range a.Records(latest+1, math.MaxInt64) {
		if err != nil && !isWritten {
			losses = append(losses, err)
		}
	}
	if a.durable > latest {
		losses = append(losses, fmt.Errorf("%s: revision %d was on disk, but can no longer be read", a.Dir, a.durable))
	}
	return losses
}

// salvager moves a tree forward through snapshots and records, past their damage.
type salvager struct {
	partOfTree
	holes []error // a missing snapshot or its unreadable parts, because of which files may be missing
	gaps  []error // lost changes, because of which files may be missing or outdated
}

func newSalvager(rev int64) *salvager {
	return &salvager{partOfTree: partOfTree{Head: &Head{Rev: rev}, Files: make(map[string]store.File)}}
}

// applyRecords applies all readable records up to a revision.
func (s *salvager) applyRecords(a *Archive, rev int64, p Progress) error {
	if s.Head.Rev >= rev {
		return nil
	}
	c := &cursor{from: s.Head.Rev + 1, to: rev, progress: p}
	c.yield = func(r *Record, loss error) bool {
		if loss == nil {
			s.applyRecord(r)
		} else {
			s.gaps = append(s.gaps, loss)
		}
		return true
	}
	_, err := a.readRecords(c)
	if c.at < rev {
		s.gaps = append(s.gaps, &Gap{After: c.at, UpTo: rev})
	}
	s.Head.Rev = rev
	return err
}

// takeSnapshot replaces the tree by the readable part of a snapshot. It keeps the tree's files whose
// paths fall into the snapshot's unreadable ranges.
func (s *salvager) takeSnapshot(r *remains) {
	if len(s.Files) == 0 {
		s.gaps = nil // earlier gaps no longer matter, since there is no file that they could leave outdated
	}
	wasWhole, readable := len(s.Files) > 0 && len(s.holes) == 0, len(r.files)
	for path, f := range s.Files {
		if r.mayLack(path) {
			r.files[path] = f
		}
	}
	s.Files, s.Head, s.holes = r.files, cmp.Or(r.head, s.Head), nil
	if len(r.holes) == 0 || len(s.gaps) == 0 && (wasWhole || r.hasAll()) {
		s.gaps = nil
		return
	}

	for _, hole := range r.holes {
		s.holes = append(s.holes, hole)
	}
	if r.foot != nil {
		s.holes = append(s.holes, fmt.Errorf("%s: the snapshot lacks %d of its %d files, and older data has %d in their place",
			r.holes[0].Path, r.foot.Files-int64(readable), r.foot.Files, len(r.files)-readable))
	}
}

// fillHeadFrom takes the cluster and the time from the newest segment that can tell them, if no
// snapshot could.
func (s *salvager) fillHeadFrom(segments []Segment) {
	for _, seg := range slices.Backward(segments) {
		h, err := seg.Head()
		if err == nil && h.Rev <= s.Head.Rev {
			s.Head.Cluster, s.Head.Id = cmp.Or(s.Head.Cluster, h.Cluster), cmp.Or(s.Head.Id, h.Id)
			s.Head.Time = cmp.Or(s.Head.Time, h.Time)
			return
		}
	}
}

// finish repairs the salvaged tree so that a cluster can start from it, and returns it with the list of
// losses. If no file was salvaged, it returns the given error instead.
func (s *salvager) finish(damage error) (*Salvaged, error) {
	if len(s.Files) == 0 {
		return nil, damage
	}
	s.fillHeadFromFiles()
	losses := slices.Concat(s.holes, s.gaps, s.dropConflicts())
	if len(losses) > 0 {
		s.replaceLostCtl()
	}
	return &Salvaged{Tree: s.tree(), Losses: losses}, nil
}

// fillHeadFromFiles reconstructs missing fields of the snapshot head, such as the cluster's name and the
// revision, from the salvaged files.
func (s *salvager) fillHeadFromFiles() {
	h := s.Head
	h.Cluster = cmp.Or(h.Cluster, string(s.Files[ctl.Name].Value))
	h.Id = cmp.Or(h.Id, string(s.Files[ctl.ID].Value))
	var changed int64
	for _, f := range s.Files {
		h.Rev, changed = max(h.Rev, f.Rev), max(changed, origin.TimeOf(f.Fields))
		c := Change{Path: f.Path, Value: f.Value, Fields: f.Fields, Created: f.Created}
		if c.needsFormats() {
			h.Version = max(h.Version, formatsVersion)
		}
	}
	h.Time = cmp.Or(h.Time, changed)
}

// dropConflicts resolves paths that are both a file and a directory, because a deletion is lost.
// The newer file stays.
func (s *salvager) dropConflicts() (losses []error) {
	deleted := make(map[string]bool)
	for _, f := range s.Files {
		for dir := path.Dir(f.Path); dir != "/"; dir = path.Dir(dir) {
			above, isFile := s.Files[dir]
			if isFile && above.Rev > f.Rev {
				deleted[f.Path] = true
			} else if isFile {
				deleted[dir] = true
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(deleted)) {
		s.deleteFile(name)
		losses = append(losses, fmt.Errorf("%s is left out: a newer file shows that it was deleted", name))
	}
	return losses
}

// replaceLostCtl recreates missing files below /ctl that other files depend on. Without ctl.Format, some
// paths could be invalid. Without its session's file, a lock would never be released.
func (s *salvager) replaceLostCtl() {
	add := func(path, value string) {
		if s.Files[path].Path == "" {
			s.setFile(store.File{Path: path, Value: []byte(value), Rev: s.Head.Rev})
		}
	}
	if s.Head.Version >= formatsVersion {
		add(ctl.Format, ctl.FormatText(store.Format, store.Format))
	}
	for path, f := range s.Files {
		if !strings.HasPrefix(path, ctl.Links+"/") {
			continue
		}
		session := ctl.Sessions + "/" + string(f.Value)
		// Links that hold a TTL, and not a session's name, fail this check.
		if store.IsSession(session) && store.CheckPath(session) == nil {
			add(session, "")
		}
	}
}
