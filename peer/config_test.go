package peer

import (
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestConfig(t *testing.T) {
	good := Config{Addr: "127.0.0.1:0", Log: slog.New(slog.DiscardHandler)}
	cfg, err := good.withDefaults()
	assert.Equal(t, nil, err)
	assert.Equal(t, time.Minute, cfg.Timeout)
	assert.Equal(t, "local", cfg.Cluster)
	for what, change := range map[string]func(*Config){
		"can dial":          func(c *Config) { c.Addr = ":8046" },
		"can dial: give":    func(c *Config) { c.Addr = "0.0.0.0:8046" },
		"that other nodes":  func(c *Config) { c.Addr = "[::]:8046" },
		"is not an address": func(c *Config) { c.Addr = "127.0.0.1" },
		"listen on":         func(c *Config) { c.Addr = "127.0.0.1:http" },
		"to attach to":      func(c *Config) { c.Attach = []string{"nowhere"} },
		"65536":             func(c *Config) { c.Attach = []string{"127.0.0.1:65536"} },
		"cluster's name":    func(c *Config) { c.Cluster = "a/b" },
		"use only A-Z":      func(c *Config) { c.Cluster = "a b" },
		"fill: 1ms":         func(c *Config) { c.Fill = time.Millisecond },
		"timeout: 1ms":      func(c *Config) { c.Timeout = time.Millisecond },
		"pulse: -1s":        func(c *Config) { c.Pulse = -time.Second },
		"attach timeout":    func(c *Config) { c.AttachTimeout = -1 },
		"alpha: 63":         func(c *Config) { c.Alpha = 63 },
		"restore: only":     func(c *Config) { c.Attach, c.Restore = []string{"10.0.0.1:8046"}, &Restore{Rev: 1} },
		"restore: no file":  func(c *Config) { c.Restore = &Restore{Rev: 1} },
		"logger":            func(c *Config) { c.Log = nil },
	} {
		cfg := good
		change(&cfg)
		_, err := cfg.withDefaults()
		assert.T(t, err != nil && strings.Contains(err.Error(), what), what, err)
	}
}

// Check finds the errors that Run would find. An address that only other nodes cannot dial has an
// error of its own.
func TestConfigCheck(t *testing.T) {
	assert.Equal(t, nil, Config{Addr: "127.0.0.1:0"}.Check())
	assert.T(t, errors.Is(Config{Addr: ":8046"}.Check(), ErrNotDialable))
	err := Config{Addr: "127.0.0.1:0", Cluster: "a/b"}.Check()
	assert.T(t, err != nil && !errors.Is(err, ErrNotDialable), err)
}

// Both ends of a pair keep the same one of two links, in whatever order they learn about them.
func TestLinksReplaceAlike(t *testing.T) {
	type conn struct{ dialer string }
	keep := func(self, other string, order []conn) conn {
		var cur *link
		var kept conn
		for _, c := range order {
			k := &link{id: other, dialed: c.dialer == self}
			if cur == nil || k.replaces(cur, self) {
				cur, kept = k, c
			}
		}
		return kept
	}

	ab, ba := conn{"A"}, conn{"B"}
	for _, left := range [][]conn{{ab, ba}, {ba, ab}} {
		for _, right := range [][]conn{{ab, ba}, {ba, ab}} {
			assert.Equal(t, ab, keep("A", "B", left))
			assert.Equal(t, ab, keep("B", "A", right))
		}
	}
}

func TestMonotonic(t *testing.T) {
	a := monotonicNow()
	b := monotonicNow()
	assert.T(t, 0 < a && a <= b && b < a+int64(time.Minute))
}

// TestDialableAddr checks where other nodes look for this one, which listens at port 4000.
func TestDialableAddr(t *testing.T) {
	got := &net.TCPAddr{IP: net.IPv4zero, Port: 4000}
	for _, c := range []struct{ addr, advertise, want string }{
		{"10.0.0.1:0", "", "10.0.0.1:4000"},
		{"10.0.0.1:4000", "", "10.0.0.1:4000"},
		{"0.0.0.0:0", "10.0.0.1:0", "10.0.0.1:4000"},
		{"0.0.0.0:4000", "node.example:8046", "node.example:8046"},
		{"[::]:0", "[::1]:0", "[::1]:4000"},
	} {
		assert.Equal(t, c.want, dialableAddr(&Config{Addr: c.addr, Advertise: c.advertise}, got))
	}
}
