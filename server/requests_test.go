package server

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/proto"
)

// hold stops the node from agreeing on anything until the returned function is called.
func (h *testServer) hold() (release func()) {
	h.node.set(func() { h.node.hold = true })
	return func() { h.node.set(func() { h.node.hold = false }) }
}

func TestTagInUse(t *testing.T) {
	h := startFilled(t)
	c := dial(t, h)
	release := h.hold()
	c.send(a(get).tag(1).path("/a"), a(get).tag(1).path("/d/x"), a(write).tag(2).path("/n").rev(-1), a(nop).tag(2),
		a(cancel).tag(1).otherTag(2), a(77).tag(2))
	c.expect("tag 1 flags 3 TAG_IN_USE",
		"tag 2 flags 3 TAG_IN_USE", "tag 1 flags 3 TAG_IN_USE", "tag 2 flags 3 TAG_IN_USE")
	c.send(a(watch).tag(3).path("/q"), a(self).tag(3))
	c.expect("tag 3 flags 3 TAG_IN_USE")
	release()
	got := map[string]bool{show(c.recv()): true, show(c.recv()): true}
	if !got[`tag 1 flags 3 rev 5 value "three"`] || !got["tag 2 flags 3 rev 8"] {
		t.Error(got)
	}
	c.send(a(nop).tag(1), a(nop).tag(2)) // the tags are free again
	c.expect("tag 1 flags 3", "tag 2 flags 3")
}

func TestWithoutATagNoneIsInUse(t *testing.T) {
	h := startFilled(t)
	c := dial(t, h)
	release := h.hold()
	c.send(a(nop), a(nop), a(nop).tag(0))
	c.send(a(cancel).tag(1).otherTag(0), a(cancel).tag(2).otherTag(0))
	c.expect("tag 1 flags 3", "tag 2 flags 3 OTHER (unknown tag)")
	release()
	c.expect("flags 3", "flags 3")
	c.expectQuiet()
}

func TestCancel(t *testing.T) {
	h := startFilled(t)
	check(t, h, []row{
		one("unknown tag", a(cancel).otherTag(1), "flags 3 OTHER (unknown tag)"),
		one("no tag", a(cancel), "flags 3 OTHER (unknown tag)"),
		one("itself", a(cancel).otherTag(7), "flags 3 OTHER (unknown tag)"),
	})

	for _, r := range []row{
		one("WATCH", a(watch).path("/**")),
		one("WAIT", a(wait).path("/**").rev(100)),
		one("GET of the future", a(get).path("/a").rev(100)),
		one("GETDIR of the future", a(getdir).path("/").rev(100)),
		one("SET", a(write).path("/n").rev(-1)),
		one("DEL", a(remove).path("/n").rev(-1)),
		one("NOP", a(nop)),
		one("GET", a(get).path("/a")),
		one("REV", a(rev)),
		one("WALK", a(walk).path("/**")),
	} {
		t.Run(r.name, func(t *testing.T) {
			c := dial(t, h)
			release := h.hold()
			c.send(r.ask.tag(1), a(cancel).tag(2).otherTag(1), a(cancel).tag(3).otherTag(1))
			c.expect("tag 2 flags 3", "tag 3 flags 3 OTHER (unknown tag)")
			c.send(a(self).tag(1)) // its tag is free
			c.expect(`tag 1 flags 3 value "0123456789abcdef"`)
			release()
			h.node.write(t, set(t, "/change", ""))
			c.expectQuiet()
			c.expectSlots(h, 0)
		})
	}
	if v, _ := h.node.store.View().Get("/n"); v != nil {
		t.Error("/n was to be written, and then deleted")
	}
}

// expectSlots waits until this client's connection, the only one of the server, has n outstanding
// requests.
func (c *client) expectSlots(h *testServer, n int) {
	c.tb.Helper()
	poll.Until(c.tb, fmt.Sprint(n, " outstanding"), func() bool {
		for sc := range h.conns() {
			if sc.pc.RemoteAddr().String() == c.conn.LocalAddr().String() {
				return sc.cfg.MaxOutstanding-sc.freeRequests() == n
			}
		}
		return false
	})
}

