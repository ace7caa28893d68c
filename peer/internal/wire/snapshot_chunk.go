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
	Learned *proto.Learned
	Done    bool
}

// DecodeChunk decodes a chunk, and puts its files into the memory of files. They refer to b, so
// they are valid until b changes. The generated code would allocate three times for each file.
func DecodeChunk(b []byte, files []store.File) (c Chunk, err error) {
	c.Files = files[:0]
	r := fields.Read(b)
	for r.Next() {
		switch r.Number {
		case 1, 4: // fields of the first frame, which mean nothing in later ones
			r.Varint()
		case 2: // also such a field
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
		}
	}
	return c, r.Err()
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
