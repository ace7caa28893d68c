package proto

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"

	"github.com/bmizerany/assert"
)

// fillNetwork queues and flushes until the network takes no more. The other end does not read.
func fillNetwork(t *testing.T, c *Conn) {
	t.Helper()
	for c.Pending() < 1<<20 {
		assert.Equal(t, nil, c.Queue(request(0, make([]byte, 100_000))))
		c.Flush()
	}
}

func TestFlushWritesAllThatIsQueued(t *testing.T) {
	onEach(t, ConnConfig{}, func(t *testing.T, c *Conn, other net.Conn) {
		for tag := range int32(3) {
			assert.Equal(t, nil, c.Queue(request(tag, nil)))
		}
		c.Flush()
		assert.Equal(t, []int32{0, 1, 2}, readFrames(t, NewConn(other, ConnConfig{}), 3))
	})
}

// TestWritersKeepTheirOrder runs many writers with values of all sizes. The reader sometimes stops,
// so that the network is full.
func TestWritersKeepTheirOrder(t *testing.T) {
	onEach(t, ConnConfig{MaxOutput: 256 << 20}, func(t *testing.T, c *Conn, other net.Conn) {
		writeAndCheck(t, c, other)
		assert.Equal(t, nil, c.Err())
	})
}

// writeAndCheck writes to c from many goroutines.
func writeAndCheck(t *testing.T, c *Conn, other net.Conn) {
	const writers, count = 8, 300
	value := make([]byte, count*count/2)
	var all sync.WaitGroup
	for w := range int32(writers) {
		all.Go(func() {
			for i := range int32(count) {
				if err := c.Queue(request(w*count+i, value[:i*i/2])); err != nil {
					t.Error(err)
				}
				c.Flush()
			}
		})
	}

	tags := readFrames(t, NewConn(other, ConnConfig{}), writers*count)
	all.Wait()
	var next [writers]int32
	for _, tag := range tags {
		assert.Equal(t, next[tag/count], tag%count, fmt.Sprint("writer ", tag/count))
		next[tag/count]++
	}
}

func TestSlowReaderIsEnded(t *testing.T) {
	const limit = 2 << 20
	onEach(t, ConnConfig{MaxOutput: limit}, func(t *testing.T, c *Conn, other net.Conn) {
		var err error
		for range 1000 {
			if err = c.Queue(request(1, make([]byte, 100_000))); err != nil {
				break
			}
			c.Flush()
			assert.T(t, c.Pending() <= limit)
		}
		assert.T(t, errors.Is(err, ErrSlowReader), err)
		assert.T(t, errors.Is(c.Read(), ErrSlowReader))
	})
}

func TestAwaitWaitsForTheMark(t *testing.T) {
	const mark, frames = 10_000, 500
	onEach(t, ConnConfig{Mark: mark}, func(t *testing.T, c *Conn, other net.Conn) {
		go func() {
			for tag := int32(0); tag < frames; {
				if c.TryQueue(request(tag, make([]byte, 50_000))) {
					tag++
				} else if err := c.Await(); err != nil {
					t.Error(err)
					return
				}
				if n := c.Pending(); n > mark+51_000 {
					t.Errorf("%d bytes wait", n)
				}
			}
			c.Flush()
		}()
		for i, tag := range readFrames(t, NewConn(other, ConnConfig{}), frames) {
			assert.Equal(t, int32(i), tag)
		}
	})
}

func TestTheOtherEndGoesAway(t *testing.T) {
	onEach(t, ConnConfig{Mark: 1}, func(t *testing.T, c *Conn, other net.Conn) {
		fillNetwork(t, c)
		other.Close()
		assert.T(t, c.Await() != nil)
		assert.T(t, c.Err() != nil)
	})
}

func TestQueueAndFlushAllocateNothing(t *testing.T) {
	a, b := tcpPair(t)
	defer b.Close()
	c := NewConn(a, ConnConfig{})
	defer c.Close()
	m, buf := request(1, make([]byte, 64)), make([]byte, 1<<10)
	round := func() {
		c.Queue(m)
		c.Flush()
		b.Read(buf)
	}
	round()
	round() // now both buffers are there
	assert.Equal(t, 0.0, testing.AllocsPerRun(100, round))
}

// TestLargeValuesAreNotCopied sends values of all sizes to slow readers, which must get them
// unchanged. A thousand connections that wait for the same large value must take no memory for it.
func TestLargeValuesAreNotCopied(t *testing.T) {
	value := make([]byte, 3*keepBuffer)
	for i := range value {
		value[i] = byte(i * i >> 8)
	}

	kept := string(value)
	sizes := []int{0, 10, keepBuffer, keepBuffer + 1, 2 * keepBuffer, 100, 3 * keepBuffer, 2*keepBuffer + 7}
	onEach(t, ConnConfig{MaxOutput: 256 << 20}, func(t *testing.T, c *Conn, other net.Conn) {
		const count = 400
		go func() {
			for i := range int32(count) {
				c.Queue(&Response{Tag: &i, Rev: new(int64(7)), Value: value[:sizes[int(i)%len(sizes)]], Len: new(i)})
				if i%3 > 0 {
					c.Flush()
				}
			}
			c.Flush()
		}()

		in := NewConn(other, ConnConfig{})
		for i := range int32(count) {
			frame, ok := in.Next()
			for ; !ok; frame, ok = in.Next() {
				assert.Equal(t, nil, in.Read())
			}
			var a Answer
			assert.Equal(t, nil, a.Decode(frame))
			assert.T(t, a.Tag == i && a.Rev == 7 && a.Len == i, a.Tag, i)
			assert.T(t, string(a.Value) == kept[:sizes[int(i)%len(sizes)]], i)
		}
	})

	assert.T(t, string(value) == kept)
	a, b := net.Pipe()
	defer b.Close()
	c := NewConn(a, ConnConfig{})
	defer c.Close()
	m := &Response{Value: value}
	assert.T(t, testing.AllocsPerRun(1, func() { c.Queue(m) }) < 4)
	assert.T(t, cap(c.output.queued.own) < 100, cap(c.output.queued.own))
}
