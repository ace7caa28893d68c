package journal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/store"
)

// leftOnDisk is the size in bytes from which StreamAt leaves a value on disk, and remembers only its
// position. A shorter value costs less to keep in memory than to read again.
const leftOnDisk = 1 << 10

// StreamAt returns the tree of a revision as a stream of files, in the order of a walk. Unlike At, it
// leaves large values on the disk until they are yielded, so a file takes at most about 1 KiB of memory.
// A value is valid until the next one. The journal must not be pruned meanwhile. The head lists the
// paths that clients have changed since the previous snapshot (Head.Touched), so that the caller can
// save them with a snapshot in the same directory.
func (a *Archive) StreamAt(rev int64, p Progress) (head *Head, files iter.Seq2[store.File, error], err error) {
	t, err := a.loadAt(rev, partOfTree{isIndex: true}, p)
	if err != nil {
		return nil, nil, err
	}
	return t.Head, func(yield func(store.File, error) bool) {
		values := valueReader{disk: a.disk, open: make(map[string]fsenv.File)}
		defer values.closeFiles()
		for f, err := range t.tree().Match(store.MustCompileGlob("/**")) {
			if place, ok := t.places[f.Path]; ok {
				f.Value, err = values.readValue(place)
			}
			if !yield(f, err) || err != nil {
				return
			}
		}
	}, nil
}

// source is a message that was read, and its place in a segment or snapshot.
type source struct {
	msg    []byte
	path   string
	offset int64
}

// valuePlace says where a value is. It has a checksum of its own, because that of the frame can
// cover hundreds of values.
type valuePlace struct {
	path      string
	offset    int64
	size, sum uint32
}

// indexFile returns a copy of f that no longer points into the reader's buffer. A large value is left
// out of the copy, and its position on disk is stored in t.places.
func (t *partOfTree) indexFile(f store.File) store.File {
	f.Path, f.Fields = strings.Clone(f.Path), bytes.Clone(f.Fields)
	if len(f.Value) < leftOnDisk {
		delete(t.places, f.Path)
		f.Value = bytes.Clone(f.Value)
		return f
	}

	from := t.from
	within := cap(from.msg) - cap(f.Value) // the value's offset in msg, since both share one buffer
	t.places[f.Path] = valuePlace{from.path, from.offset + int64(within), uint32(len(f.Value)), messageSum(0, f.Value)}
	f.Value = nil
	return f
}

// maxOpenFiles limits the files that a valueReader keeps open. At the limit it closes all.
const maxOpenFiles = 64

// valueReader reads values from their positions in segments and snapshots.
type valueReader struct {
	disk Disk
	open map[string]fsenv.File // the open files, keyed by path
	buf  []byte
}

// readValue returns a value, which is valid until the next call. Errors: *Damage, ErrMissing, or
// that of the disk.
func (r *valueReader) readValue(p valuePlace) (_ []byte, err error) {
	f := r.open[p.path]
	if f == nil {
		if len(r.open) == maxOpenFiles {
			r.closeFiles()
		}
		if f, err = r.disk.openFile(p.path); err != nil {
			return nil, asMissing(err)
		}
		r.open[p.path] = f
	}

	r.buf = slices.Grow(r.buf[:0], int(p.size))[:p.size]
	n, err := f.ReadAt(r.buf, p.offset)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s: offset %d: %w", p.path, p.offset, err)
	}
	if n < len(r.buf) || messageSum(0, r.buf) != p.sum {
		return nil, &Damage{Path: p.path, Offset: p.offset, Len: int64(p.size), What: "a value differs between two reads"}
	}
	return r.buf, nil
}

func (r *valueReader) closeFiles() {
	for _, f := range r.open {
		f.Close()
	}
	clear(r.open)
}
