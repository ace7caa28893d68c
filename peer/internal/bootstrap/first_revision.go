package bootstrap

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// This file chooses the revision above which a recovered cluster begins.
//
// With correct clocks, no cluster begins ahead of store.FirstRev(now). Only that puts a restored
// cluster above the clusters that its snapshot does not know. It also puts the clock above all
// revisions that absent nodes have used. In case the clocks differ, a founder keeps a distance to
// the highest known revision, too. After a quick restart it waits until its clock has covered that
// distance: if it ran ahead instead, the lead would grow with each restart.

// The gaps between the highest known revision and the first revision of a recovered cluster.
const (
	shortDistance = store.RevsPerSecond / 20   // all members answer: only unsaved revisions are unknown
	minDistance   = store.RevsPerSecond        // an absent member may have used more revisions
	longDistance  = 1000 * store.RevsPerSecond // a clock is wrong, so it gives no bound on the revisions
)

// maxClockWait is how long a founder waits for its clock. A greater lead means a wrong clock.
const maxClockWait = 2 * time.Second

// firstAbove returns the revision above which a recovered cluster begins. clock is the revision at which
// a new cluster would begin now: see clockRev. The founder has to call awaitClock with the result.
func firstAbove(next *recovery.RecoveredCluster, clock, alpha int64) (int64, error) {
	distance := int64(shortDistance)
	if next.MayLack || slices.Contains(slices.Collect(maps.Values(next.Members)), "") {
		distance = minDistance
	}

	first := max(clock, next.Above+distance)
	if clock == 0 || leadOf(first, clock) > maxClockWait {
		first = next.Above + longDistance
	}
	if first >= store.MaxRev-2*alpha {
		return 0, errors.New("cannot begin a new cluster: its first revision would be too close to the highest possible revision")
	}
	return first, nil
}

// leadOf returns how long it takes until the clock-based revision, now at clock, reaches rev.
func leadOf(rev, clock int64) time.Duration {
	return time.Duration(rev-clock) * (time.Second / store.RevsPerSecond)
}

// awaitClock waits until the clock has reached the revision above which a cluster begins. If that
// would take more than maxClockWait, it only warns.
func (cfg *Config) awaitClock(ctx context.Context, first int64) error {
	clock := store.FirstRev(cfg.Wall.Time())
	switch lead := leadOf(first, clock); {
	case clock == 0 || lead <= 0:
	case lead > maxClockWait:
		cfg.Log.Warn("the revisions are ahead of the clock: until it catches up, a restore needs -restore-above",
			"by", lead.Round(time.Second).String())
	case !wait.Sleep(ctx, lead):
		return ctx.Err()
	}
	return nil
}
