package journal

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/ha/doozer/store"
)

// Hole is a range of paths that a damaged snapshot lacks, in the order of a walk.
type Hole struct {
	Path          string // the path of the snapshot file
	After, Before string // the readable paths around the hole; "" if that side is open
}

// Error names the snapshot and the paths.
func (h *Hole) Error() string {
	which := "files at unknown paths"
	switch {
	case h.After != "" && h.Before != "":
		which = fmt.Sprintf("the files between %s and %s", h.After, h.Before)
	case h.After != "":
		which = "any files after " + h.After
	case h.Before != "":
		which = "any files before " + h.Before
	}
	return fmt.Sprintf("%s: %s cannot be read", h.Path, which)
}

func (h *Hole) contains(path string) bool {
	return ComparePaths(h.After, path) < 0 && (h.Before == "" || ComparePaths(path, h.Before) < 0)
}

// remains is the readable part of a snapshot.
type remains struct {
	head  *Head // nil if it is unreadable
	foot  *Foot // nil if it is unreadable
	files map[string]store.File
	holes []*Hole // the unreadable ranges, sorted; empty if no file is missing
}

// readRemains reads all intact frames of a snapshot.
func (d Disk) readRemains(path string, p Progress) (*remains, error) {
	f, err := d.openFile(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	s, err := NewSnapshotReader(p.Reader(&blockSkipper{src: f}), path)
	if isContentError(err) {
		_, err = f.Seek(0, io.SeekStart)
		s = &SnapshotReader{sc: scanFile(f, path, 0, p)}
	}
	if err != nil {
		return nil, err
	}
	return s.readRemains()
}

func (s *SnapshotReader) readRemains() (*remains, error) {
	r := &remains{head: s.Head, files: make(map[string]store.File)}
	last, sorted, inHole := "", true, false
	for ended := false; !ended; {
		f, foot, err := s.nextFile()
		switch {
		case foot != nil:
			r.foot, ended = foot, true
		case errors.Is(err, io.EOF):
			inHole, ended = true, true
		case isDamage(err):
			inHole = true
			continue
		case err != nil:
			return nil, err
		default:
			r.files[f.Path] = f
			sorted = sorted && ComparePaths(last, f.Path) < 0
		}
		if inHole {
			r.holes = append(r.holes, &Hole{Path: s.sc.path, After: last, Before: f.Path})
		}
		last, inHole = f.Path, false
	}

	switch {
	case r.hasAll():
		r.holes = nil
	case !sorted || len(r.holes) == 0:
		r.holes = []*Hole{{Path: s.sc.path}}
	}
	return r, nil
}

// hasAll reports whether there are as many files as the snapshot had.
func (r *remains) hasAll() bool { return r.foot != nil && r.foot.Files == int64(len(r.files)) }

// mayLack reports whether a file can be among the unreadable ones.
func (r *remains) mayLack(path string) bool {
	_, isRead := r.files[path]
	i, _ := slices.BinarySearchFunc(r.holes, path, func(h *Hole, path string) int {
		return ComparePaths(h.After, path)
	})
	return !isRead && i > 0 && r.holes[i-1].contains(path)
}
