package writer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// compactor saves snapshots that it makes from the journal, and removes old files. The cluster has
// no work with these snapshots, and making them proves that the journal can be read.
type compactor struct {
	*tailer
	cfg     *Config
	disk    disk
	newKeep bool // The retention limits are the defaults for a member's new journal (newMemberKeep), and not cfg.Keep.
	ages    *snapshotAges
	overdue bool // The newest snapshot was already too old when the writer started.
	toPrune bool // a snapshot was made, and old files have not been removed since
	uptime  func() time.Duration

	// seenBases is the number of snapshots copied from the cluster (tailer.bases) at the last check.
	// When that number grows, old files are pruned.
	seenBases int64
}

// newCompactor returns the compactor for a tailer's journal. uptime is how long this process has run,
// by the monotonic clock.
func newCompactor(f *tailer, cfg *Config, uptime func() time.Duration) *compactor {
	k := &compactor{tailer: f, cfg: cfg, uptime: uptime}
	var err error
	if k.ages, err = loadAges(f.storage.FS(), f.dir, uptime); err != nil {
		f.log.Warn("cannot read how old the snapshots are; they count as new, and are kept for longer", "err", err)
	}
	if cfg.KeepIsDefault {
		// After a failure, the next save of ages.json still records that the journal is new.
		if err := k.ages.markIfNew(f.j); err != nil {
			f.log.Warn("cannot note the limits of the journal in its folder", "err", err)
		}
	}

	k.newKeep = cfg.KeepIsDefault && !k.ages.mayBeOfEarlierRelease()
	at := f.state.get(time.Now()).SnapshotTime
	k.overdue = !at.IsZero() && time.Since(at) >= k.cfg.SnapshotAge
	return k
}

const (
	compactEvery       = 5 * time.Second
	compactMemberEvery = time.Second // frequent, so that a restarting node has few changes to replay
	compactPause       = time.Minute // the pause after a failed compaction
)

func (k *compactor) run(ctx context.Context) {
	every := compactEvery
	if k.saved != nil {
		every = compactMemberEvery
	}

	var pace idlePace
	var pause failurePause
	for awaitTick(ctx, every) {
		bases := k.bases.Load()
		if pause.lasts(bases) {
			continue
		}
		if k.isSettled() && !pace.isDue(k.state.durableRev()) {
			continue
		}
		switch err := k.compactIfDue(ctx); {
		case ctx.Err() != nil:
		case err == nil:
			k.state.markWorking(status.Snapshot)
		default:
			k.reportFailure(err)
			length := compactPause
			if isFull(err) {
				length = 5 * time.Second // Space can be freed at any moment.
			}
			pause = failurePause{until: time.Now().Add(length - every), bases: bases}
		}
	}
}

// failurePause is the compactor's pause after a failure. A new snapshot from the cluster repairs the
// journal, and so ends the pause early.
type failurePause struct {
	until time.Time
	bases int64 // the number of snapshots copied from the cluster before the failure
}

func (p failurePause) lasts(bases int64) bool { return bases == p.bases && time.Now().Before(p.until) }

func (k *compactor) reportFailure(err error) {
	k.state.markFailing(status.Snapshot, err)
	if isJournalDefect(err) {
		k.log.Error("the journal cannot be read back", "err", err)
		wakeReader(k.fresh)
	} else {
		k.log.Error("cannot save a snapshot, or prune old files; trying again", "err", err)
	}
}

// isJournalDefect reports whether the journal is incomplete or damaged. Otherwise only reading it
// has failed.
func isJournalDefect(err error) bool {
	return errors.As(err, new(*journal.Damage)) ||
		isAny(err, journal.ErrMissing, journal.ErrNotJournal, fs.ErrNotExist, journal.ErrLost, journal.ErrNotWhole)
}

// measure measures the disk, and reports when it is nearly full.
func (k *compactor) measure(a *journal.Archive) error {
	var err error
	if k.disk, err = k.measureDisk(a); err != nil {
		return err
	}
	low := k.disk.warning(k.saved != nil)
	switch {
	case low == nil:
		k.state.markWorking(status.Space)
	case k.state.markFailing(status.Space, low):
		k.log.Warn(low.Error())
	}
	return nil
}

// isSettled reports whether the journal has a snapshot, and its node is not reading it to recover.
func (f *tailer) isSettled() bool {
	return f.state.durableRev() > 0 && (f.saved == nil || f.saved.connected.Load())
}

