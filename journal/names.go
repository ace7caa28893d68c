package journal

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// The formats of file names. A name includes the file's revision, so the revision is known even if the
// content is damaged.
const (
	segmentName = "%08d-%016d.seg" // the segment's number, and the revision after which it begins
	// overlapName is segmentName plus the highest revision in earlier segments. It is used if those
	// segments reach beyond the start of this one.
	overlapName  = "%08d-%016d-%016d.seg"
	snapshotName = "%016d.snap" // the revision of the tree
	tempSuffix   = ".tmp"       // marks an unfinished file
)

// Segment is a file with changes of the revisions above After, up to UpTo. Usually it has all of
// them, and the next segment continues there.
type Segment struct {
	Path  string
	Seq   int64 // segments are numbered in the order of their creation
	After int64
	UpTo  int64 // the highest revision that the segment may have; math.MaxInt64 if unknown
	Size  int64 // the file's size in bytes

	disk   Disk
	beyond int64 // the highest revision in earlier segments, if that is above After
	newest bool  // this was the last segment when the directory was listed
}

// Snapshot is a file with the whole tree of one revision.
type Snapshot struct {
	Path string
	Rev  int64
	Size int64 // the file's size in bytes

	disk Disk
}

// listFiles finds a directory's segments and snapshots by their names. It ignores all other files. If a
// snapshot replaces the rest (see replacesInfix), listFiles returns only that snapshot.
func (d Disk) listFiles(dir string) (segs []Segment, snaps []Snapshot, err error) {
	entries, err := d.FS().ReadDir(dir)
	if err != nil {
		return nil, nil, err
	}

	for _, e := range entries {
		if !e.Type().IsRegular() {
			continue
		}
		path := filepath.Join(dir, e.Name())
		if s, ok := parseSegment(e.Name()); ok {
			s.Path, s.Size, s.disk = path, fileSize(e), d
			segs = append(segs, s)
		} else if rev, ok := parseSnapshot(e.Name()); ok {
			snaps = append(snaps, Snapshot{Path: path, Rev: rev, Size: fileSize(e), disk: d})
		} else if rev, _, ok := parseReplacement(e.Name()); ok {
			return nil, []Snapshot{{Path: path, Rev: rev, Size: fileSize(e), disk: d}}, nil
		}
	}

	slices.SortFunc(segs, func(a, b Segment) int { return cmp.Compare(a.Seq, b.Seq) })
	slices.SortFunc(snaps, func(a, b Snapshot) int { return cmp.Compare(a.Rev, b.Rev) })
	setUpTo(segs)
	return segs, snaps, nil
}

// nameSegment returns the name of a segment.
func nameSegment(seq, after, beyond int64) string {
	if beyond > after {
		return fmt.Sprintf(overlapName, seq, after, beyond)
	}
	return fmt.Sprintf(segmentName, seq, after)
}

func parseSegment(name string) (s Segment, ok bool) {
	var n [3]int64
	fields := strings.Split(strings.TrimSuffix(name, ".seg"), "-")
	if len(fields) > len(n) {
		return s, false
	}
	for i, field := range fields {
		if n[i], ok = parseNumber(field); !ok {
			return s, false
		}
	}
	s = Segment{Seq: n[0], After: n[1], beyond: n[2]}
	return s, s.Seq > 0 && name == nameSegment(n[0], n[1], n[2])
}

func parseSnapshot(name string) (rev int64, ok bool) {
	rev, ok = parseNumber(strings.TrimSuffix(name, ".snap"))
	return rev, ok && name == fmt.Sprintf(snapshotName, rev)
}

// parseNumber parses a revision or the number of a segment.
func parseNumber(text string) (n int64, ok bool) {
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil && n >= 0 && n <= maxRestoreRev
}

// setUpTo sets UpTo for each segment. A segment may have records up to the start of the next one,
// or up to the highest earlier revision that a later segment mentions.
func setUpTo(segs []Segment) {
	next, beyond := int64(math.MaxInt64), int64(0)
	for i := len(segs) - 1; i >= 0; i-- {
		s := &segs[i]
		s.UpTo, s.newest = max(next, s.After, beyond), i == len(segs)-1
		next, beyond = s.After, max(beyond, s.beyond)
	}
}

// fileSize returns the size of a file, or 0 if the file no longer exists.
func fileSize(e os.DirEntry) int64 {
	info, err := e.Info()
	if err != nil {
		return 0
	}
	return info.Size()
}
