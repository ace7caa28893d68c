package server

import (
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

const (
	checkin = proto.Request_CHECKIN
	eset    = proto.Request_ESET
)

func TestSessions(t *testing.T) {
	h := startFilled(t) // at 7
	c := dial(t, h)
	for _, r := range []row{
		one("CHECKIN", a(checkin).path("s").rev(0), "flags 3"),
		one("again", a(checkin).path("s").rev(0), "flags 3 REV_MISMATCH"),
		one("one that is not there", a(checkin).path("t").rev(-1), "flags 3 REV_MISMATCH"),
		one("at a revision", a(checkin).path("s").rev(7), "flags 3 REV_MISMATCH"),
		one("no path", a(checkin).rev(0), "flags 3 MISSING_ARG (path)"),
		one("no rev", a(checkin).path("s"), "flags 3 MISSING_ARG (rev)"),
		one("bad name", a(checkin).path("a b").rev(0), "flags 3 BAD_PATH"),
		one("a path for a name", a(checkin).path("/s").rev(0), "flags 3 BAD_PATH"),
		one("two names", a(checkin).path("s/t").rev(0), "flags 3 BAD_PATH"),
		one("no name", a(checkin).path("").rev(0), "flags 3 BAD_PATH"),
		one("a name that is too long", a(checkin).path(strings.Repeat("s", store.MaxPath)).rev(0), "flags 3 BAD_PATH"),

		one("ESET", a(eset).path("/e/f").rev(0).value("v").session("s"), "flags 3 rev 12"),
		one("the file", a(get).path("/e/f"), `flags 3 rev 12 value "v"`),
		one("its link", a(get).path("/ctl/link/e/f"), `flags 3 rev 12 value "s"`),
		one("again as new", a(eset).path("/e/f").rev(0).session("s"), "flags 3 REV_MISMATCH"),
		one("no such session", a(eset).path("/e/g").rev(0).session("t"), "flags 3 NOENT"),
		one("nothing happened", a(get).path("/e/g"), "flags 3 rev 0"),
		one("of a directory", a(eset).path("/e").rev(0).session("s"), "flags 3 ISDIR"),
		one("below a file", a(eset).path("/a/x").rev(0).session("s"), "flags 3 NOTDIR"),
		one("no session", a(eset).path("/e/g").rev(0), "flags 3 MISSING_ARG (session)"),
		one("no path", a(eset).rev(0).session("s"), "flags 3 MISSING_ARG (path)"),
		one("no rev", a(eset).path("/e/g").session("s"), "flags 3 MISSING_ARG (rev)"),
		one("bad path", a(eset).path("e").rev(0).session("s"), "flags 3 BAD_PATH"),
		one("bad session", a(eset).path("/e/g").rev(0).session("s/s"), "flags 3 BAD_PATH"),
		one("a path whose link is too long",
			a(eset).path("/"+strings.Repeat("e", store.MaxPath-2)).rev(0).session("s"), "flags 3 BAD_PATH"),
		one("too large", a(eset).path("/e/g").rev(0).session("s").value(strings.Repeat("x", proto.MaxValue)),
			"flags 3 OTHER (value too large)"),

		one("SET keeps it ephemeral", a(write).path("/e/f").rev(-1).value("w"), "flags 3 rev 17"),
		one("the link stays", a(get).path("/ctl/link/e/f"), `flags 3 rev 12 value "s"`),
		one("DEL", a(remove).path("/e/f").rev(-1), "flags 3"),
		one("takes the link along", a(stat).path("/ctl/link"), "flags 3 rev 0 len 0"),
		one("end of the session", a(remove).path("/ctl/sess/s").rev(-1), "flags 3"),
		one("it is noted", a(get).path("/ctl/gone/s"), `flags 3 rev 19 value ""`),
		one("and the name not free yet", a(checkin).path("s").rev(0), "flags 3 REV_MISMATCH"),
		one("all is cleared away", a(remove).path("/ctl/gone/s").rev(-1), "flags 3"),
		one("now it is free", a(checkin).path("s").rev(0), "flags 3"),
	} {
		t.Run(r.name, func(t *testing.T) {
			c.tb = t
			c.send(r.ask)
			c.expect(r.want...)
		})
	}
	deadline, _ := h.node.store.View().Get("/ctl/sess/s")
	assert.T(t, len(deadline) == 19, string(deadline))
}

// A renewal takes effect at once. Its response arrives after half the session time.
func TestCheckinIsHeld(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		h := start(t, nil)
		const lease = 5 * time.Second
		h.node.write(t, set(t, "/ctl/lease", lease.String()), set(t, "/ctl/sess/s", ""))
		c := dial(t, h)
		begun := time.Now()
		c.send(a(checkin).tag(1).path("s").rev(-1))
		poll.Until(t, "it is prolonged", func() bool {
			_, rev := h.node.store.View().Get("/ctl/sess/s")
			return rev == 3
		})

		c.send(a(self).tag(1))
		c.expect("tag 1 flags 3 TAG_IN_USE")
		c.expect("tag 1 flags 3")
		took := time.Since(begun)
		assert.T(t, took >= lease/2 && took < lease/2+time.Second, took)
	})
}

