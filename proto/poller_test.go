package proto

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
)

// TestPolledEcho uses many connections, and sends frames of all sizes in pieces of all sizes.
func TestPolledEcho(t *testing.T) {
	p, _ := startPoller(t, idle)
	var all sync.WaitGroup
	for seed, shape := range []struct{ conns, frames, most, piece int }{
		{2, 40, 60, 1}, // byte by byte
		{20, 300, 100, 40},
		{20, 100, 5_000, 9_000},
		{5, 20, 200_000, 100_000},
		{2, 2, MaxFrame, 1 << 20},
	} {
		for k := range shape.conns {
			_, other := polledPair(t, p, ConnConfig{})
			rnd := rand.New(rand.NewPCG(uint64(seed), uint64(k)))
			msgs, wire := frames(rnd, shape.frames, shape.most)
			all.Go(func() { writePieces(t, other, wire, rnd, shape.piece) })
			all.Go(func() { expectFrames(t, NewConn(other, ConnConfig{}), msgs) })
		}
	}
	all.Wait()
}

// writePieces writes b in pieces of random sizes.
func writePieces(t *testing.T, other net.Conn, b []byte, rnd *rand.Rand, most int) {
	for len(b) > 0 {
		n := min(1+rnd.IntN(most), len(b))
		if _, err := other.Write(b[:n]); err != nil {
			t.Error(err)
			return
		}
		b = b[n:]
	}
}

// After all complete frames, the input ends with the same error as that of Read.
func TestPolledInputEnds(t *testing.T) {
	p, _ := startPoller(t, idle)
	for name, row := range map[string]struct {
		bytes []byte
		want  error
	}{
		"at once":        {nil, io.EOF},
		"after a frame":  {AppendFrame(nil, raw("abc")), io.EOF},
		"within a frame": {[]byte{0, 0, 0, 9, 1}, io.ErrUnexpectedEOF},
		"within a head":  {[]byte{0, 0}, io.ErrUnexpectedEOF},
		"too big":        {append(AppendFrame(nil, raw("abc")), 0xff, 0xff, 0xff, 0xff), ErrFrameTooBig},
	} {
		t.Run(name, func(t *testing.T) {
			h, other := polledPair(t, p, ConnConfig{})
			other.Write(row.bytes)
			other.(interface{ CloseWrite() error }).CloseWrite()
			err := h.ends(t)
			assert.T(t, errors.Is(err, row.want), err)
			io.Copy(io.Discard, other) // until the poller has ended it
			assert.T(t, h.c.Err() != nil)
		})
	}
}

// Requests that arrive together with the end of the input are answered.
func TestPolledHalfClose(t *testing.T) {
	p, _ := startPoller(t, idle)
	for range 50 {
		h, other := polledPair(t, p, ConnConfig{})
		_, wire := frames(rand.New(rand.NewPCG(1, 2)), 100, 500)
		go func() {
			other.Write(wire)
			other.(interface{ CloseWrite() error }).CloseWrite()
		}()
		got, err := io.ReadAll(other)
		assert.Equal(t, nil, err)
		assert.T(t, bytes.Equal(wire, got), len(got))
		assert.Equal(t, io.EOF, h.ends(t))
	}
}

func TestPolledReset(t *testing.T) {
	p, _ := startPoller(t, idle)
	h, other := polledPair(t, p, ConnConfig{})
	expectEcho(t, other, "hello")
	other.(*net.TCPConn).SetLinger(0)
	other.Close()
	assert.T(t, h.ends(t) != nil)
}

// Close ends the handler, and a caller that waits for room.
func TestPolledClose(t *testing.T) {
	p, _ := startPoller(t, idle)
	for name, prepare := range map[string]func(t *testing.T, h *echo, other net.Conn){
		"idle":           func(t *testing.T, h *echo, other net.Conn) { expectEcho(t, other, "hello") },
		"just added":     func(*testing.T, *echo, net.Conn) {},
		"within a frame": func(_ *testing.T, _ *echo, other net.Conn) { other.Write([]byte{0, 0, 0, 9, 1}) },
		"output waits":   func(t *testing.T, h *echo, _ net.Conn) { fillNetwork(t, h.c) },
		"not read": func(t *testing.T, h *echo, other net.Conn) {
			h.jam(t, other, bytes.Repeat(AppendFrame(nil, make(raw, 1000)), 20_000))
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, other := polledPair(t, p, ConnConfig{})
			prepare(t, h, other)
			awaits := make(chan error)
			go func() {
				for h.c.Await() == nil {
					runtime.Gosched()
				}
				awaits <- h.c.Err()
			}()

			h.c.Close()
			assert.Equal(t, net.ErrClosed, h.ends(t))
			assert.Equal(t, net.ErrClosed, <-awaits)
			assert.Equal(t, net.ErrClosed, h.c.Queue(raw("late")))
			h.c.Flush()
			h.c.Kick()
			_, err := io.Copy(io.Discard, other)
			assert.T(t, !errors.Is(err, os.ErrDeadlineExceeded), err)
		})
	}
}

