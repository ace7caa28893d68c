// Package netenv lets a whole cluster run in a test's virtual time, without sockets. A context carries
// the network and the clocks to the nodes. Without one in the context, nodes use the real ones, by the
// same system calls as if this package did not exist.
//
// With package testing/synctest, a test that waits for a lease or a timeout then takes no time, and does
// not depend on the speed of the machine. internal/test/kit/memnet has such a network.
package netenv

import (
	"context"
	"net"
	"time"

	"github.com/ha/doozer/internal/sys/lookup"
)

// Env is what a test puts in the place of the machine's network and clocks.
type Env interface {
	Listen(addr string) (net.Listener, error)
	Dial(ctx context.Context, addr string) (net.Conn, error)
	WallTime() time.Time
	// ClockRate returns how fast the monotonic clock runs, in percent of time.Now. It never changes.
	ClockRate() int64
}

type key struct{}

// With returns a context whose nodes use env. Their monotonic clock follows time.Now, scaled by
// env.ClockRate.
func With(ctx context.Context, env Env) context.Context { return context.WithValue(ctx, key{}, env) }

// of returns the Env in a context, or nil.
func of(ctx context.Context) Env {
	env, _ := ctx.Value(key{}).(Env)
	return env
}

// IsReal reports whether ctx uses the real network, and not a test's Env.
func IsReal(ctx context.Context) bool { return of(ctx) == nil }

// Listen listens at a TCP address.
func Listen(ctx context.Context, addr string) (net.Listener, error) {
	if env := of(ctx); env != nil {
		return env.Listen(addr)
	}
	return lookup.Of(ctx).Listen(ctx, addr)
}

// Dial connects to a TCP address. It also fits a client's DialContext field.
func Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if env := of(ctx); env != nil {
		return env.Dial(ctx, addr)
	}
	return lookup.Dial(ctx, network, addr)
}

// Clock returns the monotonic clock for the nodes of a context: real, or that of a test. Both count
// nanoseconds.
func Clock(ctx context.Context, realNow func() int64) func() int64 {
	if IsReal(ctx) {
		return realNow
	}
	rate := of(ctx).ClockRate()
	return func() int64 {
		now := time.Now().UnixNano()
		return now/100*rate + now%100*rate/100
	}
}

// TimerFor returns the time for a timer that is to fire when Clock has advanced by d.
func TimerFor(ctx context.Context, d time.Duration) time.Duration {
	if env := of(ctx); env != nil {
		return d * 100 / time.Duration(env.ClockRate())
	}
	return d
}

// WallClock returns the clock that tells the nodes of a context the date and the time.
func WallClock(ctx context.Context) func() time.Time {
	if env := of(ctx); env != nil {
		return env.WallTime
	}
	return time.Now
}
