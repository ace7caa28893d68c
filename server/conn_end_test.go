package server

import (
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// closeWrite closes the client's sending half. The client can still read.
func (c *client) closeWrite() {
	c.tb.Helper()
	if err := c.conn.(*net.TCPConn).CloseWrite(); err != nil {
		c.tb.Fatal(err)
	}
}

// TestHalfClosedIsAnswered: a client that closes its sending half after its requests gets all
// responses. Then the connection ends, and its watches with it. The response to a CHECKIN is not
// held back.
func TestHalfClosedIsAnswered(t *testing.T) {
	h := start(t, nil)
	h.node.write(t, set(t, "/big", strings.Repeat("x", 100_000)), set(t, "/ctl/sess/s", ""))
	for _, early := range []bool{true, false} { // whether the client closes before the node agrees on its writes
		c := dial(t, h)
		release := h.hold()
		var asks []*ask
		for i := range int32(100) {
			asks = append(asks, a(write).tag(2*i).path(fmt.Sprint("/a/", i)).rev(-1), a(get).tag(2*i+1).path("/big"))
		}

		asks = append(asks, a(watch).tag(1000).path("/never"), a(checkin).tag(1001).path("s").rev(-1))
		c.send(asks...)
		if !early {
			release()
		}

		c.closeWrite()
		if early {
			c.expectSlots(h, len(asks))
			release()
		}

		answers := make(map[int32]bool)
		for range len(asks) - 1 {
			answers[c.recvOK().GetTag()] = true
		}
		assert.Equal(t, len(asks)-1, len(answers))
		assert.T(t, !answers[1000])
		assert.Equal(t, io.EOF, c.in.Read())
	}
	poll.Until(t, "nothing is left", func() bool { return len(h.conns()) == 0 })
}

// TestHalfClosedWatches: a half-closed connection ends when only streams are left.
func TestHalfClosedWatches(t *testing.T) {
	h := start(t, nil)
	c := dial(t, h)
	c.send(a(watch).tag(1).path("/**"), a(wait).tag(2).path("/**").rev(100), a(get).tag(3).path("/a").rev(100))
	c.expectSlots(h, 3)
	c.closeWrite()
	assert.Equal(t, io.EOF, c.in.Read())
	poll.Until(t, "nothing is left", func() bool { return len(h.conns()) == 0 })
}

// TestResetEndsAtOnce: a reset connection ends, even with requests outstanding.
func TestResetEndsAtOnce(t *testing.T) {
	h := start(t, nil)
	c := dial(t, h)
	defer h.hold()()
	c.send(a(nop).tag(1), a(watch).tag(2).path("/**"))
	c.expectSlots(h, 2)
	c.conn.(*net.TCPConn).SetLinger(0)
	c.conn.Close()
	poll.Until(t, "nothing is left", func() bool { return len(h.conns()) == 0 })
}

// TestHalfClosedAndNeverReads: such a connection is ended, whether or not the server has read all
// of its requests. Connections whose clients can still send, or still read, stay.
func TestHalfClosedAndNeverReads(t *testing.T) {
	h := start(t, nil)
	h.node.write(t, set(t, "/big", strings.Repeat("x", 1_000_000)))
	r := reaper{srv: h.srv}
	for _, asks := range []int{40, 4000} {
		c, open := dial(t, h), dial(t, h)
		for _, c := range []*client{c, open} {
			c.send(times(asks, a(get).path("/big"))...)
		}

		c.closeWrite()
		poll.Until(t, "both are stuck", func() bool {
			n := 0
			for sc := range h.conns() {
				if sc.pc.Stuck() {
					n++
				}
			}
			return n == 2
		})

		poll.Until(t, "one is given up", func() bool {
			r.endStalled()
			return len(h.conns()) == 1
		})
		open.recv()
		open.in.Close()
		poll.Until(t, "nothing is left", func() bool { return len(h.conns()) == 0 })
	}
}

// TestHalfClosedWalks: a half-closed connection gets its long responses as well, as fast as the
// client reads, even if there are more of them than workers.
func TestHalfClosedWalks(t *testing.T) {
	const files, walks = 2000, 10
	h := start(t, nil)
	var writes [][]byte
	for i := range files {
		writes = append(writes, set(t, fmt.Sprint("/w/", i), strings.Repeat("x", 1000)))
	}
	h.node.write(t, writes...)

	c := dial(t, h)
	for i := range int32(walks) {
		c.send(a(walk).tag(i).path("/w/*"))
	}

	c.closeWrite()
	entries, ends := 0, 0
	for ends < walks {
		if c.recvOK().GetFlags()&done != 0 {
			ends++
		} else {
			entries++
		}
	}
	assert.Equal(t, files*walks, entries)
	assert.Equal(t, io.EOF, c.in.Read())
	poll.Until(t, "nothing is left", func() bool { return len(h.conns()) == 0 })
}

// A new connection has to make a whole request in time. After that it may be silent without limit.
func TestNoFirstRequest(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		h := start(t, func(cfg *Config) { cfg.FirstRequest = 5 * time.Second })
		quick := dial(t, h)
		quick.expectQuiet()
		var slow []*client
		for _, begin := range []string{"", "\x00", "\x00\x00\x00\x09\x08"} {
			c := dial(t, h)
			c.raw([]byte(begin))
			slow = append(slow, c)
		}

		for _, c := range slow {
			c.expectEnd()
		}
		assert.Equal(t, int64(3), h.srv.cfg.Counts.Ended.Slow.Load())
		quick.expectQuiet()
		assert.Equal(t, 0, len(h.log.all()))
	})
}

