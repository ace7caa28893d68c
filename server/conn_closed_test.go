package server

import (
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto"
)

func (q *ask) journal(id string) *ask { q.m.Journal = &id; return q }

// startClosed returns a server that is closed until open is called.
func startClosed(t *testing.T, change func(*Config)) (h *testServer, open func()) {
	var opened atomic.Bool
	h = startFilledWith(t, func(cfg *Config) {
		cfg.Journal = "J1"
		cfg.Closed = func() string {
			if opened.Load() {
				return ""
			}
			return "being recovered"
		}
		if change != nil {
			change(cfg)
		}
	})
	return h, func() { opened.Store(true) }
}

func TestClosedServer(t *testing.T) {
	h, open := startClosed(t, nil)
	c := dial(t, h)
	const refused = "flags 3 READONLY (being recovered)"
	for verb := range handlers() {
		switch verb {
		case proto.Request_SELF:
			c.send(a(verb))
			c.expect(`flags 3 value "0123456789abcdef"`)
		case proto.Request_ACCESS:
			c.send(a(verb).value("x"))
			c.expect("flags 3 OTHER (permission denied)") // there is no secret
		default:
			c.send(a(verb))
			c.expect(refused)
		}
	}

	for _, q := range reads() {
		c.send(q)
		c.expect(refused)
	}
	open()
	c.send(a(get).path("/a"))
	c.expect(`flags 3 rev 5 value "three"`)
}

func TestOnlyRefusalsHaveReasons(t *testing.T) {
	h, open := startClosed(t, nil)
	c := dial(t, h)
	c.send(a(get).path("/a"))
	assert.Equal(t, "RECOVERING", c.recv().GetReason())
	c.send(a(present).value("x"))
	assert.Equal(t, "PERMISSION_DENIED", c.recv().GetReason())
	open()
	c.send(a(get).path("/a"))
	assert.Equal(t, (*string)(nil), c.recv().Reason)
}

func TestClosedServerServesItsJournal(t *testing.T) {
	h, _ := startClosed(t, nil)
	tool, other := dial(t, h), dial(t, h)
	tool.send(a(self).journal("J1"), a(get).path("/a"))
	tool.expect(`flags 3 path J1 value "0123456789abcdef"`, `flags 3 rev 5 value "three"`)
	tool.send(a(write).path("/b").rev(-1).value("1"))
	tool.expect("flags 3 rev 8")
	other.send(a(self).journal("J2"), a(get).path("/a"))
	other.expect(`flags 3 path other value "0123456789abcdef"`, "flags 3 READONLY (being recovered)")
}

// The id of a journal is no secret, so it gives no access.
func TestJournalGivesNoAccess(t *testing.T) {
	secrets, err := access.New("rw", "ro")
	if err != nil {
		t.Fatal(err)
	}
	h, _ := startClosed(t, func(cfg *Config) { cfg.Secrets = secrets })
	c := dial(t, h)
	c.send(a(self).journal("J1"), a(get).path("/a"), a(present).value("ro"), a(get).path("/a"))
	c.expect(`flags 3 path J1 value "0123456789abcdef"`, denied, "flags 3", `flags 3 rev 5 value "three"`)
}

func TestNodeWithoutAJournal(t *testing.T) {
	h := startFilled(t)
	c := dial(t, h)
	c.send(a(self).journal("J1"), a(self).journal(""))
	c.expect(`flags 3 value "0123456789abcdef"`, `flags 3 value "0123456789abcdef"`)
}
