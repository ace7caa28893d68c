package journal

import (
	"fmt"
	"io"
	"iter"
	"os"
	"unsafe"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ha/doozer/store"
)

// packedSnapshot is a complete snapshot in memory, as it is on disk. That takes a fraction of the
// time and memory of a map of its files.
type packedSnapshot struct {
	head   *Head
	frames []byte // those of the files
	count  int
}

// loadPacked reads a snapshot, and checks all of it.
func (s *Snapshot) loadPacked() (*packedSnapshot, error) {
	f, err := os.Open(s.Path)
	if err != nil {
		return nil, asMissing(err)
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return nil, err
	}

	b := make([]byte, info.Size()) // the file never changes after it has this name
	if n, err := io.ReadFull(&blockSkipper{src: f}, b); err != nil {
		return nil, fmt.Errorf("%s: offset %d: %w", s.Path, n, err)
	}

	p, err := parsePacked(b, s.Path)
	if err != nil {
		return nil, err
	}
	return p, s.checkName(p.head)
}

// parsePacked checks all frames of a snapshot. The path is used in errors.
func parsePacked(b []byte, path string) (*packedSnapshot, error) {
	p := new(packedSnapshot)
	begin := 0
	for at := 0; at < len(b); {
		frame, err := frameAt(b, at, path)
		if err != nil {
			return nil, err
		}

		msg, end := frame[headerLen:], at+len(frame)
		switch kind := frame[3]; {
		case kind == kindHead && at == 0:
			if p.head, err = parseHead(msg, path); err != nil {
				return nil, err
			}
			begin = end
		case kind == kindFile && p.head != nil:
			var f store.File
			if f, err = fileIn(msg); err == nil {
				err = checkFile(f.Path, f.Value, f.Fields)
			}
			p.count++
		case kind == kindFoot && end == len(b):
			var foot Foot
			if err = foot.UnmarshalVT(msg); err == nil && foot.Files == int64(p.count) {
				p.frames = b[begin:at]
				return p, nil
			}
		default:
			err = fmt.Errorf("a frame of kind %q", kind)
		}

		if err != nil {
			return nil, fmt.Errorf("the snapshot is %w: %w", ErrNotWhole,
				&Damage{Path: path, Offset: int64(at), Len: int64(len(frame)), What: err.Error()})
		}
		at = end
	}
	return nil, fmt.Errorf("%s: the snapshot is %w: %d files can be read", path, ErrNotWhole, p.count)
}

// frameAt returns the intact frame at an offset of a snapshot.
func frameAt(b []byte, at int, path string) ([]byte, error) {
	rest := b[at:]
	why := "not a whole frame"
	if len(rest) >= headerLen {
		n, ok := frameLen(place{offset: int64(at)}, rest)
		switch {
		case !ok:
			why = "no frame begins here"
		case n > len(rest):
		case !messageIntact(rest[:n]):
			why = "the checksum is wrong"
		default:
			return rest[:n], nil
		}
	}

	return nil, fmt.Errorf("the snapshot is %w: %w", ErrNotWhole, &Damage{
		Path:   path,
		Offset: int64(at),
		Len:    int64(len(rest)),
		What:   why,
	})
}

// files yields the files, whose paths and values are parts of p.frames.
func (p *packedSnapshot) files() iter.Seq[store.File] {
	return func(yield func(store.File) bool) {
		for b := p.frames; len(b) > 0; {
			n, _ := frameLen(place{}, b) // parsePacked checked it
			f, _ := fileIn(b[headerLen:n])
			if !yield(f) {
				return
			}
			b = b[n:]
		}
	}
}

// The numbers of File's fields.
const (
	filePath    = 1
	fileValue   = 2
	fileRev     = 3
	fileFields  = 4
	fileCreated = 10
	fileWrites  = 11
)

// fileIn decodes a File without copying its path and value.
func fileIn(msg []byte) (f store.File, err error) {
	for len(msg) > 0 {
		field, kind, n := protowire.ConsumeTag(msg)
		if n < 0 {
			return f, protowire.ParseError(n)
		}

		msg = msg[n:]
		switch {
		case field == filePath && kind == protowire.BytesType:
			var path []byte
			path, n = protowire.ConsumeBytes(msg)
			f.Path = unsafe.String(unsafe.SliceData(path), len(path))
		case field == fileValue && kind == protowire.BytesType:
			f.Value, n = protowire.ConsumeBytes(msg)
		case field == fileFields && kind == protowire.BytesType:
			f.Fields, n = protowire.ConsumeBytes(msg)
		case kind == protowire.VarintType:
			var number uint64
			number, n = protowire.ConsumeVarint(msg)
			switch field {
			case fileRev:
				f.Rev = int64(number)
			case fileCreated:
				f.Created = int64(number)
			case fileWrites:
				f.Writes = int64(number)
			}
		default:
			n = protowire.ConsumeFieldValue(field, kind, msg)
		}

		if n < 0 {
			return f, protowire.ParseError(n)
		}
		msg = msg[n:]
	}
	return f, nil
}
