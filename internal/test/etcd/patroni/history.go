package patroni

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// write is a row that a PostgreSQL server has accepted.
type write struct {
	id          int64
	server      string
	timeline    string // of the server, which rises with each promotion
	sent, acked time.Time
}

// checkOnePrimary returns an error if two servers accepted writes at the same time. A server that
// was promoted has a higher timeline. So the timeline may not be lower than that of a write which
// was already accepted when this one was sent, and belongs to one server.
func checkOnePrimary(writes []write) error {
	bySent := slices.SortedFunc(slices.Values(writes), func(a, b write) int { return a.sent.Compare(b.sent) })
	byAcked := slices.SortedFunc(slices.Values(writes), func(a, b write) int { return a.acked.Compare(b.acked) })
	servers := make(map[string]string)
	var latest write // the one with the highest timeline that was accepted before w was sent
	for _, w := range bySent {
		for len(byAcked) > 0 && byAcked[0].acked.Before(w.sent) {
			if byAcked[0].timeline > latest.timeline {
				latest = byAcked[0]
			}
			byAcked = byAcked[1:]
		}
		if w.timeline < latest.timeline {
			return fmt.Errorf("%s accepted a write as the primary of timeline %s, %v after %s had accepted one for timeline %s",
				w.server, w.timeline, w.sent.Sub(latest.acked), latest.server, latest.timeline)
		}
		if servers[w.timeline] = cmp.Or(servers[w.timeline], w.server); servers[w.timeline] != w.server {
			return fmt.Errorf("%s and %s both accepted writes for timeline %s",
				servers[w.timeline], w.server, w.timeline)
		}
	}
	return nil
}

// longestPause returns the longest time between two accepted writes.
func longestPause(writes []write) (longest time.Duration) {
	for i, w := range writes[min(1, len(writes)):] {
		longest = max(longest, w.acked.Sub(writes[i].acked))
	}
	return longest
}
