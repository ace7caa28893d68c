package main

import (
	"context"
	"slices"
	"time"

	"github.com/ha/doozer/client"
)

// probeTime limits the time of one write of a probe. After it the next one begins, so the cluster
// cannot serve for longer without being noticed.
const probeTime = 300 * time.Millisecond

// probe writes through a host until the context ends, to find out when the cluster serves.
func (c *campaign) probe(ctx context.Context, h *host) {
	h.repeat(ctx, 20*time.Millisecond, probeTime, func(one *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, probeTime)
		defer cancel()
		_, err := one.Set(ctx, "/chaos/serves/"+h.String(), client.Clobber, nil)
		if err == nil {
			c.served.add(c.now())
		}
		return err
	})
}

// longestGap returns the longest time without one of the times, within a span.
func longestGap(times []time.Duration, from, to time.Duration) (longest time.Duration) {
	slices.Sort(times)
	for _, at := range append(times, to) {
		if at = min(at, to); at > from {
			longest, from = max(longest, at-from), at
		}
	}
	return longest
}
