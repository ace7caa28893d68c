package lookup

import (
	"context"
	"slices"
	"sync"
)

// maxRotation is the number of addresses that a Rotation remembers. Older ones are treated as if they
// had never been dialed.
const maxRotation = 32

// Rotation makes successive dials of a host name begin with different IP addresses. Otherwise they could
// all reach the same hung server: a dial cannot tell that a server hangs, since its kernel still accepts
// connections. The zero value is ready for use by any goroutine.
type Rotation struct {
	mu     sync.Mutex
	dialed []string // IP addresses, the most recently dialed last
}

type rotationKey struct{}

// WithRotation returns a context whose dials begin with the address that r has least recently dialed,
// within the IP family that the system prefers.
func WithRotation(ctx context.Context, r *Rotation) context.Context {
	return context.WithValue(ctx, rotationKey{}, r)
}

// rotationOf returns the Rotation of a context, or else an empty one.
func rotationOf(ctx context.Context) *Rotation {
	if r, ok := ctx.Value(rotationKey{}).(*Rotation); ok {
		return r
	}
	return new(Rotation)
}

func (r *Rotation) noteDial(ip string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dialed = append(slices.DeleteFunc(r.dialed, func(other string) bool { return other == ip }), ip)
	r.dialed = r.dialed[max(0, len(r.dialed)-maxRotation):]
}

// order sorts addresses, the least recently dialed first. Addresses of the family that the system
// prefers, IPv4 or IPv6, stay ahead of the others.
func (r *Rotation) order(ips []string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	rank := func(ip string) int {
		if isIPv4(ip) != isIPv4(ips[0]) {
			return maxRotation + 1 + slices.Index(r.dialed, ip)
		}
		return slices.Index(r.dialed, ip)
	}
	return slices.SortedStableFunc(slices.Values(ips), func(a, b string) int { return rank(a) - rank(b) })
}
