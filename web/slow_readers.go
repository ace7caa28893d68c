package web

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/api"
)

// An answer stays in memory until its client has read it. If the answers of all clients, over TCP
// and HTTP, exceed their limit, the slow readers are disconnected, the one with the most bytes
// first. A reader is slow if it takes more than memoryCheck for chunk bytes, as over TCP. A large
// change is in memory once, so the watches that send it share its bytes.

// memoryCheck is the time between two checks of the memory that unread answers take. It is short,
// because that memory can fill up in seconds.
const memoryCheck = time.Second

// writeCounted passes p to the function write, at most chunk bytes at a time. Meanwhile len(p) counts
// toward the memory limit for unread answers. write must write to this connection, and may call
// writeCounted itself. c may be nil.
func (c *conn) writeCounted(p []byte, write func([]byte) (int, error)) (written int, err error) {
	counts := c != nil && c.unread.Load() == 0 && len(p) > 0
	if counts {
		c.source.Store(&p[0])
		defer c.source.Store(nil)
		defer c.unread.Store(0)
	}
	for written < len(p) && err == nil {
		if counts {
			c.partBegan.Store(int64(time.Since(c.set.began)))
			c.unread.Store(int64(len(p))) // All of p stays in memory until its last part is written.
		}
		var n int
		n, err = write(p[written:min(len(p), written+chunk)])
		written += n
	}
	return written, err
}

// endSlowReaders disconnects slow readers, the largest first, until the unread answers are within their
// limit. It counts these connections in ended.
func (s *connSet) endSlowReaders(ended *atomic.Int64) {
	type reader struct {
		*conn
		source *byte
		bytes  int
	}
	var readers, slow []reader
	sharers := make(map[*byte]int)
	for _, c := range s.list(func(c *conn) bool { return c.unread.Load() > 0 }) {
		r := reader{c, c.source.Load(), int(c.unread.Load())}
		readers = append(readers, r)
		sharers[r.source]++
	}

	all, now := 0, time.Since(s.began)
	for _, r := range readers {
		r.bytes /= sharers[r.source]
		all += r.bytes
		if now-time.Duration(r.partBegan.Load()) >= memoryCheck {
			slow = append(slow, r)
		}
	}

	slices.SortFunc(slow, func(a, b reader) int { return cmp.Compare(b.bytes, a.bytes) })
	for room := s.limits.UnreadRoom(api.HTTP, all); all > room && len(slow) > 0; slow = slow[1:] {
		all -= slow[0].bytes
		ended.Add(1)
		slow[0].cut()
	}
	s.limits.UnreadRoom(api.HTTP, all)
}