// compactIfDue saves a snapshot if one is due, and then removes old files.
func (k *compactor) compactIfDue(ctx context.Context) error {
	k.tidying.Lock()
	defer k.tidying.Unlock()
	durable := k.state.durableRev()
	if durable == 0 || !k.isSettled() {
		return nil
	}

	a, err := k.storage.Read(k.dir)
	if err != nil {
		return err
	}
	if err := k.measure(a); err != nil {
		return err
	}

	// Continue on a full disk, since pruning can free space.
	if err := k.ages.update(a.Snapshots); err != nil && !isFull(err) {
		return err
	}
	if k.isSnapshotDue(a, durable) {
		k.rotate.Store(true)
		if err := k.runLong(func() error { return k.saveSnapshot(ctx, a, durable) }); err != nil {
			return err
		}
		k.ages.addSnapshot(durable)
		k.overdue, k.toPrune = false, true
	}
	if bases := k.bases.Load(); bases != k.seenBases || k.saved != nil && k.disk.excess(0) > 0 {
		k.seenBases, k.toPrune = bases, true
	}

	if !k.toPrune {
		return nil
	}
	if err := k.runLong(k.dropOldFiles); err != nil {
		return err
	}
	k.toPrune = false
	return nil
}

// newMemberKeep is the retention of a member's newly created journal, unless flags say otherwise.
var newMemberKeep = journal.Retention{Age: 7 * 24 * time.Hour, Bytes: 2e9}

// limitKeep caps the bytes that a journal retains at a quarter of size, the size of its disk. A size of
// 0 means unknown.
func limitKeep(keep journal.Retention, size int64) journal.Retention {
	if size > 0 {
		keep.Bytes = min(keep.Bytes, size/4)
	}
	return keep
}

// dropOldFiles removes the files that the retention settings do not require. A member's journal drops
// further history if the next snapshot needs the space.
func (k *compactor) dropOldFiles() error {
	a, err := k.storage.Read(k.dir)
	if err != nil {
		return err
	}

	bounds := k.cfg.Keep
	if k.newKeep {
		bounds = limitKeep(newMemberKeep, k.disk.size)
	}
	if bounds.Age > 0 {
		bounds.Rev, bounds.Age = k.ages.newestOf(bounds.Age), 0
	}
	if k.saved != nil {
		if err := k.measure(a); err != nil {
			return err
		}
		if excess := k.disk.excess(0); excess > 0 {
			bounds.Bytes = min(cmp.Or(bounds.Bytes, math.MaxInt64), max(1, a.Bytes()-excess))
		}
	}

	removed, err := a.Prune(bounds, time.Time{})
	if len(removed) > 0 {
		k.log.Info("pruned old files", "files", len(removed), "last", removed[len(removed)-1])
	}
	if a, err := k.storage.Read(k.dir); err == nil {
		k.state.gapsIn(a)
		k.state.setReach(a)
	}
	return err
}

// isSnapshotDue reports whether to make a snapshot now.
func (k *compactor) isSnapshotDue(a *journal.Archive, durable int64) bool {
	i := slices.IndexFunc(a.Snapshots, func(s journal.Snapshot) bool { return s.Rev > durable })
	if i < 0 {
		i = len(a.Snapshots)
	}
	if i == 0 {
		return false // The journal's first snapshot is still being saved.
	}

	last := a.Snapshots[i-1] // Snapshots above the durable revision are ignored.
	if last.Rev == durable {
		return false
	}

	limit := k.cfg.SnapshotBytes
	if k.saved != nil && k.disk.size > 0 {
		if k.disk.isCrowded() {
			return true
		}
		limit = min(limit, k.disk.usable/16)
	}
	return changeBytesAfter(a, last.Rev) >= max(limit, last.Size) || k.overdue ||
		k.ages.ageOf(last.Rev) >= k.cfg.SnapshotAge
}

// saveSnapshot makes a snapshot of a revision from the journal's own files.
func (f *tailer) saveSnapshot(ctx context.Context, a *journal.Archive, rev int64) error {
	begun := time.Now()
	giveWay := f.precedence.newYielder(ctx)
	head, stream, err := a.StreamAt(rev, func(int64) error {
		giveWay()
		return ctx.Err()
	})
	if err != nil {
		return err
	}

	count := 0
	files := func(yield func(store.File, error) bool) {
		for file, err := range stream {
			count++
			giveWay()
			if !yield(file, err) {
				return
			}
		}
	}
	err = f.storage.SaveSnapshotAs(journal.SnapshotPath(f.dir, rev), f.mode, head, FilesUntil(ctx, files))
	if err != nil {
		return err
	}
	f.state.addSnapshot(head)
	f.log.Info("saved a snapshot", "rev", rev, "files", count, "took", time.Since(begun).Round(time.Millisecond))
	return nil
}

