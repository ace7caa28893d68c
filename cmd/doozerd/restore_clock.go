package main

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
)

// A restored cluster takes its first revision from the clock. A clock that is before the snapshot's time could
// give a revision that the old cluster has used since, so a restore never begins before that time.

// clockTimeout is the longest time that a restore waits for the time of its snapshot. A restore has to exit, and
// waiting does not repair a wrong clock.
const clockTimeout = time.Minute

// timeUntilSnapshot returns how long the clock takes to reach the time of the snapshot to restore. It returns 0
// without a snapshot, and with -restore-above, by which the operator vouches for the revision.
func (p *prepared) timeUntilSnapshot(opt *options) time.Duration {
	if p.head == nil || opt.restoreAbove > 0 {
		return 0
	}
	return max(0, time.Until(time.Unix(0, p.head.LastTime)))
}

// chooseRestoreRev sets the first revision of the restored cluster, as of now. It returns an error if the wait
// for the snapshot's time would time out.
func (p *prepared) chooseRestoreRev(opt *options) error {
	if ahead := p.timeUntilSnapshot(opt); ahead > clockTimeout {
		return fmt.Errorf("the snapshot is %v newer than this machine's clock, so revisions and fencing tokens could "+
			"repeat: set the clock, or add -restore-above (doozer help doc/recover-rare.md#revisions-ahead-of-the-clock)",
			ahead.Round(time.Second))
	}
	rev, err := p.head.RestoreRev(time.Now())
	if err != nil {
		return err
	}
	p.cfg.Restore.Rev = max(rev, opt.restoreAbove+1)
	return p.cfg.Check()
}

// awaitSnapshotTime waits until the clock has reached the time of the snapshot to restore, or ctx ends.
func (p *prepared) awaitSnapshotTime(ctx context.Context, opt *options, log *slog.Logger) error {
	for ahead := p.timeUntilSnapshot(opt); ahead > 0; ahead = p.timeUntilSnapshot(opt) {
		log.Warn("the restore waits, because the snapshot is newer than this machine's clock",
			"by", ahead.Round(time.Millisecond).String())
		if !wait.Sleep(ctx, ahead) {
			return nil
		}
		if err := p.chooseRestoreRev(opt); err != nil {
			return err
		}
	}
	return nil
}
