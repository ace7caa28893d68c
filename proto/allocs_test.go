//go:build !race && !msan && !asan

package proto

import (
	"io"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/alloctest"
)

// TestFrameAllocs: common messages are encoded and decoded without an allocation.
func TestFrameAllocs(t *testing.T) {
	check := func(name string, m Marshaler, decode func([]byte) error) {
		buf := AppendFrame(nil, m)
		alloctest.Check(t, "encode "+name, 0, 0, func() { buf = AppendFrame(buf[:0], m) })
		alloctest.Check(t, "decode "+name, 0, 0, func() {
			frame, _, err := NextFrame(buf, MaxFrame)
			if err == nil {
				err = decode(frame)
			}
			if err != nil {
				t.Fatal(err)
			}
		})
	}

	var c Call
	for _, q := range benchRequests {
		check("request "+q.msg, q.m, c.Decode)
	}

	var a Answer
	for _, r := range benchResponses {
		check("response "+r.msg, r.m, a.Decode)
	}
}

func TestLargeFrameAllocs(t *testing.T) {
	a, echo := tlsPair(t)
	go io.Copy(echo, echo)
	c := NewConn(a, ConnConfig{})
	defer c.Close()
	m := request(1, make([]byte, 100_000))
	alloctest.Check(t, "send and receive 100 kB over TLS", 30, 5000, func() {
		assert.Equal(t, nil, c.Queue(m))
		c.Flush()
		readFrames(t, c, 1)
	})
}
