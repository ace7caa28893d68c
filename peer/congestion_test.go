package peer

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestCongestion(t *testing.T) {
	const ms = time.Millisecond
	for name, s := range map[string]struct {
		hasBacklog bool
		trips      roundTrips
		slows      bool
		pauses     int // of 20 updates
	}{
		"slow disks":       {true, roundTrips{ms, ms, 20 * ms, 0}, false, 0},
		"a far member":     {true, roundTrips{450 * ms, ms, 500 * ms, 500 * ms}, false, 0},
		"no backlog":       {false, roundTrips{ms, ms, 900 * ms, 900 * ms}, false, 0},
		"all links full":   {true, roundTrips{ms, 800 * ms, 900 * ms, 900 * ms}, true, 0},
		"one link is full": {true, roundTrips{ms, ms, 900 * ms, 0}, true, 10},
		"another's link":   {true, roundTrips{ms, ms, 20 * ms, 900 * ms}, false, 10},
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
		if c.update(now, true, i < 10, roundTrips{slowest: time.Second}); c.pauses {
			pauses++
		}
	}
	assert.Equal(t, []any{14, false}, []any{pauses, c.pauses})
}
