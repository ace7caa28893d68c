package sessions

import (
	"context"
	"errors"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/store"
)

// renewable is a set of things that expire unless clients renew them: either all sessions, or all files
// with a TTL. All times are by the clock of an expirer.
type renewable interface {
	// readAll loads the whole set from the tree. applyEvents applies the changes since then.
	readAll(seen sample, files store.Glob)
	applyEvents(events []store.Event, now int64)

	isEmpty() bool

	// restoreLeases restarts the lease of each session after an outage: see silence.noteOutage. If ttls
	// is set, it also restarts the TTLs of other files.
	restoreLeases(seen sample, ttls bool)

	// expireBatch deletes up to maxEnding sessions or files that were not renewed in time, and
	// reports whether there may be more.
	expireBatch(ctx context.Context, at membership.Turn, seen sample) (more bool, err error)

	// pace returns the time between two checks, and the most that the expirer's clock may advance from
	// one sample to the next.
	pace() (pause, most time.Duration)
}

// sample is a view of the tree, and a time that was read after the view. So every file in v was written
// by that time. With an earlier time, a file would seem older than it is, and expire too early.
type sample struct {
	v   store.View
	now int64 // by the clock of an expirer
}

// maxEnding limits the deletions that are proposed at a time.
const maxEnding = 256

// expirer deletes sessions or files that were not renewed in time. Each member has one expirer for
// sessions and one for files with a TTL. The first healthy member acts, and the others stand by.
type expirer struct {
	*Keeper
	all   renewable
	name  string       // what the log calls the files, as in "sessions"
	glob  string       // matches the files that define the sessions or TTLs
	watch *store.Watch // watches the files that match glob
	clock membership.AwakeClock

	grace      *grace        // the grace period, shared with the renewable in the field all
	sampledAt  int64         // the time of the latest sample, by Keeper.Now
	pause      time.Duration // the planned length of the sleep before the latest check
	sawChanges bool          // the latest check has found changes of the watched files
	lapse      moment        // when the member lost quorum, by Keeper.Now; unset with quorum
}

// run checks at regular times while anything can expire or files keep changing, and otherwise when a file
// changes. It ends with ctx.
func (e *expirer) run(ctx context.Context) {
	if err := e.readAll(); err != nil {
		// impossible: a watch that begins now is never too late
		e.Log.Error("nothing expires", "of", e.name, "err", err)
		return
	}
	defer func() { e.watch.Close() }()
	if !e.all.isEmpty() {
		e.grace.noteOutage(e.clock.Now) // the node has just started, so clients need time to reconnect
	}
	for wasFailing := false; e.awaitNextCheck(ctx); {
		err := e.expireAll(ctx)
		if err != nil && !wasFailing && ctx.Err() == nil {
			e.Log.Warn("cannot delete what has expired, trying again", "of", e.name, "err", err)
		}
		wasFailing = err != nil
	}
}

// awaitNextCheck waits until the next check. While anything can expire, changes of files do not end the
// wait, because clients renew all the time. Nor do they after a check that has found changes: each lock
// writes a link, and a wake-up for each link would delay its write.
func (e *expirer) awaitNextCheck(ctx context.Context) bool {
	if e.all.isEmpty() && !e.sawChanges {
		return wait.ForChange(ctx, e.watch.Ready(), 0)
	}
	e.sawChanges = false
	pause, _ := e.all.pace()
	e.pause = wait.UntilTick(time.Now(), pause)
	return wait.Sleep(ctx, e.pause)
}

// readAll begins to watch the files, and reads them. A change at the same time is seen twice, which
// does no harm.
func (e *expirer) readAll() (err error) {
	g := store.MustCompileGlob(e.glob)
	if e.watch != nil {
		e.watch.Close()
	}
	if e.watch, err = e.Store.Watch(g, 0); err != nil {
		return err
	}
	e.watch.SetRenewalMode(store.AllRenewals) // expiry needs the revision of the latest renewal
	e.all.readAll(e.sample(), g)
	return nil
}

// sample reads the tree, and then the clock: on a busy machine much time may pass in between.
func (e *expirer) sample() sample {
	v := e.Store.View()
	_, most := e.all.pace()
	at := e.Now()
	if e.lapse.isSet {
		most = 0
	}
	e.clock.Advance(at, int64(most))
	if e.all.isEmpty() {
		*e.grace, e.lapse = grace{}, moment{} // nothing can expire, so past trouble is irrelevant
	} else {
		late, lease := at-e.sampledAt-int64(e.pause), int64(api.Lease(v))
		e.grace.noteCheck(e.clock.Now, late, lease)
		if isOutage(late, lease) {
			e.all.restoreLeases(sample{v, e.clock.Now}, false)
		}
	}
	e.sampledAt = at
	return sample{v, e.clock.Now}
}

// catchUp applies all pending changes of the watched files. It returns a sample that includes those
// changes.
func (e *expirer) catchUp() (sample, error) {
	for {
		events, err := e.watch.Next(nil, maxEnding)
		if errors.Is(err, store.ErrTooLate) {
			err = e.readAll()
		}
		seen := e.sample()
		if err != nil || len(events) == 0 {
			return seen, err
		}
		e.sawChanges = true
		e.all.applyEvents(events, seen.now)
	}
}

// noteQuorum records that the member has lost or regained quorum, as of the latest sample. After a long
// time without quorum it restarts the leases: see lapses.go.
func (e *expirer) noteQuorum(seen sample, hasQuorum bool) {
	switch {
	case !hasQuorum && !e.lapse.isSet:
		e.lapse.set(e.sampledAt)
		e.grace.strain.set(seen.now)
	case hasQuorum && e.lapse.isSet:
		if isOutage(e.sampledAt-e.lapse.at, int64(api.Lease(seen.v))) {
			e.all.restoreLeases(seen, true)
			e.grace.noteOutage(seen.now)
		}
		e.lapse = moment{}
	}
}

// expireAll deletes everything that has expired, in batches. Between two batches it reads the latest
// renewals.
func (e *expirer) expireAll(ctx context.Context) error {
	for more := true; more; {
		seen, err := e.catchUp()
		if err != nil || e.all.isEmpty() {
			return err
		}
		at, ok := e.Node.Turn(ctx)
		e.noteQuorum(seen, ok)
		if !ok {
			return nil
		}
		e.grace.noteMembers(seen.now, at)
		if more, err = e.all.expireBatch(ctx, at, seen); err != nil {
			return err
		}
	}
	return nil
}