// TestCloseWhileAllGoOn closes many connections while they are added, read and written.
func TestCloseWhileAllGoOn(t *testing.T) {
	p, _ := startPoller(t, idle)
	var all sync.WaitGroup
	for range 300 {
		a, b := tcpPair(t)
		h := newEcho(t, NewConn(a, ConnConfig{}))
		all.Go(func() {
			if p.Add(h.c, h) == nil {
				h.ends(t)
			}
		})

		all.Go(func() { b.Write(AppendFrame(nil, make(raw, 10_000))) })
		all.Go(func() {
			h.c.Queue(make(raw, 10_000))
			h.c.Flush()
		})

		all.Go(func() {
			runtime.Gosched()
			h.c.Close()
			io.Copy(io.Discard, b)
			b.Close()
		})
	}
	all.Wait()
}

// raw is a message with any bytes.
type raw []byte

func (m raw) SizeVT() int                                  { return len(m) }
func (m raw) MarshalToSizedBufferVT(b []byte) (int, error) { return copy(b, m), nil }

// startPoller runs a poller until the returned function is called, or until the test ends.
func startPoller(t *testing.T, after func() bool) (p *Poller, stop func()) {
	t.Helper()
	p, err := NewPoller(after)
	if errors.Is(err, ErrNotPolled) {
		t.Skip(err)
	}

	assert.Equal(t, nil, err)
	ended := make(chan struct{})
	go func() {
		p.Run()
		close(ended)
	}()

	stop = func() {
		p.Close()
		<-ended
	}
	t.Cleanup(stop)
	return p, stop
}

// idle is an after function without work.
func idle() bool { return false }

// echo is a Handler that sends all frames back.
type echo struct {
	c   *Conn
	end chan error
}

func (h *echo) Input() (again bool, err error) {
	again, err = h.round()
	if err != nil {
		h.end <- err
	}
	return again, err
}

func (h *echo) round() (ok bool, err error) {
	if ok, err := h.c.TryAwait(); !ok {
		return false, err
	}
	ok, err = h.c.InputReady()
	for frame, more := h.c.Next(); more; frame, more = h.c.Next() {
		h.c.Queue(raw(frame))
	}
	h.c.Flush()
	return ok, err
}

// polledBy returns a function that connects two ends, both with a poller.
var polledBy = tcpPair

// polledPair returns a connection of p with an echo, and the plain other end.
func polledPair(t *testing.T, p *Poller, cfg ConnConfig) (h *echo, other net.Conn) {
	t.Helper()
	a, b := polledBy(t)
	t.Cleanup(func() { b.Close() })
	b.SetDeadline(time.Now().Add(time.Minute))
	h = newEcho(t, NewConn(a, cfg))
	assert.Equal(t, nil, p.Add(h.c, h))
	return h, b
}

func newEcho(t *testing.T, c *Conn) *echo {
	t.Cleanup(func() { c.Close() })
	return &echo{c, make(chan error, 1)}
}

// ends waits until a handler's input ends, and returns the reason.
func (h *echo) ends(t *testing.T) error {
	t.Helper()
	select {
	case err := <-h.end:
		return err
	case <-time.After(time.Minute):
		t.Fatal("the handler was not told of the end")
		return nil
	}
}

// frames returns n random messages, and their encoding as frames.
func frames(rnd *rand.Rand, n, most int) (msgs []raw, wire []byte) {
	pool := make(raw, 0, 2*most+8) // each message is a part of it
	for len(pool) < 2*most {
		pool = binary.LittleEndian.AppendUint64(pool, rnd.Uint64())
	}

	total := 0
	for range n {
		size := rnd.IntN(most + 1)
		msgs, total = append(msgs, pool[rnd.IntN(most+1):][:size]), total+headerLen+size
	}
	wire = make([]byte, 0, total)
	for _, m := range msgs {
		wire = AppendFrame(wire, m)
	}
	return msgs, wire
}

// expectFrames reads messages one by one, and compares them.
func expectFrames(t *testing.T, c *Conn, want []raw) {
	t.Helper()
	for i := 0; i < len(want); {
		frame, ok := c.Next()
		if !ok {
			if err := c.Read(); err != nil {
				t.Errorf("before message %d: %v", i, err)
				return
			}
			continue
		}
		if !bytes.Equal(want[i], frame) {
			t.Errorf("message %d has %d bytes, not those %d that were sent", i, len(frame), len(want[i]))
			return
		}
		i++
	}
}

