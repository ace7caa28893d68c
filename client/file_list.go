package client

import (
	"iter"
	"slices"
	"sort"
)

// fileList is files in the order of a walk: see comparePaths. It never changes. A list with changes
// shares the parts without any, so it takes little more time and memory for many files than for
// few.
type fileList struct {
	parts [][]File // none is empty
	n     int      // the number of files
}

// maxPart is the maximum number of files in a part.
const maxPart = 256

// newFileList returns a list of files that are in order.
func newFileList(files []File) (l fileList) {
	l.add(files)
	return l
}

// add adds files at the end, in new parts. Only the one who makes a list may call it.
func (l *fileList) add(files []File) {
	if last := len(l.parts) - 1; last >= 0 && len(l.parts[last])+len(files) <= maxPart/2 {
		files = slices.Concat(l.parts[last], files)
		l.n -= len(l.parts[last])
		l.parts = l.parts[:last]
	}
	l.n += len(files)
	for parts := (len(files) + maxPart - 1) / maxPart; parts > 0; parts-- { // of the same length, so that each has room
		n := len(files) / parts
		l.parts = append(l.parts, slices.Clone(files[:n]))
		files = files[n:]
	}
}

// partOf returns the number of the part in which a path is, or would be.
func (l *fileList) partOf(path string) int {
	after := sort.Search(len(l.parts), func(i int) bool { return comparePaths(l.parts[i][0].Path, path) > 0 })
	return max(after-1, 0)
}

// from yields the files from a path on.
func (l *fileList) from(path string) iter.Seq[File] {
	return func(yield func(File) bool) {
		first := l.partOf(path)
		for i, part := range l.parts[min(first, len(l.parts)):] {
			if i == 0 {
				n, _ := slices.BinarySearchFunc(part, path, compareToPath)
				part = part[n:]
			}
			for _, f := range part {
				if !yield(f) {
					return
				}
			}
		}
	}
}

func compareToPath(f File, path string) int { return comparePaths(f.Path, path) }

// withChanges returns a list with changes of different files, which are in order.
func (l *fileList) withChanges(changes []Event) fileList {
	next := fileList{parts: make([][]File, 0, len(l.parts)+1)}
	done := 0 // parts of l
	for len(changes) > 0 {
		i := l.partOf(changes[0].Path)
		next.share(l.parts[done:min(i, len(l.parts))])
		var part []File
		n := len(changes)
		if i < len(l.parts) {
			part = l.parts[i]
		}
		if i+1 < len(l.parts) {
			end := l.parts[i+1][0].Path
			n = sort.Search(n, func(k int) bool { return comparePaths(changes[k].Path, end) >= 0 })
		}
		next.add(mergeChanges(part, changes[:n]))
		changes, done = changes[n:], i+1
	}
	next.share(l.parts[min(done, len(l.parts)):])
	return next
}

// share adds parts of another list.
func (l *fileList) share(parts [][]File) {
	l.parts = append(l.parts, parts...)
	for _, part := range parts {
		l.n += len(part)
	}
}

// mergeChanges returns a copy of files with changes.
func mergeChanges(files []File, changes []Event) []File {
	merged := make([]File, 0, len(files)+len(changes))
	for _, ev := range changes {
		n, found := slices.BinarySearchFunc(files, ev.Path, compareToPath)
		merged = append(merged, files[:n]...)
		if found {
			n++
		}
		files = files[n:]
		if !ev.Del {
			merged = append(merged, File{
				Path:   ev.Path,
				Value:  ev.Value,
				Rev:    ev.Rev,
				Fields: ev.Fields,
				Since:  ev.Since,
			})
		}
	}
	return append(merged, files...)
}

// pairsThatDiffer yields the files of two lists, in order and by path. One of a pair is nil if only
// the other list has that path. It leaves out parts that both lists share.
func pairsThatDiffer(a, b *fileList) iter.Seq2[*File, *File] {
	return func(yield func(a, b *File) bool) {
		var x, y fileCursor
		for x.in(a) || y.in(b) {
			if x.sharesPart(a, &y, b) {
				x.part, y.part = x.part+1, y.part+1
				continue
			}

			f, g := x.file(a), y.file(b)
			switch {
			case f == nil:
			case g == nil || comparePaths(f.Path, g.Path) < 0:
				g = nil
			case f.Path != g.Path:
				f = nil
			}

			if f != nil {
				x.next(a)
			}
			if g != nil {
				y.next(b)
			}
			if !yield(f, g) {
				return
			}
		}
	}
}

// fileCursor is a position in a fileList.
type fileCursor struct{ part, i int }

func (c *fileCursor) in(l *fileList) bool { return c.part < len(l.parts) }

func (c *fileCursor) file(l *fileList) *File {
	if !c.in(l) {
		return nil
	}
	return &l.parts[c.part][c.i]
}

func (c *fileCursor) next(l *fileList) {
	if c.i++; c.i == len(l.parts[c.part]) {
		c.part, c.i = c.part+1, 0
	}
}

// sharesPart reports whether two cursors are at the beginning of a part that their lists share.
func (c *fileCursor) sharesPart(l *fileList, d *fileCursor, m *fileList) bool {
	return c.i == 0 && d.i == 0 && c.in(l) && d.in(m) && len(l.parts[c.part]) == len(m.parts[d.part]) &&
		c.file(l) == d.file(m)
}
