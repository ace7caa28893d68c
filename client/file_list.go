package client

import (
	"iter"
	"slices"
	"sort"
)

// fileList is an immutable list of files, sorted by comparePaths and split into parts. A changed copy
// shares the unchanged parts, so a change costs little more in a long list than in a short one.
type fileList struct {
	parts [][]File // consecutive runs of files; no part is empty
	n     int      // the number of files
}

// maxPart is the maximum number of files in a part.
const maxPart = 256

// newFileList returns a list of files that are in order.
func newFileList(files []File) (l fileList) {
	l.add(files)
	return l
}

// add appends files in new parts. It may be called only while the list is being built.
func (l *fileList) add(files []File) {
	if last := len(l.parts) - 1; last >= 0 && len(l.parts[last])+len(files) <= maxPart/2 {
		files = slices.Concat(l.parts[last], files)
		l.n -= len(l.parts[last])
		l.parts = l.parts[:last]
	}
	l.n += len(files)
	// Split the files evenly, so that each part has room to grow.
	for parts := (len(files) + maxPart - 1) / maxPart; parts > 0; parts-- {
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
		for i, part := range l.parts[l.partOf(path):] {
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

// withChanges returns a copy of the list with the changes applied. They must be sorted, with at most one
// for each path.
func (l *fileList) withChanges(changes []Event) fileList {
	if len(l.parts) == 0 {
		return newFileList(mergeChanges(nil, changes))
	}

	next := fileList{parts: make([][]File, 0, len(l.parts)+1)}
	done := 0 // the number of parts of l that have been processed
	for len(changes) > 0 {
		i := l.partOf(changes[0].Path)
		next.share(l.parts[done:i])
		n := len(changes)
		if i+1 < len(l.parts) {
			end := l.parts[i+1][0].Path
			n = sort.Search(n, func(k int) bool { return comparePaths(changes[k].Path, end) >= 0 })
		}
		next.add(mergeChanges(l.parts[i], changes[:n]))
		changes, done = changes[n:], i+1
	}
	next.share(l.parts[done:])
	return next
}

// share appends parts of another list without copying their files.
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

				instance: ev.instance,
			})
		}
	}
	return append(merged, files...)
}

// pairsThatDiffer yields the files of two lists, in order and by path. One of a pair is nil if only
// the other list has that path. It leaves out parts that both lists share.
func pairsThatDiffer(a, b *fileList) iter.Seq2[*File, *File] {
	return func(yield func(a, b *File) bool) {
		x, y := fileCursor{parts: a.parts}, fileCursor{parts: b.parts}
		for f, g := x.file(), y.file(); f != nil || g != nil; f, g = x.file(), y.file() {
			switch {
			case f == g: // the same memory, so the lists share this part
				x, y = fileCursor{parts: x.parts[1:]}, fileCursor{parts: y.parts[1:]}
				continue
			case g == nil || f != nil && comparePaths(f.Path, g.Path) < 0:
				g = nil
				x.next()
			case f == nil || f.Path != g.Path:
				f = nil
				y.next()
			default:
				x.next()
				y.next()
			}
			if !yield(f, g) {
				return
			}
		}
	}
}

// fileCursor is a position in a fileList: the file i of the first of the remaining parts.
type fileCursor struct {
	parts [][]File
	i     int
}

// file returns the file at the position, or nil at the end.
func (c *fileCursor) file() *File {
	if len(c.parts) == 0 {
		return nil
	}
	return &c.parts[0][c.i]
}

func (c *fileCursor) next() {
	if c.i++; c.i == len(c.parts[0]) {
		c.parts, c.i = c.parts[1:], 0
	}
}
