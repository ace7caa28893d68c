package journal

import (
	"encoding/binary"
	"fmt"
	"io"
	"iter"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ha/doozer/store"
)

// packedSnapshot is a complete snapshot in memory, as it is on disk. That takes a fraction of the
// time and memory of a map of its files.
type packedSnapshot struct {
	head   *Head
	frames []byte // the frames of the files, without the head and the foot
	count  int
}

// loadPacked reads a snapshot, and checks all of it.
func (s *Snapshot) loadPacked() (*packedSnapshot, error) {
	f, err := s.disk.openFile(s.Path)
	if err != nil {
		return nil, asMissing(err)
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return nil, err
	}

	b := make([]byte, info.Size()) // a finished snapshot never changes its size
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
	sc := &scanner{path: path, buf: b, eof: true} // the scanner returns slices of b, without copying
	for begin := 0; sc.head < len(b); {
		frame, _, why, _ := sc.readFrame()
		if frame == nil {
			return nil, notWhole(&Damage{Path: path, Offset: sc.at, Len: int64(len(b)) - sc.at, What: why})
		}

		at, msg := sc.head, frame[headerLen:]
		sc.skip(len(frame))
		var err error
		switch kind := frame[3]; {
		case kind == kindHead && at == 0:
			if p.head, err = parseHead(msg, path); err != nil {
				return nil, err
			}
			begin = sc.head
		case kind == kindFile && p.head != nil:
			var f store.File
			if f, err = fileIn(msg); err == nil {
				err = checkFile(f.Path, f.Value, f.Fields)
			}
			p.count++
		case kind == kindFoot && sc.head == len(b):
			var foot Foot
			if err = foot.UnmarshalVT(msg); err == nil && foot.Files == int64(p.count) {
				p.frames = b[begin:at]
				return p, nil
			}
		default:
			err = fmt.Errorf("a frame of kind %q", kind)
		}
		if err != nil {
			return nil, notWhole(sc.frameDamage(msg, err))
		}
	}
	return nil, fmt.Errorf("%s: the snapshot is %w: %d files can be read", path, ErrNotWhole, p.count)
}

// files yields the files, whose paths and values are parts of p.frames.
func (p *packedSnapshot) files() iter.Seq[store.File] {
	return func(yield func(store.File) bool) {
		for b := p.frames; len(b) > 0; {
			n := headerLen + binary.BigEndian.Uint32(b[4:]) // parsePacked has checked the length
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
func fileIn(msg []byte) (file store.File, err error) {
	for len(msg) > 0 {
		f := firstField(msg)
		if f.end < 0 {
			return file, protowire.ParseError(f.end)
		}
		switch f.number {
		case filePath:
			file.Path = borrowString(f.bytesIn(msg))
		case fileValue:
			file.Value = f.bytesIn(msg)
		case fileRev:
			file.Rev = f.value
		case fileFields:
			file.Fields = f.bytesIn(msg)
		case fileCreated:
			file.Created = f.value
		case fileWrites:
			file.Writes = f.value
		}
		msg = msg[f.end:]
	}
	return file, nil
}