// A CHECKIN whose response is held back can be cancelled, counts as a stream, and ends with its
// connection.
func TestHeldCheckinsEnd(t *testing.T) {
	h := start(t, func(cfg *Config) { cfg.MaxOutstanding, nodeOf(cfg).Most.ConnWatches = 10, 2 })
	h.node.write(t, set(t, "/ctl/lease", "1h"), set(t, "/ctl/sess/s", ""))
	c := dial(t, h)
	c.send(a(checkin).tag(1).path("s").rev(-1), a(checkin).tag(2).path("s").rev(-1),
		a(checkin).tag(3).path("s").rev(-1))
	c.expect("tag 3 flags 3 OTHER (too many streams)")
	c.expectSlots(h, 2)
	c.send(a(cancel).tag(4).otherTag(1))
	c.expect("tag 4 flags 3")
	c.expectSlots(h, 1)
	c.send(a(checkin).tag(5).path("none").rev(-1))
	c.expect("tag 5 flags 3 REV_MISMATCH")
	c.send(a(checkin).tag(6).path("s").rev(-1))
	c.expectSlots(h, 2)
	var server *conn

	for server = range h.conns() {
	}
	c.conn.Close()
	poll.Until(t, "nothing is left", func() bool {
		server.mu.Lock()
		defer server.mu.Unlock()
		return server.closed && server.requests.used == 0 && server.streams == 0
	})
}

// Clients cancel and repeat held requests, and disconnect, at random. Every request that is not
// cancelled is answered once, and ended connections leave nothing behind.
func TestHeldCheckinsAtRandom(t *testing.T) {
	h := start(t, func(cfg *Config) { cfg.MaxOutstanding, nodeOf(cfg).Most.ConnWatches = 64, 20 })
	h.node.write(t, set(t, "/ctl/lease", "200ms"), set(t, "/ctl/sess/s", ""))
	var all sync.WaitGroup
	for seed := range uint64(24) {
		all.Go(func() {
			r := rand.New(rand.NewPCG(seed, 7))
			for range 4 {
				c := dial(t, h)
				asked, answered := map[int32]bool{}, map[int32]int{}
				for tag := int32(1); tag < 300; tag++ {
					q := a(checkin).path("s").rev(-1)
					switch r.IntN(6) {
					case 0:
						other := 1 + r.Int32N(tag)
						q = a(cancel).otherTag(other)
						delete(asked, other)
					case 1:
						q = a(txn).step(stepSet, "/x", -1, "v").step(stepDel, "/ctl/sess/none", -1, "")
					case 2:
						q = a(proto.Request_STATUS)
					}
					c.send(q.tag(tag))
					if q.m.GetVerb() != cancel {
						asked[tag] = true
					}
				}

				if r.IntN(2) == 0 {
					c.in.Close()
					continue
				}

				for len(asked) > 0 {
					tag := c.recv().GetTag()
					answered[tag]++
					delete(asked, tag)
				}

				for tag, n := range answered {
					if n != 1 {
						t.Errorf("tag %d was answered %d times", tag, n)
					}
				}
				c.in.Close()
			}
		})
	}
	all.Wait()
	poll.Until(t, "nothing is left", func() bool { return h.srv.limits.Usage().Clients == 0 })
}

// ESET refuses the same requests as SET, with the same errors.
func TestEsetRefusesAsSetDoes(t *testing.T) {
	h := startFilled(t)
	h.node.write(t, set(t, "/ctl/sess/s", ""))
	c := dial(t, h)
	for _, path := range []string{"/", "/d", "/a/x", "/a", "/new"} {
		for _, rev := range []int64{0, 1, -2, -1 << 63} {
			c.send(a(write).path(path).rev(rev))
			want := show(c.recv())
			if strings.Contains(want, "rev ") {
				h.node.write(t, del(t, path))
				continue
			}
			c.send(a(eset).path(path).rev(rev).session("s"))
			if got := show(c.recv()); got != want {
				t.Errorf("ESET %s at %d: %s; SET: %s", path, rev, got, want)
			}
		}
	}
}

// As doc/proto.md says, a CHECKIN with a revision other than 0 renews the session, and a wrong
// number of steps is OTHER.
func TestSaidInProto(t *testing.T) {
	h := start(t, nil)
	h.node.write(t, set(t, "/ctl/lease", "200ms"), set(t, "/ctl/sess/s", ""))
	c := dial(t, h)
	c.send(a(checkin).path("s").rev(-2))
	if got := show(c.recv()); got != "flags 3" && got != "flags 3 REV_MISMATCH" {
		t.Error("CHECKIN with -2: ", got)
	}
	c.send(a(txn))
	if got := show(c.recv()); got != "flags 3 "+tooSteps {
		t.Error("TXN without steps: ", got)
	}
}

// A held CHECKIN must not count towards the limit of unanswered writes. Otherwise the server would
// not read the connection for half the session time, not even a CANCEL.
func TestHeldCheckinWeighsNothing(t *testing.T) {
	h := start(t, func(cfg *Config) { cfg.MaxWriting = 8 << 10 })
	name := strings.Repeat("s", 4000)
	h.node.write(t, set(t, "/ctl/lease", "1h"), set(t, "/ctl/sess/"+name, ""))
	c := dial(t, h)
	for tag := range int32(2) {
		c.send(a(checkin).tag(tag).path(name).rev(-1))
		c.expectSlots(h, int(tag)+1)
	}
	c.send(a(self).tag(9))
	c.expect(`tag 9 flags 3 value "0123456789abcdef"`)
}
