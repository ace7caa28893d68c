//go:build !race && !msan && !asan

package web

import (
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
	"github.com/ha/doozer/store"
)

// The charge for a request that waits covers its heap and stacks, also with TLS, and is no more than four
// times as much.
func TestChargeOfWaitingRequest(t *testing.T) {
	const conns = 200
	ca := securetest.New(t, "ca")
	keys, err := secure.Open(ca.Node(t))
	assert.Equal(t, nil, err)
	roots, err := secure.ReadAuthorities(ca.File())
	assert.Equal(t, nil, err)
	cfg := withLimits(newWriter(t, store.Config{}), 4*conns, 1<<30)
	cfg.Keys = keys
	s, url := start(t, cfg)

	for _, path := range []string{"/v1/watch?glob=/a/*", "/v1/files/a?newer=0&wait=50"} {
		before, charged, watches := usedMemory(), s.limits.Ledger.Used(), s.limits.Usage().Watches
		for range conns {
			nc, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
			assert.Equal(t, nil, err)
			t.Cleanup(func() { nc.Close() }) // of the client, only the socket stays in memory
			secured := tls.Client(nc, &tls.Config{RootCAs: roots, ServerName: "localhost"})
			_, err = io.WriteString(secured, "GET "+path+" HTTP/1.1\r\nHost: localhost\r\n\r\n")
			assert.Equal(t, nil, err)
		}
		poll.Until(t, "all wait", func() bool { return s.limits.Usage().Watches == watches+conns })
		each, charge := (usedMemory()-before)/conns, (s.limits.Ledger.Used()-charged)/conns
		t.Logf("%s takes %d bytes, and counts as %d", path, each, charge)
		assert.T(t, charge >= api.HTTPBytes && charge/4 < each && each <= charge, path, each, charge)
	}
}
