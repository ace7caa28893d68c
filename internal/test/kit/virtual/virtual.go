// Package virtual runs a test in virtual time, on a network in memory. Time passes only while all
// goroutines wait. So it takes no time to wait for a lease, and the speed of the machine has no
// effect.
//
// Helpers that use Context and Dialer also serve tests in real time, which get the real network.
package virtual

import (
	"context"
	"fmt"
	"net"
	"runtime/debug"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
)

// networks has the *memnet.Network of each test within Run, because a testing.T cannot carry
// values. Tests share no entry.
var networks sync.Map

// Run runs a test in virtual time, with a network of its own. The test may take an hour of that time.
func Run(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	RunWithin(t, time.Hour, test)
}

// RunWithin is Run with another limit. Heartbeats keep virtual time going, so synctest sees no
// deadlock in a test that has missed its event. A blocked test cannot be ended from outside, so at
// the limit RunWithin panics with all stacks, as the -timeout of go test does.
func RunWithin(t *testing.T, limit time.Duration, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		deadline := time.AfterFunc(limit, func() {
			debug.SetTraceback("all")
			panic(fmt.Sprintf("%s has not ended within %v of virtual time", t.Name(), limit))
		})
		networks.Store(t, new(memnet.Network))
		t.Cleanup(func() {
			deadline.Stop()
			time.Sleep(time.Minute) // time ends with the test, and sleeping goroutines have to end before
			networks.Delete(t)
		})
		test(t)
	})
}

// Network returns the network of a test, or nil outside of Run.
func Network(t testing.TB) *memnet.Network {
	entry, _ := networks.Load(t)
	network, _ := entry.(*memnet.Network)
	return network
}

// Context returns the context of a test, with its network for package netenv.
func Context(t testing.TB) context.Context {
	network := Network(t)
	if network == nil {
		return t.Context()
	}
	return netenv.With(t.Context(), network)
}

// Dialer returns a DialContext for the network of a test.
func Dialer(t testing.TB) func(ctx context.Context, network, addr string) (net.Conn, error) {
	network := Network(t)
	if network == nil {
		return netenv.Dial
	}
	return func(ctx context.Context, _, addr string) (net.Conn, error) { return network.Dial(ctx, addr) }
}