func (h *testServer) conns() map[*conn]bool {
	h.srv.mu.Lock()
	defer h.srv.mu.Unlock()
	all := make(map[*conn]bool)
	for c := range h.srv.conns {
		all[c] = true
	}
	return all
}

// TestCancelDuringAStream: a stream that is cancelled sends nothing after that.
func TestCancelDuringAStream(t *testing.T) {
	h := start(t, nil)
	for i := range 2000 {
		h.node.write(t, set(t, fmt.Sprintf("/f%d", i), strings.Repeat("x", 10_000)))
	}

	c := dial(t, h)
	c.send(a(walk).tag(1).path("/**"))
	c.recv()
	c.send(a(cancel).tag(2).otherTag(1))
	n := 1
	r := c.recv()
	for ; r.GetTag() == 1; r = c.recv() {
		n++
	}

	if show(r) != "tag 2 flags 3" || n >= 2000 {
		t.Errorf("%s after %d", show(r), n)
	}
	c.expectQuiet()
	c.expectSlots(h, 0)
}

// TestOutstandingLimit: the server does not read the connection at the limit, and continues below
// it.
func TestOutstandingLimit(t *testing.T) {
	const limit, all = 10, 35
	h := start(t, func(cfg *Config) { cfg.MaxOutstanding, nodeOf(cfg).Most.ConnWatches = limit, 5 })
	c := dial(t, h)
	release := h.hold()
	for tag := range int32(all) {
		c.send(a(nop).tag(tag))
	}

	proposed := func() (n int) {
		h.node.set(func() { n = h.node.proposed })
		return n
	}

	poll.Until(t, "all that may be are outstanding", func() bool { return proposed() == limit })
	release()
	for tag := range all {
		c.expect(fmt.Sprintf("tag %d flags 3", tag))
	}
	assert.Equal(t, all, proposed())
}

// TestWritingLimit: the size of unanswered writes has a limit that works in the same way.
func TestWritingLimit(t *testing.T) {
	checkWritingLimit(t, 1<<20, func(cfg *Config) { cfg.MaxWriting = 1 << 20 })
}

func TestWritingLimitWhileCongested(t *testing.T) {
	checkWritingLimit(t, congestedRequests*100_000, func(cfg *Config) {
		cfg.Congested = new(atomic.Bool)
		cfg.Congested.Store(true)
	})
}

func checkWritingLimit(t *testing.T, limit int, configure func(*Config)) {
	const size, all = 100_000, 100
	h := start(t, configure)
	c := dial(t, h)
	poll.Until(t, "the client counts as remote", func() (found bool) {
		for sc := range h.conns() {
			sc.mu.Lock()
			sc.isLocal, found = false, true
			sc.mu.Unlock()
		}
		return found
	})
	release := h.hold()
	sent := make(chan bool)
	go func() {
		defer close(sent)
		one := proto.AppendFrame(nil, &a(write).path("/v").rev(-1).value(strings.Repeat("x", size)).m)
		for range all {
			if _, err := c.conn.Write(one); err != nil {
				t.Error(err)
			}
		}
	}()

	waiting := func() (bytes int) {
		for sc := range h.conns() {
			sc.mu.Lock()
			bytes = sc.requests.bytes
			sc.mu.Unlock()
		}
		return bytes
	}

	poll.Until(t, "so many bytes wait", func() bool { return waiting() >= limit })
	most := waiting()
	release()
	for i := range all {
		c.expect(fmt.Sprintf("flags 3 rev %d", i+1))
		most = max(most, waiting())
	}
	<-sent
	assert.T(t, most < limit+2*size, most)
}

// TestCancelledWritesCount: clients cannot exceed the limit by cancelling requests.
func TestCancelledWritesCount(t *testing.T) {
	const limit = 10
	h := start(t, func(cfg *Config) { cfg.MaxOutstanding, nodeOf(cfg).Most.ConnWatches = limit, 5 })
	c := dial(t, h)
	release := h.hold()
	for range limit - 1 {
		c.send(a(nop).tag(1), a(cancel).tag(2).otherTag(1))
		c.expect("tag 2 flags 3")
	}

	c.send(a(nop).tag(1), a(self).tag(2)) // there is no room for SELF
	c.expectSlots(h, limit)
	release()
	got := map[string]bool{show(c.recv()): true, show(c.recv()): true}
	if !got["tag 1 flags 3"] || !got[`tag 2 flags 3 value "0123456789abcdef"`] {
		t.Error(got)
	}
}