// snapshotAges measures how long the writer has run since each snapshot appeared in the journal's
// directory. It ignores the system's clock, which can be set, and the times in the snapshots, which came
// from such clocks. So a snapshot never seems older than it is.
type snapshotAges struct {
	fsys    fsenv.FS
	path    string
	uptime  func() time.Duration // returns how long this process has run
	counted time.Duration        // the uptime that was already added to the total running time, now.Ran
	saved   time.Duration        // the uptime of the latest save
	now     agesFile
}

// agesFile is the content of ages.json, which preserves the ages of the snapshots across restarts of the
// writer.
type agesFile struct {
	// NewKeep means that the journal was created with the lower default retention, newMemberKeep.
	NewKeep bool          `json:"new_keep,omitempty"`
	Ran     time.Duration `json:"ran_ns"` // the total running time of all the journal's writers
	// Snapshots maps a snapshot's revision to the value of Ran when the snapshot appeared.
	Snapshots map[int64]time.Duration `json:"snapshots_ns"`
}

const (
	agesName  = "ages.json"
	agesEvery = time.Minute // how often the ages of the snapshots are saved while there is no new snapshot
)

// loadAges reads the ages that the last run saved. Without that file all snapshots count as new.
func loadAges(fsys fsenv.FS, dir string, uptime func() time.Duration) (*snapshotAges, error) {
	a := &snapshotAges{fsys: fsys, path: filepath.Join(dir, agesName), uptime: uptime, counted: uptime()}
	b, err := fsys.ReadFile(a.path)
	if err == nil {
		err = json.Unmarshal(b, &a.now)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err != nil || a.now.Snapshots == nil {
		a.now = agesFile{Snapshots: make(map[int64]time.Duration)}
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", a.path, err)
	}
	return a, err
}

// update advances the ages, adds new snapshots, and forgets removed ones. It saves the ages if a
// snapshot is new, or agesEvery has passed since the last save.
func (a *snapshotAges) update(snapshots []journal.Snapshot) error {
	up := a.uptime()
	a.now.Ran += up - a.counted
	a.counted = up
	known, appeared := a.now.Snapshots, false
	a.now.Snapshots = make(map[int64]time.Duration, len(snapshots))
	for _, s := range snapshots {
		since, ok := known[s.Rev]
		if !ok {
			since, appeared = a.now.Ran, true
		}
		a.now.Snapshots[s.Rev] = since
	}

	if !appeared && up-a.saved < agesEvery {
		return nil
	}
	a.saved = up
	return a.save()
}

// addSnapshot adds a snapshot that the writer has made since the last update.
func (a *snapshotAges) addSnapshot(rev int64) { a.now.Snapshots[rev] = a.now.Ran }

// save writes the ages of the snapshots to disk durably. Without that file, all ages would be 0 after a
// restart.
func (a *snapshotAges) save() error {
	b, err := json.Marshal(a.now)
	if err != nil {
		return err
	}
	return fsenv.ReplaceFile(a.fsys, a.path, b, 0o600)
}

// ageOf returns the age of a snapshot, or 0 if it did not exist at the last update.
func (a *snapshotAges) ageOf(rev int64) time.Duration {
	since, ok := a.now.Snapshots[rev]
	if !ok {
		return 0
	}
	return a.now.Ran - since
}

// newestOf returns the revision of the newest snapshot that is at least as old as age, or 0.
func (a *snapshotAges) newestOf(age time.Duration) (newest int64) {
	for rev := range a.now.Snapshots {
		if a.ageOf(rev) >= age {
			newest = max(newest, rev)
		}
	}
	return newest
}

// newKeepName names an empty file that marks a journal which began with the retention newMemberKeep.
// ages.json has the same fact. The separate file survives damage to ages.json.
const newKeepName = "keep.less"

// markIfNew creates the file newKeepName if the journal is empty, or already uses newMemberKeep. The
// file has to be durable before the first snapshot is, because the journal no longer looks new then.
func (a *snapshotAges) markIfNew(j *journal.Journal) error {
	path := filepath.Join(filepath.Dir(a.path), newKeepName)
	_, err := a.fsys.Stat(path)
	isMarked := err == nil
	a.now.NewKeep = a.now.NewKeep || isMarked || j.Highest() == 0
	if isMarked || !a.now.NewKeep {
		return nil
	}
	return fsenv.ReplaceFile(a.fsys, path, nil, 0o600)
}

// mayBeOfEarlierRelease reports whether an earlier release may have created the journal, because
// markIfNew has not recorded it as new. Such a journal retains as much history as Config.Keep says,
// while there is room. The lower limits of newMemberKeep would remove history that its operator may rely
// on.
func (a *snapshotAges) mayBeOfEarlierRelease() bool { return !a.now.NewKeep }
