package main

import (
	"context"
	"slices"
	"time"

	"github.com/ha/doozer/client"
)

// probe writes through a host, to find out when the cluster serves.
type probe struct {
	limit time.Duration // of one write, and of a connection attempt
	pause time.Duration // between two writes
}

// probes returns the probes of each host. The first one soon gives up a write and begins the next,
// so the cluster cannot serve for long without being noticed. On a slow machine none of its writes
// may be answered in time. The second one waits as long as a node does.
func probes() []probe {
	return []probe{
		{limit: 300 * time.Millisecond, pause: 20 * time.Millisecond},
		{limit: 5 * time.Second, pause: 300 * time.Millisecond},
	}
}

// runProbe runs a probe until the context ends.
func (c *campaign) runProbe(ctx context.Context, h *host, p probe) {
	h.repeat(ctx, p.pause, p.limit, func(one *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, p.limit)
		defer cancel()
		_, err := one.Set(ctx, "/chaos/serves/"+h.String(), client.Clobber, nil)
		if err == nil {
			c.served.Add(c.now())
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
