package proto

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
)

func TestRoundTrip(t *testing.T) {
	begun := time.Now()
	a, b := tcpPair(t)
	defer b.Close()
	c := NewConn(a, ConnConfig{})
	took := c.RoundTrip()
	assert.T(t, took > 0 && took <= time.Since(begun), took) // the kernel has measured the handshake
	c.Close()
	assert.Equal(t, time.Duration(0), c.RoundTrip())

	p, _ := net.Pipe()
	assert.Equal(t, time.Duration(0), NewConn(p, ConnConfig{}).RoundTrip())
}

// probedPairs runs a test with and without TLS, and with and without a poller.
func probedPairs(t *testing.T, test func(t *testing.T, c *Conn, other net.Conn)) {
	p, _ := startPoller(t, idle)
	for _, name := range []string{"tcp", "tls"} {
		for _, isPolled := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", polled ", isPolled), func(t *testing.T) {
				a, other := transports[name](t)
				c := NewConn(a, ConnConfig{})
				defer c.Close()
				defer other.Close()
				other.SetDeadline(time.Now().Add(time.Minute))
				if isPolled {
					assert.Equal(t, nil, p.Add(c, deaf{}))
				}
				assert.Equal(t, nil, c.Probe())
				assert.Equal(t, int64(0), c.cfg.Traffic.Sent.Load())
				test(t, c, other)
			})
		}
	}
}

// deaf is a handler that reads nothing.
type deaf struct{}

func (deaf) Input() (again bool, err error) { return false, nil }

func TestProbeFindsClosedConnection(t *testing.T) {
	probedPairs(t, func(t *testing.T, c *Conn, other net.Conn) {
		other.Close()
		poll.Until(t, "the probe fails", func() bool { return c.Probe() != nil })
		assert.T(t, errors.Is(c.Err(), syscall.ECONNRESET), c.Err())
	})
}

// Probes change no byte that a half-closed client receives, also next to values that are not copied.
func TestProbeKeepsFrames(t *testing.T) {
	probedPairs(t, func(t *testing.T, c *Conn, other net.Conn) {
		wire := other
		if sealed, ok := other.(*tls.Conn); ok {
			wire = sealed.NetConn().(*heldOutput).Conn
		}
		assert.Equal(t, nil, wire.(*net.TCPConn).CloseWrite())
		poll.Until(t, "the client is silent", c.Silent)

		sizes := []int{1, 2 * keepBuffer, MaxFrame - 100, 2 * keepBuffer, 0, MaxFrame - 100, 5}
		for i, size := range sizes {
			for range i % 3 {
				assert.Equal(t, nil, c.Probe())
			}
			assert.Equal(t, nil, c.Queue(&Response{Value: bytes.Repeat([]byte{byte(i)}, size)}))
		}
		c.Flush()

		for i, size := range sizes {
			var length uint32
			assert.Equal(t, nil, binary.Read(other, binary.BigEndian, &length))
			assert.T(t, length <= MaxFrame, i, length)
			frame, got := make([]byte, length), new(Response)
			_, err := io.ReadFull(other, frame)
			assert.Equal(t, nil, errors.Join(err, got.UnmarshalVT(frame)))
			assert.T(t, bytes.Equal(bytes.Repeat([]byte{byte(i)}, size), got.Value), i)
		}
		assert.Equal(t, nil, c.Drain())
	})
}