// expectEcho checks that a connection is served.
func expectEcho(t *testing.T, other net.Conn, say string) {
	t.Helper()
	want := AppendFrame(nil, raw(say))
	_, err := other.Write(want)
	assert.Equal(t, nil, err)
	got := make([]byte, len(want))
	_, err = io.ReadFull(other, got)
	assert.Equal(t, nil, err)
	assert.Equal(t, want, got)
}

// barrier waits until p has processed all current events.
func barrier(t *testing.T, p *Poller) {
	t.Helper()
	_, other := polledPair(t, p, ConnConfig{})
	expectEcho(t, other, "these events and what came with them")
	expectEcho(t, other, "and that turn is over")
}

// descriptors returns how many files the process has open.
func descriptors(t *testing.T) int {
	all, err := os.ReadDir("/proc/self/fd")
	assert.Equal(t, nil, err)
	return len(all)
}

// The poller takes over a connection as soon as it can, and no data is lost.
func TestAddWhileOutputIsWritten(t *testing.T) {
	p, _ := startPoller(t, idle)
	a, b := tcpPair(t)
	defer b.Close()
	b.SetDeadline(time.Now().Add(time.Minute))
	h := newEcho(t, NewConn(a, ConnConfig{MaxOutput: 256 << 20}))
	var added atomic.Bool
	var adding sync.WaitGroup
	adding.Go(func() {
		for !added.Load() {
			err := p.Add(h.c, h)
			added.Store(err == nil)
			if err != nil && err != errWriting {
				t.Error(err)
				return
			}
			runtime.Gosched()
		}
	})

	writeAndCheck(t, h.c, b)
	adding.Wait()
	assert.Equal(t, ErrNotPolled, p.Add(h.c, h)) // once is enough
	expectEcho(t, b, "it is polled")
}

// Add fails while a goroutine writes output.
func TestAddRefusesWhileOutputWaits(t *testing.T) {
	p, _ := startPoller(t, idle)
	a, b := tcpPair(t)
	defer b.Close()
	h := newEcho(t, NewConn(a, ConnConfig{}))
	fillNetwork(t, h.c)
	assert.Equal(t, errWriting, p.Add(h.c, h))
	go io.Copy(io.Discard, b)
	h.c.Await()
	for err := errWriting; err != nil; err = p.Add(h.c, h) {
		assert.Equal(t, errWriting, err)
		runtime.Gosched()
	}
}

// The poller processes frames that were read before, and the first half of a frame.
func TestAddTakesWhatIsBuffered(t *testing.T) {
	p, _ := startPoller(t, idle)
	a, b := tcpPair(t)
	defer b.Close()
	h := newEcho(t, NewConn(a, ConnConfig{}))
	msgs, wire := frames(rand.New(rand.NewPCG(1, 2)), 3, 50)
	half := len(wire) - 2
	b.Write(wire[:half])
	assert.Equal(t, nil, h.c.Read())

	for h.c.input.w < half { // a read may bring less
		n, err := h.c.readSome(h.c.input.buf[h.c.input.w:])
		assert.Equal(t, nil, err)
		h.c.input.w += n
	}
	assert.Equal(t, nil, p.Add(h.c, h))
	b.Write(wire[half:])
	expectFrames(t, NewConn(b, ConnConfig{}), msgs)
}

// A frame is buffered already when the connection is added. The handler is called without any event
// from the network.
func TestAddWhereNoEventComes(t *testing.T) {
	p, _ := startPoller(t, idle)
	a, b := tcpPair(t)
	defer b.Close()
	c, h := NewConn(a, ConnConfig{}), counter{make(chan bool, 10)}
	defer c.Close()

	for n := 1; n > 0; { // behind the connection's back: else its output would wait
		var err error
		n, err = c.raw.TryWrite(make([]byte, 1<<20))
		assert.Equal(t, nil, err)
	}

	b.Write(AppendFrame(nil, raw("hello")))
	assert.Equal(t, nil, c.Read())
	assert.Equal(t, nil, p.Add(c, h))
	h.called(t)
}

func TestAddOfWhatCannotBePolled(t *testing.T) {
	p, _ := startPoller(t, idle)
	a, b := net.Pipe()
	defer b.Close()
	h := newEcho(t, NewConn(a, ConnConfig{}))
	assert.Equal(t, ErrNotPolled, p.Add(h.c, h))

	c, d := tcpPair(t)
	defer d.Close()
	h = newEcho(t, NewConn(c, ConnConfig{}))
	h.c.Close()
	assert.Equal(t, net.ErrClosed, p.Add(h.c, h))
}

