package journal

import (
	"unsafe"

	"google.golang.org/protobuf/encoding/protowire"
)

// borrowedRecord is a record whose memory is used again for the next one. Decoding it allocates
// nothing, so a reader that copies what it keeps makes no garbage.
type borrowedRecord struct {
	Record
	msg     []byte    // the paths, values and fields are parts of it
	changes []*Change // all that were allocated
}

// The numbers of the fields of Record and Change.
const (
	recordRev     = 1
	recordTime    = 2
	recordChanges = 3
	recordStep    = 4
	recordID      = 5

	changePath    = 1
	changeValue   = 2
	changeDel     = 3
	changeRev     = 4
	changeFields  = 5
	changeCreated = 10
	changeWrites  = 11
)

// decode replaces the record by a copy of msg.
func (b *borrowedRecord) decode(msg []byte) (err error) {
	b.msg, b.Record = append(b.msg[:0], msg...), Record{}
	for rest := b.msg; len(rest) > 0; {
		var f field
		if rest, err = f.cutFrom(rest); err != nil {
			return err
		}
		switch f.number {
		case recordRev:
			b.Rev = f.value
		case recordTime:
			b.Time = f.value
		case recordStep:
			b.Step = f.value
		case recordID:
			b.Id = string(f.bytes)
		case recordChanges:
			n := len(b.Changes)
			if n == len(b.changes) {
				b.changes = append(b.changes, new(Change))
			}
			b.Changes = b.changes[:n+1]
			if err := b.Changes[n].borrowFrom(f.bytes); err != nil {
				return err
			}
		}
	}
	return nil
}

// borrowFrom decodes a change without copying its bytes.
func (c *Change) borrowFrom(msg []byte) (err error) {
	*c = Change{}
	for len(msg) > 0 {
		var f field
		if msg, err = f.cutFrom(msg); err != nil {
			return err
		}
		switch f.number {
		case changePath:
			c.Path = unsafe.String(unsafe.SliceData(f.bytes), len(f.bytes))
		case changeValue:
			c.Value = f.bytes
		case changeDel:
			c.Del = f.value != 0
		case changeRev:
			c.Rev = f.value
		case changeFields:
			c.Fields = f.bytes
		case changeCreated:
			c.Created = f.value
		case changeWrites:
			c.Writes = f.value
		}
	}
	return nil
}

// field is one field of a message: an integer, or bytes.
type field struct {
	number protowire.Number
	value  int64
	bytes  []byte
}

// cutFrom reads the first field of a message, and returns the rest.
func (f *field) cutFrom(msg []byte) (rest []byte, err error) {
	number, kind, n := protowire.Number(msg[0]>>3), protowire.Type(msg[0]&7), 1
	if msg[0] >= 0x80 || number == 0 { // no known field has such a tag
		if number, kind, n = protowire.ConsumeTag(msg); n < 0 {
			return nil, protowire.ParseError(n)
		}
	}

	*f, msg = field{number: number}, msg[n:]
	switch kind {
	case protowire.BytesType:
		f.bytes, n = protowire.ConsumeBytes(msg)
	case protowire.VarintType:
		var value uint64
		value, n = protowire.ConsumeVarint(msg)
		f.value = int64(value)
	default:
		n = protowire.ConsumeFieldValue(number, kind, msg)
	}
	if n < 0 {
		return nil, protowire.ParseError(n)
	}
	return msg[n:], nil
}
