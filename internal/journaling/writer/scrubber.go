package writer

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
)

// scrubber reads the files of a journal again and again, so that damage is found while the cluster
// still has the data. If the newest tree is damaged, it asks the tailer for a snapshot of the
// cluster, which passes the same check of identity as each change. Damaged history cannot be
// repaired, and is only reported. The scrubber changes and removes no data.
type scrubber struct {
	*tailer
	due   time.Time // when the next verification begins
	retry backoff   // the pause after a verification that did not finish

	damaged    bool      // the newest tree was damaged when it was last read
	nextRepair time.Time // no snapshot is requested before this
	// repairPause is the time between two repairs. It doubles while they do not help, because each takes
	// disk space.
	repairPause time.Duration
}

const (
	scrubRate        = 8 << 20   // the bytes read per second during a verification
	scrubAverageRate = 256 << 10 // the average bytes per second, including the pauses

	// firstScrub delays the first verification, because a starting node needs the processor and the disk.
	firstScrub     = 20 * time.Second
	minScrubPause  = 30 * time.Second
	maxScrubPause  = 24 * time.Hour
	maxRepairPause = time.Hour
)

// scrubPause returns the time between two passes over files of a size.
func scrubPause(bytes int64) time.Duration {
	return min(max(time.Duration(bytes/scrubAverageRate)*time.Second, minScrubPause), maxScrubPause)
}

// scrubRequestName is an empty file that makes the next verification of the journal begin at once.
const scrubRequestName = "verify.now"

// RequestScrub asks the running writer of the journal in dir to verify it now.
func RequestScrub(fsys fsenv.FS, dir string) error {
	// Root may call this for a service's directory. O_EXCL ensures that no symbolic link is followed.
	f, err := fsys.OpenFile(filepath.Join(dir, scrubRequestName), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return f.Close()
}

// IsScrubRequested reports whether a verification that RequestScrub has asked for has yet to begin.
func IsScrubRequested(fsys fsenv.FS, dir string) bool {
	_, err := fsys.ModTime(filepath.Join(dir, scrubRequestName))
	return err == nil
}

// takeRequest reports whether RequestScrub was called since the last time.
func (s *scrubber) takeRequest() bool {
	fsys := s.storage.FS()
	return IsScrubRequested(fsys, s.dir) && fsys.Remove(filepath.Join(s.dir, scrubRequestName)) == nil
}

// run verifies the journal whenever that is due, until ctx ends.
func (s *scrubber) run(ctx context.Context) {
	s.due = time.Now().Add(firstScrub)
	for awaitTick(ctx, time.Second) {
		if !s.isSettled() || s.recovering.Load() || !s.takeRequest() && time.Now().Before(s.due) {
			continue
		}
		err := s.runLong(func() error { return s.scrubAll(ctx) })
		if err != nil && ctx.Err() == nil {
			s.handleFailure(err)
		}
	}
}

// scrubAll verifies all files of the journal once. It returns journal.ErrLost if the newest tree is
// damaged.
func (s *scrubber) scrubAll(ctx context.Context) error {
	giveWay := s.precedence.newYielder(ctx)
	pace := func(bytes int64) error {
		giveWay()
		wait.Sleep(ctx, time.Duration(bytes)*time.Second/scrubRate)
		return ctx.Err()
	}
	a, rev, err := s.scrubNewest(pace)
	if err != nil { // Retry once: a read can fail by chance, and a directory listing can miss new files.
		a, rev, err = s.scrubNewest(pace)
	}
	if err != nil {
		return err
	}
	if s.damaged {
		s.log.Info("the journal is repaired", "rev", rev)
	}
	s.damaged, s.repairPause, s.nextRepair = false, 0, time.Time{}
	s.state.markWorking(status.Verify)

	found, err := a.ScrubHistory(rev, pace)
	if err != nil {
		return err
	}
	if len(found.Damage) > s.state.get(time.Now()).Damaged {
		s.log.Warn("older files of the journal are damaged, so some past revisions may be unavailable",
			"complete_from", found.From, "places", len(found.Damage), "newest", found.Damage[0])
	}
	s.state.setScrubbed(found, s.wall.Time())
	s.updateReach()
	s.due, s.retry = time.Now().Add(scrubPause(a.Bytes())), 0
	return nil
}

// scrubNewest opens the journal, and reads the files of the durable revision.
func (s *scrubber) scrubNewest(p journal.Progress) (a *journal.Archive, rev int64, err error) {
	rev = s.state.durableRev()
	if rev == 0 {
		return nil, 0, fmt.Errorf("the newest tree is %w: a snapshot is under way", journal.ErrMissing)
	}
	a, err = s.storage.Read(s.dir)
	if err != nil {
		return nil, 0, err
	}
	return a, rev, a.ScrubNewest(rev, p)
}

// handleFailure reports why a verification has ended early, and plans the next one.
func (s *scrubber) handleFailure(err error) {
	s.retry.double()
	s.due = time.Now().Add(time.Duration(s.retry))
	switch {
	case errors.Is(err, journal.ErrLost):
		s.requestRepair(err)
	case errors.Is(err, journal.ErrMissing): // Newer files have replaced the files being verified.
	case s.state.markFailing(status.Verify, fmt.Errorf("cannot verify the journal's files: %w", err)):
		s.log.Warn("cannot verify the journal; trying again", "err", err)
	}
}

// requestRepair reports damage of the newest tree, and asks for a snapshot of the cluster.
func (s *scrubber) requestRepair(damage error) {
	s.damaged = true
	s.state.markFailing(status.Verify, fmt.Errorf("the journal is damaged, and needs a snapshot of the cluster: %w", damage))
	if time.Now().Before(s.nextRepair) {
		return
	}
	s.repairPause = min(max(2*s.repairPause, minScrubPause), maxRepairPause)
	s.nextRepair = time.Now().Add(s.repairPause)

	s.log.Error("the journal is damaged; it continues with a snapshot of the cluster", "err", damage)
	s.state.addRepair()
	wakeReader(s.fresh)
}

// updateReach notes how far back the journal reaches. After an error the next verification tries again.
func (f *tailer) updateReach() {
	a, err := f.storage.Read(f.dir)
	if err == nil {
		f.state.setReach(a)
	}
}
