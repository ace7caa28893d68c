package peer

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
)

// memory is the network of the nodes and clients in virtual time.
var memory memnet.Network

// inVirtualTime runs a test in which time passes only while all goroutines wait. So it takes no
// time to wait for a lease or a timeout, and the speed of the machine has no effect. Nodes and
// clients use a network in memory.
func inVirtualTime(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// time ends with the test, and goroutines that sleep have to see the end of its context
		t.Cleanup(func() { time.Sleep(time.Minute) })
		test(t)
	})
}

// isVirtual reports whether the caller runs in virtual time, which begins in the year 2000.
func isVirtual() bool { return time.Now().Year() < 2020 }

// nodeContext returns the context for the nodes of a test.
func nodeContext(t *testing.T) context.Context {
	if isVirtual() {
		return netenv.With(t.Context(), &memory)
	}
	return t.Context()
}

// dialContext connects a client of a test to a node.
func dialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	if isVirtual() {
		ctx = netenv.With(ctx, &memory)
	}
	return netenv.Dial(ctx, network, addr)
}