func TestStreamLimit(t *testing.T) {
	h := start(t, func(cfg *Config) { cfg.MaxOutstanding, nodeOf(cfg).Most.ConnWatches = 10, 3 })
	c := dial(t, h)
	c.send(a(watch).tag(1).path("/a"), a(wait).tag(2).path("/a").rev(100), a(get).tag(3).path("/a").rev(100))
	c.send(a(watch).tag(4).path("/a"))
	c.expect("tag 4 flags 3 OTHER (too many streams)")

	for range 20 { // the request after a CANCEL has the room of its stream
		c.send(a(cancel).tag(5).otherTag(2), a(watch).tag(2).path("/b"), a(self).tag(6))
		c.expect("tag 5 flags 3", `tag 6 flags 3 value "0123456789abcdef"`)
	}
	c.expectSlots(h, 3)
	c.expectQuiet()
}

// TestManyLongReads: all long reads are answered, even if there are more of them than workers.
func TestManyLongReads(t *testing.T) {
	h := startFilled(t)
	c := dial(t, h)
	const n = 500
	var all []*ask
	for tag := range int32(n) {
		all = append(all, a(walk).tag(tag).path("/**"), a(getdir).tag(n+tag).path("/d"))
	}

	c.send(all...)
	var got [2 * n]int
	for range n*6 + n*4 {
		got[c.recv().GetTag()]++
	}

	for tag, responses := range got {
		want := 6
		if tag >= n {
			want = 4
		}
		assert.Equal(t, want, responses, tag)
	}
}

// TestLargeReadsWaitForTheReader: responses that exceed the output limit by far are made while the
// client reads.
func TestLargeReadsWaitForTheReader(t *testing.T) {
	const n, size = 100, 1 << 20
	h := start(t, func(cfg *Config) { cfg.MaxOutput = 8 << 20 })
	h.node.write(t, set(t, "/big", strings.Repeat("x", size)))
	c := dial(t, h)
	for tag := range int32(n) {
		c.send(a(get).tag(tag).path("/big"))
	}

	seen := make(map[int32]bool)
	for range n {
		r := c.recv()
		assert.Equal(t, size, len(r.Value))
		seen[r.GetTag()] = true
	}
	assert.Equal(t, n, len(seen))
	assert.Equal(t, 0, len(h.log.all()))
}

// TestRequestTable compares it with a reference model: a map from tags to indexes.
func TestRequestTable(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	var s requestTable
	tags := make(map[int32]int32) // of requests that are outstanding and not cancelled
	taken := make(map[int32]bool) // by slot
	for step := range 50_000 {
		tag := int32(rnd.IntN(200) - 100)
		if step%7 == 0 {
			tag *= 4096 // the same hash as others
		}

		i, known := tags[tag]
		if got := s.find(tag); known && got != i || !known && got != none {
			t.Fatalf("step %d: tag %d is found in slot %d, not %d (%v)", step, tag, got, i, known)
		}

		switch {
		case !known:
			hasTag := rnd.IntN(4) > 0
			i = s.acquire(tag, hasTag, proto.Request_GET)
			if taken[i] {
				t.Fatalf("step %d: slot %d is taken twice", step, i)
			}
			taken[i] = true
			if hasTag {
				tags[tag] = i
			}
		case rnd.IntN(3) == 0:
			s.silence(i)
			delete(tags, tag)
		default:
			s.release(i)
			delete(tags, tag)
			delete(taken, i)
		}

		if rnd.IntN(50) == 0 {
			for i := range taken { // end all requests that were cancelled or had no tag
				if !s.all[i].linked {
					s.release(i)
					delete(taken, i)
				}
			}
		}
		if s.used != len(taken) {
			t.Fatalf("step %d: %d in use, not %d", step, s.used, len(taken))
		}
	}
}

func TestEndingTwiceIsABug(t *testing.T) {
	var s requestTable
	i := s.acquire(1, true, proto.Request_GET)
	s.release(i)
	defer func() {
		if recover() == nil {
			t.Error("nobody noticed")
		}
	}()
	s.release(i)
}
