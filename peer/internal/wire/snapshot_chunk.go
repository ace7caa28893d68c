package wire

import (
	"unsafe"

	"github.com/ha/doozer/internal/sys/fields"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Chunk is a frame of a snapshot after the first.
type Chunk struct {
	Files   []store.File
	Changes []store.Event
	Learned *proto.Learned
	Done    bool
	Digest  uint32

	Outcomes []byte
}

// DecodeChunk decodes a chunk, reusing the slices of old. The files and changes refer to b, so they are
// valid until b changes. The generated code would allocate three times for each file.
func DecodeChunk(b []byte, old Chunk) (c Chunk, err error) {
	c.Files, c.Changes = old.Files[:0], old.Changes[:0]
	r := fields.Read(b)
	for r.Next() {
		switch r.Number {
		case 1, 4: // fields of the first frame, which mean nothing in later ones
			r.Varint()
		case 2: // another field that only the first frame uses
			r.Bytes()
		case 3:
			file, err := decodeFile(r.Bytes())
			if err != nil {
				r.Fail(err)
			}
			c.Files = append(c.Files, file)
		case 5:
			c.Done = r.Varint() != 0
		case 6:
			c.Learned = new(proto.Learned)
			if err := c.Learned.UnmarshalVT(r.Bytes()); err != nil {
				r.Fail(err)
			}
		case 11:
			change, err := decodeChange(r.Bytes())
			if err != nil {
				r.Fail(err)
			}
			c.Changes = append(c.Changes, change)
		case 12:
			c.Digest = uint32(r.Varint())
		case 13:
			c.Outcomes = r.Bytes()
		}
	}
	return c, r.Err()
}

func decodeChange(b []byte) (e store.Event, err error) {
	r := fields.Read(b)
	for r.Next() {
		switch r.Number {
		case 1:
			path := r.Bytes()
			e.Path = unsafe.String(unsafe.SliceData(path), len(path))
		case 2:
			e.Value = r.Bytes()
		case 3:
			e.Seqn = int64(r.Varint())
		case 4:
			e.Fields = r.Bytes()
		case 5:
			e.Created = int64(r.Varint())
		case 6:
			e.Writes = int64(r.Varint())
		case 7:
			e.Del = r.Varint() != 0
		case 8:
			e.More = r.Varint() != 0
		}
	}
	return e, r.Err()
}

func decodeFile(b []byte) (f store.File, err error) {
	r := fields.Read(b)
	for r.Next() {
		switch r.Number {
		case 1:
			path := r.Bytes()
			f.Path = unsafe.String(unsafe.SliceData(path), len(path))
		case 2:
			f.Value = r.Bytes()
		case 3:
			f.Rev = int64(r.Varint())
		case 4:
			f.Fields = r.Bytes()
		case 5:
			f.Created = int64(r.Varint())
		case 6:
			f.Writes = int64(r.Varint())
		}
	}
	return f, r.Err()
}
