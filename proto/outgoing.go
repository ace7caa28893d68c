package proto

import (
	"encoding/binary"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// outgoing is a sequence of frames that wait to be written. Most bytes are copied into its own buffer.
// Values larger than keepBuffer are only referenced, because thousands of connections may be sending the
// same value.
type outgoing struct {
	own           []byte
	values        []borrowed
	borrowedBytes int // bytes of the values
	taken         int // how many bytes of the field own nextPiece has returned
}

// borrowed is an uncopied value that is sent after outgoing.own[:after].
type borrowed struct {
	after int
	value []byte
}

// lender is a message with a value that need not be copied. The value must not change after the
// message was queued.
type lender interface {
	GetValue() []byte
	// appendFrameToValue appends the message's frame, except for the bytes of the value, which
	// follow it.
	appendFrameToValue(dst []byte) []byte
}

func (o *outgoing) len() int { return len(o.own) + o.borrowedBytes }

// addFrame appends the frame with m.
func (o *outgoing) addFrame(m Marshaler, pool *bufferPool) {
	size := m.SizeVT()
	if size > keepBuffer {
		if l, ok := m.(lender); ok && len(l.GetValue()) > keepBuffer {
			o.own = l.appendFrameToValue(o.own)
			o.values = append(o.values, borrowed{len(o.own), l.GetValue()})
			o.borrowedBytes += len(l.GetValue())
			return
		}
	}
	o.own = appendFrame(pool.grow(o.own, headerLen+size), m, size)
}

// removeByte removes own[i], which must not have been taken.
func (o *outgoing) removeByte(i int) {
	o.own = slices.Delete(o.own, i, i+1)
	for k := range o.values {
		if o.values[k].after > i {
			o.values[k].after--
		}
	}
}

// nextPiece removes and returns the next piece. It is empty at the end.
func (o *outgoing) nextPiece() []byte {
	end := len(o.own)
	if len(o.values) > 0 {
		first := o.values[0]
		if end = first.after; end == o.taken {
			o.values[0], o.values = borrowed{}, o.values[1:] // The array must not keep the value alive.
			return first.value
		}
	}
	piece := o.own[o.taken:end]
	o.taken = end
	return piece
}

// responseValueTag is what precedes the value of a Response and its length. The generated code
// encodes it, so the number of the field is only in client.proto.
var responseValueTag = func() []byte {
	b := AppendFrame(nil, &Response{Value: []byte{}})
	return b[headerLen : len(b)-1] // the last byte is the length
}()

// appendFrameToValue implements lender. It appends the frame of x without the bytes of the value, which
// the caller sends next. The value can come last, since the fields of a message may have any order.
func (x *Response) appendFrameToValue(dst []byte) []byte {
	at, value := len(dst), x.Value
	x.Value = nil
	dst = AppendFrame(dst, x)
	x.Value = value
	dst = append(dst, responseValueTag...)
	dst = protowire.AppendVarint(dst, uint64(len(value)))
	binary.BigEndian.PutUint32(dst[at:], uint32(len(dst)-at-headerLen+len(value)))
	return dst
}
