package admission

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// upkeepEvery is how often the loop reports its links.
const upkeepEvery = 100 * time.Millisecond

func TestCongestion(t *testing.T) {
	const ms = time.Millisecond
	for name, s := range map[string]struct {
		hasBacklog bool
		trips      RoundTrips
		slows      bool
		pauses     int // of 20 updates
	}{
		"slow disks":       {true, RoundTrips{ms, ms, 20 * ms, 0}, false, 0},
		"a far member":     {true, RoundTrips{450 * ms, ms, 500 * ms, 500 * ms}, false, 0},
		"no backlog":       {false, RoundTrips{ms, ms, 900 * ms, 900 * ms}, false, 0},
		"all links full":   {true, RoundTrips{ms, 800 * ms, 900 * ms, 900 * ms}, true, 0},
		"one link is full": {true, RoundTrips{ms, ms, 900 * ms, 0}, true, 10},
		"another's link":   {true, RoundTrips{ms, ms, 20 * ms, 900 * ms}, false, 10},
	} {
		var c congestion
		now, pauses := int64(time.Hour), 0
		for range 20 {
			now += int64(upkeepEvery)
			if c.update(now, s.hasBacklog, false, s.trips); c.pauses {
				pauses++
			}
		}
		assert.Equal(t, []any{s.slows, s.slows, s.pauses}, []any{c.slowsUploads, c.wasRecent(now), pauses}, name)
		assert.T(t, !c.wasRecent(now+int64(congestionEcho)), name)
	}
}

func TestPauseCountsFromTheEndOfOpenWrites(t *testing.T) {
	var c congestion
	now, pauses := int64(time.Hour), 0
	for i := range 18 {
		now += int64(upkeepEvery)
		if c.update(now, true, i < 10, RoundTrips{Slowest: time.Second}); c.pauses {
			pauses++
		}
	}
	assert.Equal(t, []any{14, false}, []any{pauses, c.pauses})
}