// counter is a Handler that reads nothing, and reports each call.
type counter struct{ calls chan bool }

func (h counter) Input() (again bool, err error) {
	h.calls <- true
	return false, nil
}

// called waits for a call.
func (h counter) called(t *testing.T) {
	t.Helper()
	select {
	case <-h.calls:
	case <-time.After(time.Minute):
		t.Error("Input was not called")
	}
}

// Each Kick is followed by a call of Input, no matter what the poller is doing. There may be one
// more call, because of the kernel's first event after Add.
func TestKick(t *testing.T) {
	p, _ := startPoller(t, idle)
	var all sync.WaitGroup
	for range 4 {
		a, b := tcpPair(t)
		defer b.Close()
		c, h := NewConn(a, ConnConfig{}), counter{make(chan bool, 3)}
		defer c.Close()
		assert.Equal(t, nil, p.Add(c, h))
		h.called(t)
		all.Go(func() {
			for range 2000 {
				c.Kick()
				h.called(t)
			}
		})
	}
	all.Wait()
}

// greedy is a Handler that always asks for another call.
type greedy struct{ calls *atomic.Int64 }

func (h greedy) Input() (again bool, err error) {
	h.calls.Add(1)
	return true, nil
}

// A handler that always asks for another call gets it, and does not delay the others.
func TestAgain(t *testing.T) {
	p, _ := startPoller(t, idle)
	a, b := tcpPair(t)
	defer b.Close()
	c, h := NewConn(a, ConnConfig{}), greedy{new(atomic.Int64)}
	assert.Equal(t, nil, p.Add(c, h))
	for range 100 {
		_, other := polledPair(t, p, ConnConfig{})
		before := h.calls.Load()
		expectEcho(t, other, "hello")
		expectEcho(t, other, "again")
		assert.T(t, h.calls.Load() > before)
	}
}

// The after function is called after the input was processed, and again while it returns true.
func TestAfter(t *testing.T) {
	var calls atomic.Int64
	p, _ := startPoller(t, func() bool { return calls.Add(1)%5 != 0 })
	_, other := polledPair(t, p, ConnConfig{})
	for range 100 {
		before := calls.Load()
		expectEcho(t, other, "hello")
		poll.Until(t, "more calls, up to the last", func() bool {
			n := calls.Load()
			return n > before && n%5 == 0
		})
	}
}

// Close leaves the connections open, and may be called twice.
func TestPollerClose(t *testing.T) {
	before := descriptors(t)
	p, stop := startPoller(t, idle)
	h, other := polledPair(t, p, ConnConfig{})
	expectEcho(t, other, "hello")
	stop()
	h.c.Kick()
	assert.Equal(t, nil, h.c.Err())
	h.c.Queue(raw("written"))
	h.c.Flush()
	expectFrames(t, NewConn(other, ConnConfig{}), []raw{raw("written")})
	a, b := tcpPair(t)
	late := newEcho(t, NewConn(a, ConnConfig{}))
	assert.Equal(t, ErrNotPolled, p.Add(late.c, late))
	for _, c := range []io.Closer{h.c, other, late.c, b} {
		c.Close()
	}
	assert.Equal(t, before, descriptors(t))
}

// Close must not close the same descriptor numbers again, as other files may have them by then.
func TestPollerClosesOnce(t *testing.T) {
	p, stop := startPoller(t, idle)
	stop()
	var pairs [5][2]net.Conn
	for i := range pairs {
		pairs[i][0], pairs[i][1] = tcpPair(t)
	}

	p.Close()
	for _, pair := range pairs {
		for i, c := range pair {
			c.(*net.TCPConn).CloseWrite()
			got, err := io.ReadAll(pair[1-i])
			assert.Equal(t, nil, err)
			assert.Equal(t, "", string(got))
		}
		pair[0].Close()
		pair[1].Close()
	}
}

// The poller drops connections that ended, even while it sleeps.
func TestPollerForgets(t *testing.T) {
	const conns = 100
	p, _ := startPoller(t, idle)
	var freed atomic.Int64
	for range conns {
		a, b := tcpPair(t)
		h := &echo{NewConn(a, ConnConfig{}), make(chan error, 1)}
		assert.Equal(t, nil, p.Add(h.c, h))
		expectEcho(t, b, "hello")
		b.Close()
		runtime.AddCleanup(h.c, func(int) { freed.Add(1) }, 0)
	}

	poll.Until(t, "all are freed", func() bool {
		runtime.GC()
		return freed.Load() == conns
	})
}
