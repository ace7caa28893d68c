package server

import (
	"errors"
	"net"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/access"
)

// The node's own tools need no secret, find a place at a full node, and are served until Shutdown.
func TestServePrivate(t *testing.T) {
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	h := startFilledWith(t, func(cfg *Config) { cfg.Secrets, nodeOf(cfg).Most.Clients = secrets, 1 })
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	assert.Equal(t, nil, err)
	served := make(chan error, 1)
	go func() { served <- h.srv.ServePrivate(l) }()
	connect := func() *client {
		conn, err := net.Dial("unix", l.Addr().String())
		assert.Equal(t, nil, err)
		return speak(t, conn)
	}

	dial(t, h).refusedAll(reads()[:1])
	for range 3 {
		c := connect()
		c.send(a(get).path("/a"))
		c.expect(`flags 3 rev 5 value "three"`)
		c.send(a(write).path("/new").rev(-1).value("x"))
		assert.T(t, c.recv().ErrCode == nil)
	}
	assert.Equal(t, 0, h.srv.limits.Usage().Clients)
	assert.Equal(t, nil, h.srv.Shutdown(t.Context()))
	assert.T(t, errors.Is(<-served, ErrServerClosed))
}
