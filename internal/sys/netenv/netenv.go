// Package netenv lets a whole cluster run in the time of a test, without sockets. A context
// carries the network and the clock to the nodes. Without one in the context, nodes use the real
// ones, by the same system calls as if this package did not exist.
//
// With package testing/synctest, a test that waits for a lease or a timeout then takes no time, and
// does not depend on the speed of the machine.
package netenv

import (
	"context"
	"net"
	"time"
)

type key struct{}

// With returns a context whose nodes use a network instead of the machine's, and time.Now instead
// of its clock.
func With(ctx context.Context, n *Network) context.Context { return context.WithValue(ctx, key{}, n) }

// of returns the network in a context, or nil.
func of(ctx context.Context) *Network {
	n, _ := ctx.Value(key{}).(*Network)
	return n
}

// IsReal reports whether a context has no network of a test.
func IsReal(ctx context.Context) bool { return of(ctx) == nil }

// Listen listens at a TCP address.
func Listen(ctx context.Context, addr string) (net.Listener, error) {
	if n := of(ctx); n != nil {
		return n.Listen(addr)
	}
	return new(net.ListenConfig).Listen(ctx, "tcp", addr)
}

// Dial connects to a TCP address. It is for the field DialContext of a client, too.
func Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if n := of(ctx); n != nil {
		return n.dial(addr)
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// Clock returns the clock for the nodes of a context: real, or that of a test. Both count
// nanoseconds.
func Clock(ctx context.Context, realNow func() int64) func() int64 {
	if IsReal(ctx) {
		return realNow
	}
	return func() int64 { return time.Now().UnixNano() }
}
