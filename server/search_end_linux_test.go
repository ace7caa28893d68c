package server

import (
	"encoding/binary"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// An administrator's long read ends before its first response if the client closes the connection
// without CANCEL. A client that closes only its sending half gets the response.
func TestLongReadEndsWithItsConnection(t *testing.T) {
	const files = 4 * rights.SearchPart
	h := start(t, nil)
	h.node.write(t, set(t, "/ctl/format", "1"))
	first := h.node.store.View().Applied()
	var fill [][]byte
	for i := range files {
		fill = append(fill, set(t, fmt.Sprintf("/d/%05d", i), ""))
	}
	h.node.write(t, fill...)
	rev := h.node.store.View().Applied()
	h.node.write(t, txnOf(t, []store.Step{{Kind: store.DelRange, Path: "/d", Rev: store.Clobber}}))

	for name, read := range map[string]func() *ask{
		"a size":        func() *ask { return a(stat).path("/d").rev(rev) },
		"a single name": func() *ask { return a(getdir).path("/d").offset(files - 1).rev(rev) },
		"a walk":        func() *ask { return a(walk).path("/d/*x").rev(rev) },
		"a count":       func() *ask { return a(walk).path("/d/*x").page("", "", "", proto.Page_COUNT).rev(rev) },
	} {
		t.Run(name, func(t *testing.T) {
			// The read can finish before the close arrives. So each attempt takes an earlier revision,
			// which the store has not cached.
			poll.Until(t, "a probe ends the read", func() bool {
				rev--
				c := dial(t, h)
				c.send(a(self))
				c.recvOK()
				var served *conn
				for served = range h.conns() {
				}
				c.send(read())
				c.conn.Close()
				poll.Until(t, "the connection is gone", func() bool { return len(h.conns()) == 0 })
				return strings.HasPrefix(served.pc.Err().Error(), "probe:")
			})
		})
	}

	c := dial(t, h)
	c.send(a(stat).path("/d").rev(first + files/2))
	c.closeWrite()
	assert.Equal(t, int32(files/2), c.recvOK().GetLen())
	c.expectEnd()
}

// Throttled searches end when their client closes the connection, without another response that could fail.
func TestThrottledSearchesEndWithTheirConnection(t *testing.T) {
	w := withLongSearches(t)
	for name, search := range longSearches() {
		c := w.dialUser()
		for tag := range int32(3 * maxWorkers) {
			c.send(search.tag(tag))
		}
		poll.Until(t, name+" waits", func() bool { return w.searching() == maxWorkers })
		c.conn.Close()
		poll.Until(t, name+" has ended", func() bool { return len(w.all.conns()) == 1 })
	}
}

// searching counts the workers of the first server.
func (w *twins) searching() (n int) {
	for c := range w.all.conns() {
		c.mu.Lock()
		n += c.cheapJobs.workers + c.expensiveJobs.workers
		c.mu.Unlock()
	}
	return n
}

// A half-closed client gets whole frames or none, wherever a search among hidden files is at that moment.
func TestProbeIsFollowedByResponse(t *testing.T) {
	w := withHiddenFiles(t)
	for name, search := range longSearches() {
		c := w.dialUser()
		c.send(search)
		c.closeWrite()
		rest, err := io.ReadAll(c.conn)
		assert.Equal(t, nil, err)
		for len(rest) >= 4 {
			rest = rest[4+binary.BigEndian.Uint32(rest):]
		}
		assert.Equal(t, 0, len(rest), name)
	}
}
