package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/verbs"
)

const (
	present = proto.Request_ACCESS
	denied  = "flags 3 OTHER (permission denied)"
)

// guarded returns a filled server with secrets.
func guarded(t *testing.T, rw, ro string) *testServer {
	secrets, err := access.New(rw, ro)
	assert.Equal(t, nil, err)
	return startFilledWith(t, func(cfg *Config) { cfg.Secrets = secrets })
}

// reads and writes return requests with all verbs, in each form that takes a different path through
// the code.
func reads() []*ask {
	return []*ask{
		a(get).path("/a"), a(get).path("/a").local(), a(get).path("/a").rev(1), a(get).path("/a").rev(1000),
		a(get), a(get).path("bad"),
		a(stat).path("/a"), a(stat).path("/a").local(), a(stat).path("/a").rev(2),
		a(getdir).path("/d"), a(getdir).path("/d").offset(0), a(getdir).path("/d").local(), a(getdir).path("/d").rev(3),
		a(getdir).path("/none"),
		a(walk).path("/**"), a(walk).path("/**").offset(0), a(walk).path("/**").local(), a(walk).path("/**").rev(1000),
		a(wait).path("/**").rev(1), a(wait).path("/**").rev(1000), a(wait),
		a(watch).path("/**"), a(watch).path("/**").rev(1), a(watch).path("/**").rev(1000), a(watch).path("["),
		a(proto.Request_STATUS), a(proto.Request_PROGRESS),
	}
}

func writes() []*ask {
	return []*ask{
		a(write).path("/a").rev(-1).value("evil"), a(write), a(remove).path("/a").rev(-1), a(remove), a(nop),
		a(proto.Request_CHECKIN).path("s").rev(0), a(proto.Request_ESET).path("/a").rev(-1).value("evil"),
		a(txn).step(stepSet, "/a", -1, "evil"), a(txn).step(stepOf, "/a", 5, ""), a(txn), a(verbs.Unassigned), a(-1),
	}
}

// refusedAll sends each request with and without a tag, and expects a refusal that reveals nothing.
func (c *client) refusedAll(qs []*ask) {
	c.tb.Helper()
	for _, q := range qs {
		c.send(q)
		c.expect(denied)
		c.send(q.tag(7))
		c.expect("tag 7 " + denied)
	}
}

// rest checks that no other response is on its way, with a request that needs no access.
func (c *client) rest() {
	c.tb.Helper()
	c.send(a(self).tag(1))
	c.expect(`tag 1 flags 3 value "0123456789abcdef"`)
}

// A client without a secret gets nothing that secrets protect, whatever the form of its requests.
// The server proposes nothing for it, and leaves no watch behind.
func TestStrangerIsDeniedAll(t *testing.T) {
	h := guarded(t, "rw", "ro")
	proposed := h.node.proposed
	c := dial(t, h)
	c.refusedAll(reads())
	c.refusedAll(writes())
	for _, secret := range []string{"", "r", "rw ", "ROrw", "rwro"} {
		c.send(a(present).value(secret))
		c.expect(denied)
		c.refusedAll(reads()[:1])
	}

	c.send(a(proto.Request_PEER).tag(3).value("hello"))
	c.expect("tag 3 flags 3 UNKNOWN_VERB") // it was not the first request
	c.expectSlots(h, 0)
	h.node.write(t, set(t, "/a", "four"), set(t, "/d/new", "n"))
	c.rest()
	assert.Equal(t, proposed+2, h.node.proposed)
}

// Some things need no access.
func TestStrangerMayAsk(t *testing.T) {
	c := dial(t, guarded(t, "rw", "ro"))
	c.send(a(rev).path("/a"), a(rev).local(), a(self))
	got := map[string]int{}
	for range 3 {
		got[show(c.recv())]++
	}
	assert.Equal(t, map[string]int{"flags 3 rev 7": 2, `flags 3 value "0123456789abcdef"`: 1}, got)
	c.send(a(cancel).tag(1).otherTag(9))
	c.expect("tag 1 flags 3 OTHER (unknown tag)")
	c.send(&ask{})
	c.expect("flags 3 UNKNOWN_VERB")
}

// A secret counts for the requests after it in the same batch, and not for those before it.
func TestAccessBeginsWithWhatFollows(t *testing.T) {
	h := guarded(t, "rw", "ro")
	c := dial(t, h)
	c.send(a(get).tag(1).path("/a").local(), a(present).tag(2).value("ro"), a(get).tag(3).path("/a").local(),
		a(write).tag(4).path("/n").rev(0), a(present).tag(5).value("rw"), a(wait).tag(6).path("/a").rev(1))
	c.expect("tag 1 "+denied, "tag 2 flags 3", `tag 3 flags 3 rev 5 value "three"`, "tag 4 "+denied, "tag 5 flags 3",
		`tag 6 flags 4 rev 1 path /a value "one"`)
	c.send(a(write).tag(7).path("/n").rev(0))
	c.expect("tag 7 flags 3 rev 8")
	dial(t, h).refusedAll(reads()) // access belongs to one connection
}

