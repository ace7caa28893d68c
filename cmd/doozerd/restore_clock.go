package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
)

// A restored cluster takes its first revision from the clock. A clock that is before the snapshot's time could
// give a revision that the old cluster has used since, so a restore never begins before that time.

// chooseRestoreRev sets the first revision of the restored cluster, as of now.
func (p *prepared) chooseRestoreRev(opt *options) error {
	rev, err := p.head.RestoreRev(time.Now())
	if err != nil {
		return err
	}
	p.cfg.Restore.Rev = max(rev, opt.restoreAbove+1)
	return p.cfg.Check()
}

// awaitSnapshotTime waits until the clock has reached the time of the snapshot to restore, if there is one. With
// -restore-above, the operator has vouched for the revision.
func (p *prepared) awaitSnapshotTime(ctx context.Context, opt *options, log *slog.Logger) error {
	if p.head == nil || opt.restoreAbove > 0 {
		return nil
	}
	saved := time.Unix(0, p.head.LastTime)
	if ahead := time.Until(saved); ahead > 0 {
		log.Warn("the restore waits, because the snapshot is newer than this machine's clock: set the clock, or add "+
			"-restore-above (doozer help doc/recover-rare.md#revisions-ahead-of-the-clock)", "by", ahead.Round(time.Millisecond).String())
	}
	for time.Now().Before(saved) { // poll, because the operator may set the clock
		if !wait.Sleep(ctx, readyPollInterval) {
			return ctx.Err()
		}
	}
	return p.chooseRestoreRev(opt)
}
