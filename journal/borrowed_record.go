package journal

import (
	"unsafe"

	"google.golang.org/protobuf/encoding/protowire"
)

// borrowedRecord is a record whose memory is used again for the next one. Decoding it allocates
// nothing, so a reader that copies what it keeps makes no garbage.
type borrowedRecord struct {
	Record
	msg     []byte    // the encoded record; paths, values and fields point into it
	changes []*Change // every Change allocated so far, kept for reuse
}

// The numbers of the fields of Record and Change.
const (
	recordRev      = 1
	recordTime     = 2
	recordChanges  = 3
	recordStep     = 4
	recordID       = 5
	recordUnsynced = 6

	changePath    = 1
	changeValue   = 2
	changeDel     = 3
	changeRev     = 4
	changeFields  = 5
	changeCreated = 10
	changeWrites  = 11
)

// decode replaces the record by a copy of msg.
func (b *borrowedRecord) decode(msg []byte) error {
	b.msg = append(b.msg[:0], msg...)
	b.Rev, b.Time, b.Step, b.Unsynced, b.Id = 0, 0, 0, 0, ""
	changes := 0
	for rest := b.msg; len(rest) > 0; {
		f := firstField(rest)
		if f.end < 0 {
			return protowire.ParseError(f.end)
		}
		switch f.number {
		case recordRev:
			b.Rev = f.value
		case recordTime:
			b.Time = f.value
		case recordStep:
			b.Step = f.value
		case recordUnsynced:
			b.Unsynced = f.value
		case recordID:
			b.Id = string(f.bytesIn(rest))
		case recordChanges:
			if changes == len(b.changes) {
				b.changes = append(b.changes, new(Change))
			}
			if err := b.changes[changes].borrowFrom(f.bytesIn(rest)); err != nil {
				return err
			}
			changes++
		}
		rest = rest[f.end:]
	}
	b.Changes = b.changes[:changes]
	return nil
}

// borrowFrom decodes a change without copying its bytes.
func (c *Change) borrowFrom(msg []byte) error {
	c.Path, c.Value, c.Fields, c.Del, c.Rev, c.Created, c.Writes = "", nil, nil, false, 0, 0, 0
	for len(msg) > 0 {
		f := firstField(msg)
		if f.end < 0 {
			return protowire.ParseError(f.end)
		}
		switch f.number {
		case changePath:
			c.Path = borrowString(f.bytesIn(msg))
		case changeValue:
			c.Value = f.bytesIn(msg)
		case changeDel:
			c.Del = f.value != 0
		case changeRev:
			c.Rev = f.value
		case changeFields:
			c.Fields = f.bytesIn(msg)
		case changeCreated:
			c.Created = f.value
		case changeWrites:
			c.Writes = f.value
		}
		msg = msg[f.end:]
	}
	return nil
}

func borrowString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// field is a decoded protobuf field: an integer, or bytes. It is small enough to stay in the processor's
// registers, which makes decoding twice as fast.
type field struct {
	number protowire.Number
	value  int64
	// begin and end are the offsets of the field's bytes in the message. A negative end is an error code
	// for protowire.ParseError.
	begin, end int
}

func (f field) bytesIn(msg []byte) []byte { return msg[f.begin:f.end] }

// firstField reads the first field of a message that is not empty. It reads the common forms itself: a
// tag of one byte, and a varint of at most 9 bytes.
func firstField(msg []byte) field {
	number, kind := protowire.Number(msg[0]>>3), protowire.Type(msg[0]&7)
	if msg[0] >= 0x80 || number == 0 {
		return rareField(msg)
	}

	var value int64
	for i := 1; i < min(len(msg), 10); i++ {
		if value |= int64(msg[i]&0x7f) << ((7*i - 7) & 63); msg[i] >= 0x80 {
			continue
		}
		end := i + 1
		if kind == protowire.VarintType {
			return field{number, value, end, end}
		}
		if kind == protowire.BytesType && value <= int64(len(msg)-end) {
			return field{number, 0, end, end + int(value)}
		}
		break
	}
	return rareField(msg)
}

// rareField is the slow path of firstField, and handles every encoding.
func rareField(msg []byte) field {
	number, kind, end := protowire.ConsumeField(msg)
	f := field{number: number, begin: end, end: end}
	if end < 0 {
		return f
	}
	_, _, tag := protowire.ConsumeTag(msg)
	switch kind {
	case protowire.BytesType:
		b, _ := protowire.ConsumeBytes(msg[tag:])
		f.begin -= len(b)
	case protowire.VarintType:
		value, _ := protowire.ConsumeVarint(msg[tag:])
		f.value = int64(value)
	}
	return f
}
