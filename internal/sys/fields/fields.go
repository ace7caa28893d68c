// Package fields decodes protobuf messages field by field, without allocating. It is for the
// messages that arrive in large numbers; the generated code decodes all others.
package fields

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

var (
	errWireType    = errors.New("wrong wire type")
	errFieldNumber = errors.New("protobuf field number out of range")
)

// Reader reads the fields of a message:
//
//	r := fields.Read(b)
//	for r.Next() {
//		switch r.Number {
//		case 1:
//			m.rev = int64(r.Varint())
//		case 2:
//			m.path = r.Bytes()
//		}
//	}
//	return r.Err()
//
// A field that the loop does not ask for is skipped: a later release may send it.
type Reader struct {
	Number uint64 // the number of the current field

	typ    protowire.Type
	varint uint64
	bytes  []byte
	rest   []byte
	err    error
}

// Read returns a Reader of the message in b.
func Read(b []byte) Reader { return Reader{rest: b} }

// Next reads the next field. It returns false at the end of the message and after an error.
func (r *Reader) Next() bool {
	b := r.rest
	if len(b) == 0 || r.err != nil {
		return false
	}
	if len(b) >= 2 && b[0] >= 1<<3 && b[0]|b[1] < 0x80 { // the tag takes one byte, and so does the number or length
		r.Number, r.typ = uint64(b[0]>>3), protowire.Type(b[0]&7)
		end := 2 + int(b[1])
		switch {
		case r.typ == protowire.VarintType:
			r.varint, r.rest = uint64(b[1]), b[2:]
			return true
		case r.typ == protowire.BytesType && end <= len(b):
			r.bytes, r.rest = b[2:end], b[end:]
			return true
		}
	}
	return r.nextLong()
}

// nextLong is the slow path of Next, for fields of any length.
func (r *Reader) nextLong() bool {
	tag, n := protowire.ConsumeVarint(r.rest)
	r.Number, r.typ = tag>>3, protowire.Type(tag&7)
	if n < 0 {
		return r.Fail(protowire.ParseError(n))
	}
	if r.Number-1 >= uint64(protowire.MaxValidNumber) { // the subtraction wraps, so 0 is refused too
		return r.Fail(errFieldNumber)
	}

	value := r.rest[n:]
	switch r.typ {
	case protowire.VarintType:
		r.varint, n = protowire.ConsumeVarint(value)
	case protowire.BytesType:
		r.bytes, n = protowire.ConsumeBytes(value)
	default:
		n = protowire.ConsumeFieldValue(protowire.Number(r.Number), r.typ, value)
	}

	if n < 0 {
		return r.Fail(protowire.ParseError(n))
	}
	r.rest = value[n:]
	return true
}

// Varint returns the value of the current field, a number.
func (r *Reader) Varint() uint64 {
	if r.typ != protowire.VarintType {
		r.Fail(errWireType)
		return 0
	}
	return r.varint
}

// Bytes returns the value of the current field: a string, bytes or a message. The result aliases the
// Reader's input.
func (r *Reader) Bytes() []byte {
	if r.typ != protowire.BytesType {
		r.Fail(errWireType)
		return nil
	}
	return r.bytes
}

// Fail stops the Reader with an error about the current field. It returns false, as later calls of Next
// do.
func (r *Reader) Fail(err error) bool {
	if r.err == nil {
		r.err = fmt.Errorf("field %d: %w", r.Number, err)
	}
	return false
}

// Err returns the first error.
func (r *Reader) Err() error { return r.err }
