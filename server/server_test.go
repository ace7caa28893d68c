package server

import (
	"context"
	"errors"
	"net"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// badListener returns the given errors from Accept.
type badListener struct {
	net.Listener
	fails []error
}

func (l *badListener) Accept() (net.Conn, error) {
	err := l.fails[0]
	l.fails = l.fails[1:]
	return nil, &net.OpError{Op: "accept", Err: err}
}

func TestServeTriesAgainUntilAnErrorLasts(t *testing.T) {
	h := start(t, nil)
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	lasting := errors.New("broken")
	err = h.srv.Serve(&badListener{inner, []error{syscall.EMFILE, syscall.ENFILE, lasting}})
	assert.T(t, errors.Is(err, lasting), err)
	assert.Equal(t, 2, len(h.log.all()))
	assert.T(t, strings.Contains(h.log.all()[0], "too many open files"), h.log.all()[0])
	_, err = net.Dial("tcp", inner.Addr().String())
	assert.T(t, err != nil, "it is closed")
}

// TestShutdownIsBoundByItsContext: Shutdown does not wait longer than its context for a connection.
func TestShutdownIsBoundByItsContext(t *testing.T) {
	h := start(t, nil)
	dial(t, h).expectQuiet()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	h.srv.live.Add(1) // a connection that does not end
	assert.Equal(t, context.Canceled, h.srv.Shutdown(ctx))
	h.srv.live.Done()
}

// The memory for incomplete requests has a limit. The oldest one makes room for others.
func TestHalfLargeRequestsMakeRoom(t *testing.T) {
	h := start(t, func(cfg *Config) { nodeOf(cfg).Most.Buffers = 8 << 20 })
	large := proto.AppendFrame(nil, &a(write).path("/a").rev(-1).value(strings.Repeat("x", store.MaxValueOfFormat0)).m)
	var half []*client
	for i := range int64(10) { // a buffer of 1 MiB each
		c := dial(t, h)
		c.raw(large[:len(large)-1000])
		half = append(half, c)
		poll.Until(t, "it has arrived", func() bool {
			return h.srv.cfg.Counts.Clients.Received.Load() == (i+1)*int64(len(large)-1000)
		})
	}

	poll.Until(t, "the first ones have ended", func() bool { return h.srv.cfg.Counts.Ended.Crowded.Load() == 2 })
	whole := dial(t, h)
	whole.raw(large)
	whole.expect("flags 3 rev 1")
	half[9].raw(large[len(large)-1000:])
	half[9].expect("flags 3 rev 2")
	half[0].expectEnd()
}

// A silent client takes no memory for the large requests that it has made.
func TestSilentClientsHoldLittle(t *testing.T) {
	h := start(t, nil)
	const clients = 10
	large := a(write).path("/a").rev(0).session(strings.Repeat("x", proto.MaxValue)) // which SET ignores
	before := heap()
	for range clients {
		c := dial(t, h)
		for range 2 {
			c.send(large)
			c.recv()
		}
	}
	poll.Until(t, "their memory is given back", func() bool { return heap() < before+clients*proto.MaxValue/4 })
	runtime.KeepAlive(large) // it counts in before
}

// heap returns how many bytes of the heap are in use.
func heap() int {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}
