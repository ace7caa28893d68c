package proto

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/runtime/protoiface"
)

// The default limits and port.
const (
	MaxFrame          = 4 << 20 // bytes of a message in a frame, without its header
	MaxValue          = 2 << 20 // bytes of a file's value, or of all values in a transaction
	MaxSteps          = 512     // the maximum number of steps in a transaction
	MaxStepsOfFormat0 = 128     // the steps of a mutation of format 0
	DefaultPort       = "8046"  // where a node listens by default
)

// beginsTLS is the start of a TLS connection: a handshake record of version 3.
const beginsTLS = 0x1603

// headerLen is the number of bytes before a message.
const headerLen = 4

// ErrFrameTooBig means that the length in a header exceeds the limit.
var ErrFrameTooBig = errors.New("frame too big")

// ErrHTTP is the ErrFrameTooBig of a connection that begins like a request by HTTP.
var ErrHTTP = fmt.Errorf("%w: this looks like an HTTP request; send it to the address of the web UI (-http, by default port 8080)",
	ErrFrameTooBig)

// Marshaler is implemented by all generated messages.
type Marshaler interface {
	SizeVT() int
	MarshalToSizedBufferVT(b []byte) (int, error)
}

// AppendFrame appends the frame with m to dst. It does not copy the message.
func AppendFrame(dst []byte, m Marshaler) []byte { return appendFrame(dst, m, m.SizeVT()) }

// appendFrame is AppendFrame for a message of n bytes.
func appendFrame(dst []byte, m Marshaler, n int) []byte {
	at := len(dst)
	dst = slices.Grow(dst, headerLen+n)[:at+headerLen+n]
	binary.BigEndian.PutUint32(dst[at:], uint32(n))
	if wrote, err := m.MarshalToSizedBufferVT(dst[at+headerLen:]); err != nil || wrote != n {
		panic(fmt.Sprintf("proto: a message of %d bytes was encoded as %d: %v", n, wrote, err))
	}
	return dst
}

// NextFrame splits buf after the first frame, and returns that frame's message. If the frame is
// incomplete, frame is nil and rest is buf. An empty message is not nil. If the length in the
// header exceeds max bytes, the error is ErrFrameTooBig, even before the message arrives.
func NextFrame(buf []byte, max int) (frame, rest []byte, err error) {
	if len(buf) < headerLen {
		return nil, buf, nil
	}
	n := binary.BigEndian.Uint32(buf)
	if uint64(n) > uint64(max) {
		if n>>16 == beginsTLS {
			return nil, buf, fmt.Errorf("%w: it begins as TLS does, but TLS is not enabled here", ErrFrameTooBig)
		}
		if beginsHTTP(buf) {
			return nil, buf, ErrHTTP
		}
		return nil, buf, fmt.Errorf("%w: %d bytes, and %d is the limit", ErrFrameTooBig, n, max)
	}

	end := headerLen + int(n)
	if len(buf) < end {
		return nil, buf, nil
	}
	return buf[headerLen:end:end], buf[end:], nil
}

// beginsHTTP reports whether a connection begins like a request by HTTP.
func beginsHTTP(buf []byte) bool {
	switch string(buf[:headerLen]) {
	case "GET ", "HEAD", "POST", "PUT ", "DELE", "OPTI", "PATC", "CONN", "PRI ":
		return true
	}
	return false
}

// Text returns a message as one line for logs and people. Programs must not parse it, because the
// format may change.
func Text(m protoiface.MessageV1) string { return m.String() }
