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
// With correct clocks, no cluster begins ahead of store.FirstRev(now). Only this rule puts a restored
// cluster above the clusters that its snapshot does not know. The rule also puts the clock above all
// revisions that absent nodes have used. In case the clocks differ, a founder keeps a distance to the
// highest known revision, too. After a quick restart it waits until its clock has covered that distance:
// if it ran ahead instead, the lead would grow with each restart. If the wait would exceed maxClockWait,
// the founder does not wait, and begins longDistance above the highest known revision.

// The gaps between the highest known revision and the first revision of a recovered cluster.
const (
	// shortDistance applies if all members have answered, so that only unsaved revisions are unknown.
	shortDistance = store.RevsPerSecond / 20
	// minDistance applies if writes may be lost, or an absent member may have used further revisions.
	minDistance = store.RevsPerSecond
	// longDistance applies if a clock is wrong, so that the time gives no bound on the revisions used.
	longDistance = 1000 * store.RevsPerSecond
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

// leadOf returns how far rev is ahead of the wall clock. The argument clock is the current time
// expressed as a revision, which grows by store.RevsPerSecond each second.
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
