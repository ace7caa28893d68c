package journal

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"path/filepath"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/store"
)

// WriteSnapshot writes the tree that h describes. h.Version may be 0 for a tree whose store.Format is 0:
// see VersionFor. An error from files ends it with that error.
func WriteSnapshot(w io.Writer, h *Head, files iter.Seq2[store.File, error]) error {
	out := bufio.NewWriterSize(w, 1<<20)
	head := &Head{Version: max(h.Version, formatVersion), Cluster: h.Cluster, Id: h.Id, Rev: h.Rev, Time: h.Time,
		Changed: h.Changed, Last: max(h.Last, h.Rev), LastTime: max(h.LastTime, h.Time), Touched: h.Touched,
		Partial: h.Partial}
	var frame []byte
	var at int64
	writeFrame := func(kind byte, m message) error {
		frame = appendFrame(frame[:0], place{offset: at}, kind, m)
		at += int64(len(frame))
		_, err := out.Write(frame)
		return err
	}

	_ = writeFrame(kindHead, head) // bufio.Writer reports this error again at the next write or Flush
	foot := new(Foot)
	var file File

	for f, err := range files {
		if err == nil {
			err = checkFile(f.Path, f.Value, f.Fields)
		}
		if err != nil {
			return err
		}
		file.Path, file.Value, file.Rev, file.Fields, file.Created, file.Writes = f.Path, f.Value, f.Rev, f.Fields,
			f.Created, f.Writes
		if err := writeFrame(kindFile, &file); err != nil {
			return err
		}
		foot.Files++
	}
	return cmp.Or(writeFrame(kindFoot, foot), out.Flush())
}

// SaveSnapshot writes a snapshot to a file. If it succeeds, the file is complete and durable. If it
// fails, the old file is unchanged; only if the directory could not be synced, the file may have been
// replaced. A new file can be read by its owner only. A replaced file keeps its mode.
func SaveSnapshot(path string, h *Head, files iter.Seq2[store.File, error]) error {
	return SaveSnapshotAs(path, 0, h, files)
}

// SaveSnapshotAs writes a snapshot file as SaveSnapshot does, and gives it the permissions in mode. If
// mode is 0, the permissions are those that SaveSnapshot chooses.
func SaveSnapshotAs(path string, mode fs.FileMode, h *Head, files iter.Seq2[store.File, error]) error {
	return Disk{}.SaveSnapshotAs(path, mode, h, files)
}

// SaveSnapshotAs writes a snapshot file atomically and durably, like the package-level SaveSnapshotAs,
// but on the file system d.
func (d Disk) SaveSnapshotAs(path string, mode fs.FileMode, h *Head, files iter.Seq2[store.File, error]) error {
	dir, base := filepath.Split(path)
	dir = cmp.Or(dir, ".")
	f, err := d.FS().CreateTemp(dir, "."+base+"-*"+tempSuffix)
	if err != nil {
		return err
	}
	if old, err := d.FS().Stat(path); err == nil && mode == 0 {
		mode = old.Mode().Perm()
	}
	if mode != 0 {
		err = f.Chmod(mode)
	}
	if err == nil {
		err = WriteSnapshot(&steadyWriter{file: f}, h, files)
	}

	if err == nil {
		err = f.Sync()
	}
	if err = cmp.Or(err, f.Close()); err == nil {
		err = d.FS().Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, d.FS().Remove(f.Name()))
	}
	return d.syncDir(dir)
}

// syncEvery is how many bytes of a snapshot are synced at a time. A commit on the same disk can
// have to wait for all of them.
const syncEvery = 4 << 20

// steadyWriter syncs a file after each syncEvery bytes.
type steadyWriter struct {
	file     fsenv.File
	unsynced int
}

// Write implements io.Writer.
func (w *steadyWriter) Write(b []byte) (int, error) {
	n, err := w.file.Write(b)
	w.unsynced += n
	if err != nil || w.unsynced < syncEvery {
		return n, err
	}
	w.unsynced = 0
	return n, w.file.Sync()
}

