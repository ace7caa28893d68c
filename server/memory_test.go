package server

import (
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// startSmall returns a server whose clients may keep so many bytes. It has the user "u", and a short history.
func startSmall(t *testing.T, memory int) *twins {
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	w := &twins{t: t, all: newTestServer(t)}
	w.all.node = newTestNode(t, store.Config{HistoryBytes: 1 << 20})
	w.all.listen(t, func(cfg *Config) { cfg.Secrets, nodeOf(cfg).Most.Memory = secrets, memory })
	w.setRules("write /**")
	return w
}

// dialAdmin returns a connection with the read-write secret, which has another account than the user's.
func (w *twins) dialAdmin() *client {
	c := dial(w.t, w.all)
	c.send(a(present).value("rw"))
	c.expect("flags 3")
	return c
}

func (w *twins) usedByUser() int {
	return int(w.all.srv.limits.Ledger.UsedBy(api.OwnerOf("u", netip.Addr{})))
}

// heapAndStacks returns the bytes of live objects and of stacks.
func heapAndStacks() int {
	runtime.GC() // a pool keeps its items through one collection
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

// costlyGlob returns a glob that takes much more memory than its text.
func costlyGlob() string {
	return "/*" + strings.Repeat("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789", 16)
}

// A user who leaks watches is refused before they exceed the memory. It can still connect and renew a
// session, and other clients can still watch.
//
// Promise: memory-has-an-owner
func TestLeakedWatchesFitTheMemory(t *testing.T) {
	const memory = 8 << 20
	for _, glob := range []string{"/a/*", costlyGlob()} {
		w := startSmall(t, memory)
		before, watches := heapAndStacks(), int32(0)
		var answer *proto.Response
		for answer.GetErrDetail() == "" {
			watches++
			w.user.send(a(watch).tag(watches).path(glob), a(self))
			answer = w.user.recv()
		}
		assert.T(t, strings.HasPrefix(answer.GetErrDetail(), "node full: this user's"), answer)
		grown := heapAndStacks() - before
		assert.T(t, memory/8 < grown && grown < memory, grown, watches)
		assert.T(t, strings.Contains(fmt.Sprint(w.all.log.all()), "user u holds"), w.all.log.all())

		same, other := w.dialUser(), w.dialAdmin()
		same.send(a(checkin).tag(1).path("s").rev(0))
		same.recvOK()
		other.send(a(watch).tag(1).path("/a/*"))
		other.expectQuiet()

		w.user.in.Close()
		same.in.Close()
		poll.Until(t, "the account is empty", func() bool { return w.usedByUser() == 0 })
	}
}

// Clients that do not read would each keep a tree. They are disconnected when those are too many. A client of
// another user, which keeps less, stays.
//
// Promise: slow-clients-are-disconnected
func TestStalledReadersFitTheMemory(t *testing.T) {
	t.Run("small values", func(t *testing.T) { testStalledReaders(t, 1100, 10_000) })
	t.Run("large values", func(t *testing.T) { testStalledReaders(t, 100, 100_000) })
}

func testStalledReaders(t *testing.T, files, size int) {
	const memory, readers = 32 << 20, 8
	w := startSmall(t, memory)
	h, r := w.all, reaper{srv: w.all.srv}
	writeAll := func() {
		for i := range files {
			h.node.write(t, set(t, fmt.Sprint("/a/", i), strings.Repeat("x", size)))
		}
	}
	stall := func(c *client) {
		assert.Equal(t, nil, c.conn.(*net.TCPConn).SetReadBuffer(64<<10))
		c.send(a(walk).path("/a/*"))
		c.recvOK()
		writeAll()
	}
	writeAll()
	before, other := heapAndStacks(), w.dialAdmin()
	stall(other)
	for range readers {
		stall(w.dialUser())
	}

	poll.Until(t, "the old trees fit", func() bool {
		r.limitMemory()
		return heapAndStacks()-before < memory
	})
	assert.T(t, strings.Contains(fmt.Sprint(h.log.all()), "user u keeps"), h.log.all())
	for range files {
		other.recvOK()
	}
}

// Requests whose responses are never read are charged as they arrive, so the server stops reading in time.
func TestUnreadRequestsAreThrottled(t *testing.T) {
	const memory, conns = 4 << 20, 4
	w := startSmall(t, memory)
	for i := range 8 {
		w.all.node.write(t, set(t, fmt.Sprint("/a/", i), strings.Repeat("x", 1_000_000)))
	}
	var flood []byte
	for _, q := range slices.Concat(times(maxWorkers, a(walk).path("/a/*")), times(500, a(walk).path(costlyGlob()))) {
		flood = proto.AppendFrame(flood, &q.m)
	}

	before := heapAndStacks()
	defer w.all.hold()() // so that all requests stay open
	for range conns {
		go w.dialUser().conn.Write(flood) // it ends with the connection
	}
	poll.Until(t, "all wait for the memory", func() bool {
		full := 0
		for c := range w.all.conns() {
			c.mu.Lock()
			if c.isThrottledLocked() {
				full++
			}
			c.mu.Unlock()
		}
		return full == conns
	})
	grown := heapAndStacks() - before
	assert.T(t, grown < memory, grown)
}

// While a client does not read, its watches leave their changes in the history.
func TestWatchesOfStalledClientTakeNoChanges(t *testing.T) {
	const watches, files = 500, 500
	h := start(t, nil)
	c := dial(t, h)
	for i := range int32(watches) {
		c.send(a(watch).tag(i).path("/a/*"))
	}
	c.expectQuiet()
	h.node.write(t, set(t, "/big", strings.Repeat("x", 1_000_000)))
	c.send(times(40, a(get).path("/big"))...)
	var served *conn
	for served = range h.conns() {
		poll.Until(t, "the client is stalled", func() bool { return served.blocked.Load() == maxWorkers })
	}

	before, writes := heapAndStacks(), make([][]byte, files)
	for i := range writes {
		writes[i] = set(t, fmt.Sprint("/a/", i), "")
	}
	h.node.write(t, writes...)
	grown := heapAndStacks() - before
	assert.T(t, grown < watches*api.WatchBytes, grown)
	for range 40 + watches {
		c.recvOK()
	}
}

// The table of requests shrinks as far as its outstanding requests allow, and they keep their indexes.
func TestRequestTableShrinks(t *testing.T) {
	var s requestTable
	for tag := range int32(100) {
		s.acquire(tag, true, proto.Request_GET)
	}
	for i := range int32(100) {
		if i != 20 {
			s.release(i)
		}
	}
	s.shrink()
	assert.Equal(t, 32, len(s.all))
	for tag := range int32(100) {
		assert.Equal(t, s.acquire(1000+tag, true, proto.Request_GET), s.find(1000+tag))
	}
	assert.Equal(t, int32(20), s.find(20))
}

// After a long request, a connection keeps its larger buffer only while its user has memory to spare.
func TestIdleConnectionsFitTheMemory(t *testing.T) {
	const memory, conns = 2 << 20, 70
	w := startSmall(t, memory)
	var all []*client
	for range conns {
		all = append(all, w.dialUser())
	}
	for _, c := range all {
		c.send(a(self).value(strings.Repeat("x", 60_000)))
		c.recvOK()
	}
	poll.Until(t, "the connections fit", func() bool { return w.usedByUser() <= memory })
}
