//go:build !race && !msan && !asan

package server

import (
	"crypto/tls"
	"fmt"
	"net"
	"runtime"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// expectCharge checks that the charge for each of the n things that create makes covers its heap and stacks,
// and is no more than four times as much.
func expectCharge(t *testing.T, charge, n int, create func()) {
	t.Helper()
	before := heapAndStacks()
	create()
	each := (heapAndStacks() - before) / n
	t.Logf("each takes %d bytes, and counts as %d", each, charge)
	assert.T(t, charge/4 < each && each <= charge, each, charge)
}

func TestChargeOfConnection(t *testing.T) {
	runOnce(t)
	const conns = 200
	h, ca := start(t, nil), securetest.New(t, "ca")
	keys, err := secure.Open(ca.Node(t))
	assert.Equal(t, nil, err)
	roots, err := secure.ReadAuthorities(ca.File())
	assert.Equal(t, nil, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	go h.srv.Serve(keys.Listen(l, false, h.srv.limits.Room, func(net.Addr, error) {})) // it ends with the server

	expectCharge(t, api.ConnBytes, conns, func() {
		for range conns {
			nc, err := net.Dial("tcp", l.Addr().String())
			assert.Equal(t, nil, err)
			t.Cleanup(func() { nc.Close() }) // of the client, only the socket stays in memory
			secured := tls.Client(nc, &tls.Config{RootCAs: roots, ServerName: "localhost"})
			_, err = secured.Write(proto.AppendFrame(nil, &a(self).m))
			assert.Equal(t, nil, err)
			_, err = secured.Read(make([]byte, 1))
			assert.Equal(t, nil, err)
		}
	})
}

// A watch that has sent a burst of changes stays within its charge, also while it waits with a goroutine for
// its client to read.
func TestChargeOfWatch(t *testing.T) {
	runOnce(t)
	const watches, burst = 1000, 50
	h := start(t, nil)
	c := dial(t, h)
	c.expectQuiet()
	h.node.write(t, set(t, "/big", strings.Repeat("x", 1_000_000)))
	expectCharge(t, api.WatchBytes, watches, func() {
		for tag := range int32(watches) {
			c.send(a(watch).tag(tag + 1).path("/a/*"))
		}
		c.expectQuiet()
		var writes [][]byte
		for i := range burst {
			writes = append(writes, set(t, fmt.Sprint("/a/", i), ""))
		}
		h.node.write(t, writes...)
		for range watches * burst {
			c.recvOK()
		}
		c.expectQuiet()

		c.send(times(40, a(get).path("/big"))...)
		for served := range h.conns() {
			poll.Until(t, "the client is stalled", func() bool { return served.blocked.Load() == maxWorkers })
		}
		poll.Until(t, "the watches are blocked", func() bool {
			h.node.write(t, writes[0]) // Repeat it: if the socket's buffer has grown, watches have sent it and sleep.
			return runtime.NumGoroutine() > watches
		})
	})
}