// A secret replaces the previous one. A wrong one changes nothing.
func TestLaterAccess(t *testing.T) {
	c := dial(t, guarded(t, "rw", "ro"))
	c.send(a(present).value("rw"))
	c.expect("flags 3")
	for _, wrong := range []string{"", "x"} {
		c.send(a(present).value(wrong), a(nop))
		c.expect(denied, "flags 3")
	}
	c.send(a(watch).tag(1).path("/w"), a(present).value("ro"))
	c.expect("flags 3")
	c.refusedAll(writes())
	c.send(a(present).value("x"), a(get).path("/d/y"))
	c.expect(denied, `flags 3 rev 3 value ""`)
}

// If only the secret for writes is set, all clients may read, and those that know it may write.
func TestOneSecret(t *testing.T) {
	h := guarded(t, "rw", "")
	c := dial(t, h)
	c.refusedAll(writes())
	c.send(a(get).path("/a"))
	c.expect(`flags 3 rev 5 value "three"`)
	c.send(a(watch).tag(1).path("/d/x").rev(2))
	c.expect(`tag 1 flags 5 rev 2 path /d/x value "xx"`)
	c.send(a(present).value("ro"))
	c.expect(denied)
	c.send(a(present).value("rw"))
	c.expect("flags 3")
	c.send(a(nop))
	c.expect("flags 3")
	c.send(a(present), a(nop)) // as every connection begins
	c.expect("flags 3", denied)
	c.send(a(get).path("/a"))
	c.expect(`flags 3 rev 5 value "three"`)
}

// Without secrets everything is open, and presenting a secret is an error.
func TestNoSecret(t *testing.T) {
	c := dial(t, startFilled(t))
	c.send(a(present), a(present).value(""), a(present).tag(1).value("rw"), a(nop))
	c.expect("flags 3", "flags 3", "tag 1 "+denied, "flags 3")
}

// The server refuses every verb number that the client may not use, except for the ones that are
// listed here. The requests are wrong in all other respects, so they end at once.
//
// Promise: read-only-secret
func TestEveryVerbIsChecked(t *testing.T) {
	h := guarded(t, "rw", "ro")
	free := map[proto.Request_Verb]bool{present: true, cancel: true, rev: true, self: true, proto.Request_PEER: true}
	for secret, level := range map[string]access.Level{"": access.Nothing, "ro": access.Read, "rw": access.Write} {
		c := dial(t, h)
		if secret != "" {
			c.send(a(present).value(secret))
			c.expect("flags 3")
		}
		for verb := proto.Request_Verb(-3); verb < 200; verb++ {
			c.send(a(verb).path("bad").rev(-7).offset(-1).limit(1).value("v"))
			got := show(c.recv())
			isForMonitors := verb == proto.Request_CLIENTS && level < access.Write
			if want := !free[verb] && !level.Allows(verb) || isForMonitors; (got == denied) != want && verb != present {
				t.Errorf("%v with the secret %q: %s", verb, secret, got)
			}
			if level == access.Nothing && !free[verb] && got != denied {
				t.Errorf("%v is open without a secret: %s", verb, got)
			}
		}
		c.rest()
	}
}

// The connection survives a long secret.
func TestLongSecret(t *testing.T) {
	c := dial(t, guarded(t, "rw", "ro"))
	c.send(a(present).value(fmt.Sprintf("%60000d", 1)))
	c.expect(denied)
	c.rest()
}

// A wrong secret is counted, and logged with the client's address and without the secret. So is an
// old one, while it is replaced.
func TestWrongSecretIsNoted(t *testing.T) {
	secrets, err := access.Config{RW: "rw", OldRW: "before"}.New()
	assert.Equal(t, nil, err)
	lines := make(chan string, 3)
	h := startFilledWith(t, func(cfg *Config) {
		cfg.Secrets, cfg.Warn = secrets, func(msg string, args ...any) { lines <- fmt.Sprint(msg, args) }
		nodeOf(cfg).AuditLog.Warn = cfg.Warn
	})
	c := dial(t, h)
	c.send(a(present).value("rw"), a(present).value("guess"))
	c.expect("flags 3", denied)
	assert.Equal(t, int64(1), h.srv.cfg.Counts.WrongSecrets.Load())
	line := <-lines
	assert.T(t, strings.Contains(line, "wrong secret[client 127.0.0.1:") && !strings.Contains(line, "guess"), line)
	assert.Equal(t, 0, len(lines))
	c.send(a(present).value("before"))
	c.expect("flags 3")
	assert.Equal(t, int64(1), h.srv.cfg.Counts.OldSecrets.Load())
	line = <-lines
	assert.T(t, strings.Contains(line, "secret that is being rotated[client 127.0.0.1:") &&
		!strings.Contains(line, "before"), line)
}