// SnapshotReader reads the files of a snapshot one by one.
type SnapshotReader struct {
	Head *Head
	sc   *scanner
	// borrows means that files are neither copied nor validated. Each is valid until the next one is
	// read, and the caller must check it.
	borrows bool
}

// NewSnapshotReader reads a snapshot's head, without the field Touched. The name is used in errors.
func NewSnapshotReader(r io.Reader, name string) (*SnapshotReader, error) {
	if _, ok := parseSegment(filepath.Base(name)); ok {
		return nil, fmt.Errorf("%s is %w", name, ErrSegment)
	}
	sc := newScanner(r, name, 0)
	err := sc.checkFormat()
	if err != nil {
		return nil, err
	}
	s, err := beginSnapshot(sc)
	if err == nil {
		s.Head.Touched = nil
	}
	return s, err
}

func beginSnapshot(sc *scanner) (*SnapshotReader, error) {
	h, err := readHead(sc)
	if isDamage(err) {
		err = fmt.Errorf("%w, or its head is damaged: %w", ErrNotJournal, err)
	}
	if err != nil {
		return nil, err
	}
	return &SnapshotReader{Head: h, sc: sc}, nil
}

// Salvage returns a reader for the intact files of a snapshot whose head is unreadable. The reader's
// Head is nil.
func Salvage(r io.Reader, name string) *SnapshotReader {
	return &SnapshotReader{sc: newScanner(r, name, 0)}
}

// Head reads the first frame of a snapshot.
func (s Snapshot) Head() (*Head, error) {
	f, err := s.disk.openFile(s.Path)
	if err != nil {
		return nil, asMissing(err)
	}
	defer f.Close()
	r, err := beginSnapshot(scanFile(f, s.Path, 0, nil))
	if err != nil {
		return nil, err
	}
	return r.Head, nil
}

// Files yields the files in the order in which they were written. Each damaged part is a *Damage,
// and reading continues after it. If the snapshot is incomplete, the last value is ErrNotWhole.
// Files may be called once.
func (s *SnapshotReader) Files() iter.Seq2[store.File, error] {
	return func(yield func(store.File, error) bool) {
		var n int64
		for {
			f, foot, err := s.nextFile()
			switch {
			case foot != nil && foot.Files == n && s.atEnd():
				return
			case foot != nil, errors.Is(err, io.EOF):
				yield(store.File{},
					fmt.Errorf("%s: the snapshot is %w: %d files can be read", s.sc.path, ErrNotWhole, n))
				return
			case !yield(f, err), err != nil && !isDamage(err):
				return
			case err == nil:
				n++
			}
		}
	}
}

// atEnd reports whether the file ends here.
func (s *SnapshotReader) atEnd() bool {
	_, _, err := s.sc.nextFrame()
	return errors.Is(err, io.EOF)
}

func (s *SnapshotReader) nextFile() (f store.File, foot *Foot, err error) {
	kind, msg, err := s.sc.nextFrame()
	if err != nil {
		return f, nil, err
	}

	switch kind {
	case kindFile:
		if s.borrows {
			f, err = fileIn(msg)
			break
		}
		var m File
		if err = m.UnmarshalVT(msg); err == nil {
			f = store.File{
				Path:    m.Path,
				Value:   m.Value,
				Rev:     m.Rev,
				Fields:  m.Fields,
				Created: m.Created,
				Writes:  m.Writes,
			}
			err = checkFile(f.Path, f.Value, f.Fields)
		}
	case kindFoot:
		foot = new(Foot)
		err = foot.UnmarshalVT(msg)
	default:
		err = fmt.Errorf("a frame of kind %q", kind)
	}

	if err != nil {
		return store.File{}, nil, s.sc.frameDamage(msg, err)
	}
	return f, foot, nil
}