// A client that has sent a part of a request has to send the rest in time. This does not concern
// clients that are silent between two requests, that the server does not read because of their
// unread responses, or that send a large request over a slow network.
func TestHalfRequests(t *testing.T) {
	h := start(t, nil)
	h.node.write(t, set(t, "/big", string(make([]byte, 1_000_000))))
	r := reaper{srv: h.srv}
	idle, slow, dripping, steady, deaf := dial(t, h), dial(t, h), dial(t, h), dial(t, h), dial(t, h)
	for _, c := range []*client{idle, slow, dripping, steady, deaf} {
		c.expectQuiet()
	}

	header := binary.BigEndian.AppendUint32(nil, proto.MaxFrame)
	slow.raw(header)
	dripping.raw(header)
	steady.raw(header)
	another := proto.AppendFrame(nil, &a(get).path("/big").m)
	var requests []byte
	for _, q := range times(40, a(get).path("/big")) {
		requests = proto.AppendFrame(requests, &q.m)
	}
	h.node.set(func() { h.node.hold = true }) // the server reads nothing more once its responses are stuck
	deaf.raw(append(requests, another[:7]...))
	owing := func() (n int) {
		for c := range h.conns() {
			if c.pc.Owed() != 0 {
				n++
			}
		}
		return n
	}

	// After the first short write, the server still reads until enough responses wait.
	const softLimit = 256 << 10
	stuck := func() (n int) {
		for c := range h.conns() {
			if c.pc.Stuck() && c.pc.Pending() >= softLimit {
				n++
			}
		}
		return n
	}

	poll.Until(t, "all but one owe something", func() bool { return owing() == 4 })
	h.node.set(func() { h.node.hold = false })
	poll.Until(t, "one does not read", func() bool { return stuck() == 1 })
	deaf.raw(append(another[7:], header...))
	poll.Until(t, "what came from who does not read is not looked at", func() bool { return owing() == 3 })
	r.endStalled()
	assert.Equal(t, 5, len(h.conns()))
	progress := func() (sum uint64) {
		for c := range h.conns() {
			sum += c.pc.Progress()
		}
		return sum
	}

	before := progress()
	dripping.raw([]byte("x"))
	steady.raw(make([]byte, minProgress))
	poll.Until(t, "all of that has come", func() bool { return progress() >= before+minProgress+1 })
	r.endStalled()
	poll.Until(t, "two are given up", func() bool { return len(h.conns()) == 3 })
	slow.expectEnd()
	dripping.expectEnd()
	assert.Equal(t, int64(2), h.srv.cfg.Counts.Ended.Slow.Load())
	r.endStalled()
	idle.expectQuiet()
	deaf.recv()
}

// When unread responses fill the memory, the server ends connections whose clients do not read.
// Slow readers stay.
func TestUnreadAnswersOfAll(t *testing.T) {
	h := start(t, func(cfg *Config) { nodeOf(cfg).Most.Memory = 4 * api.ConnBytes })
	h.node.write(t, set(t, "/big", string(make([]byte, 1_000_000))))
	r := reaper{srv: h.srv}
	deaf := dial(t, h)
	deaf.expectQuiet()
	served := h.conns() // of deaf
	reads := dial(t, h)
	reads.expectQuiet()

	for _, c := range []*client{deaf, reads} {
		c.send(times(40, a(get).path("/big"))...)
	}
	poll.Until(t, "both are stuck", func() bool {
		n := 0
		for c := range h.conns() {
			if c.pc.Stuck() {
				n++
			}
		}
		return n == 2
	})

	r.limitMemory()
	assert.Equal(t, 2, len(h.conns()))
	received := 0
	for ; len(h.conns()) == 2 && received < 25; received += 5 { // the system can still take some bytes for deaf
		for range 5 {
			reads.recv()
		}
		poll.Until(t, "the client that reads makes progress", func() bool {
			for c := range h.conns() {
				if !served[c] && c.pc.Progress() < r.samples[c].progress+minProgress {
					return false
				}
			}
			return true
		})
		r.limitMemory()
	}

	deaf.expectEnd()
	for ; received < 40; received++ {
		reads.recv()
	}
}

// A client that has read 64 KiB since the last check is fast enough. A new client is not checked
// yet.
func TestSluggish(t *testing.T) {
	now := connSample{unread: 1, progress: 100_000}
	assert.T(t, now.readsSlowly(connSample{unread: 1, progress: 100_000}))
	assert.T(t, now.readsSlowly(connSample{unread: 1, progress: 50_000}))
	assert.T(t, !now.readsSlowly(connSample{unread: 1, progress: 30_000}))
	assert.T(t, !now.readsSlowly(connSample{}))
}

func TestRequestsAreLoggedWhenDebugging(t *testing.T) {
	var log logLines
	h := start(t, func(cfg *Config) {
		cfg.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	c := dial(t, h)
	c.send(a(write).tag(1).path("/a").rev(-1).value("secret"))
	c.expect("tag 1 flags 3 rev 1")
	all := strings.Join(log.all(), "")
	assert.T(t, strings.Contains(all, "SET") && strings.Contains(all, "/a") && strings.Contains(all, "bytes=6"), all)
	assert.T(t, !strings.Contains(all, "secret"), all)
}

// The log does not show the values of a transaction.
func TestValuesOfTransactionsAreNotLogged(t *testing.T) {
	var log logLines
	h := start(t, func(cfg *Config) {
		cfg.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	c := dial(t, h)
	c.send(a(txn).tag(1).step(stepSet, "/a", -1, "secret").step(stepSet, "/b", -1, "another"))
	c.expect("tag 1 flags 3 rev 1")
	all := strings.Join(log.all(), "")
	assert.T(t, strings.Contains(all, "TXN") && strings.Contains(all, "/b") && strings.Contains(all, "bytes=13"), all)
	assert.T(t, !strings.Contains(all, "secret") && !strings.Contains(all, "another"), all)
}
