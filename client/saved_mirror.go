package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/client/internal/savedcopy"
	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/sys/wait"
)

// DefaultSavedWait is the default of SavedCopy.Wait.
const DefaultSavedWait = 3 * time.Second

// SavedCopy says where a mirror keeps its files, and when it uses them.
type SavedCopy struct {
	// File is the name of the copy. Its directory has to exist. Each glob needs a file of its own.
	File string

	// Wait is how long the mirror tries to get the files from the cluster before it starts with the
	// copy. It counts from the start of the client's earliest such mirror that still has no answer, so the
	// waits of several mirrors do not add up. Default: 3 s.
	Wait time.Duration

	// AwaitValid makes [NewCheckedMirror] wait for files that pass the check, if neither the
	// cluster nor the copy has such files.
	AwaitValid bool
}

// WithCopy returns a client whose mirror keeps a copy of its files on disk, so that the program can start
// while the cluster is down. It applies to [Client.Mirror], [NewCheckedMirror] and [Client.Discover]. Each
// glob needs a file of its own:
//
//	c, err := client.OpenEnv()
//	...
//	flags, err := c.WithCopy(client.SavedCopy{File: "flags.copy"}).Mirror(ctx, "/flags/**")
//	...
//	stock, err := c.WithCopy(client.SavedCopy{File: "stock.copy"}).Discover(ctx, "/services/stock")
//
// The new client shares the connection of c. Close of either closes both.
//
// If the cluster does not give the files within saved.Wait, the mirror starts with the copy. [View.Saved]
// says that, and how old the files are. The mirror keeps trying, and then gives the differences as changes.
//
// It uses only a copy of the same glob and user that shares an address with the client, or is from the
// cluster that answers. Without a usable copy, it waits for the cluster until ctx ends, or Config.GiveUp has
// passed. When a node refuses the secret or the glob, the mirror deletes the copy, and a start that is still
// waiting fails with [ErrPermission]. The copy stays if the refusal comes from another cluster.
//
// A copy that cannot be written does not end the mirror: see [Mirror.SaveErr]. Config.Log receives
// a record for each of these events. doc/proto.md describes the file.
func (c *Client) WithCopy(saved SavedCopy) *Client {
	saving := *c
	saving.saved = &saved
	return &saving
}

// SavedMirror is [Client.Mirror] after [Client.WithCopy], with a client of its own that the mirror's Close
// closes. Pinned and a negative Keepalive have no effect. Without a usable copy and without Config.Patient,
// it returns an error once saved.Wait has passed and an attempt to get the files has failed.
func (cfg Config) SavedMirror(ctx context.Context, uri, glob string, saved SavedCopy) (*Mirror, error) {
	return cfg.startSavedMirror(ctx, uri, glob, saved, mirrorOptions{})
}

// startSavedMirror is SavedMirror with options.
func (cfg Config) startSavedMirror(
	ctx context.Context, uri, glob string, saved SavedCopy, opts mirrorOptions,
) (*Mirror, error) {
	cfg.Pinned, cfg.Keepalive = false, max(cfg.Keepalive, 0)
	c, err := cfg.open(ctx, uri)
	if err != nil {
		return nil, err
	}
	c.copies.failsFast = !cfg.Patient
	m, err := c.WithCopy(saved).startWatchedMirror(ctx, glob, opts)
	if err != nil {
		c.Close()
		return nil, err
	}
	m.ownsClient = true
	return m, nil
}

// startWithCopy starts a mirror that has a saved copy. It returns when the mirror has a view.
func (m *Mirror) startWithCopy(ctx context.Context, saved SavedCopy) error {
	conns := m.client.conns
	source := savedcopy.Source{Addresses: m.client.copies.addrs, Glob: m.glob, User: conns.UserHash()}
	file, err := savedcopy.Open(saved.File, source)
	if err != nil {
		return err
	}
	k := &copyKeeper{
		mirror: m, file: file, awaitsValid: saved.AwaitValid, begun: time.Now(),
		live: make(chan struct{}), failed: make(chan struct{}, 1), wake: make(chan struct{}, 1),
	}
	m.keeper = k
	waited, err := m.client.copies.addKeeper(k)
	if err != nil {
		return m.wrapError(err)
	}
	if !conns.StartBackground(func() { m.finish(k.runMirror(ctx)) }) {
		m.client.copies.removeKeeper(k)
		return m.wrapError(ErrClosed)
	}

	wait, least := cmp.Or(saved.Wait, DefaultSavedWait), time.Duration(0)
	if conns.Current().Problem() == nil {
		least = min(wait, leastConnectedWait)
	}
	if err = k.awaitFirstView(ctx, max(wait-waited, least)); err != nil {
		m.Close()
	}
	return err
}

// leastConnectedWait is how long a mirror waits for a connected node, even if other mirrors have used up
// SavedCopy.Wait. They may only be slow because they have many files.
const leastConnectedWait = 250 * time.Millisecond

// SaveErr returns why the latest attempt to write or delete the saved copy has failed, or nil. The
// mirror tries again every few seconds.
func (m *Mirror) SaveErr() error {
	if m.keeper == nil {
		return nil
	}
	m.keeper.mu.Lock()
	defer m.keeper.mu.Unlock()
	return m.keeper.saveErr
}

// addrsOfCopy returns the addresses that a saved copy must match. They contain no secret.
func (cfg Config) addrsOfCopy(u *URI) []string {
	addrs := slices.Clone(u.Addrs)
	if boot, err := parseURI(cfg.Boot); err == nil && u.Cluster != "" {
		for _, addr := range boot.Addrs {
			addrs = append(addrs, u.Cluster+" at "+addr)
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// readRoot returns the id that the cluster of a view had before any recovery, or "" if its nodes do
// not say.
func (c *Client) readRoot(ctx context.Context, v *View) (string, error) {
	begun, _, err := c.Get(ctx, ctl.Begun, v.readOption())
	if err != nil && !conn.IsAny(err, ErrNoEnt, ErrPermission) {
		return "", err
	}
	id, _ := v.cluster.ID()
	return lineage.RootOf(id, begun), nil
}

const (
	confirmEvery = 5 * time.Second // how often a mirror asks whether its files are current
	savePause    = time.Second     // the shortest time between two writes of a copy
	saveShare    = 10              // the pause lasts at least this many times as long as the last write
)

// copyKeeper connects a mirror that has a saved copy on disk, and keeps that copy up to date.
//
// A view is saved only if a node has confirmed this view or an earlier one as current, and has done so
// after the latest refusal of access. The file records the time of that confirmation. A later view is
// at least as new, so the copy never seems newer than it is. Nothing is confirmed while the mirror's
// check rejects the latest state.
type copyKeeper struct {
	mirror *Mirror
	begun  time.Time     // when the mirror was started
	live   chan struct{} // closed when the mirror has a view from a node, and has tried to save it
	failed chan struct{} // cap 1: signals a failed attempt to get the first view from a node
	wake   chan struct{} // cap 1: signals a change of the field confirmed

	awaitsValid bool // wait for files that pass the mirror's check, instead of failing

	fileMu  sync.Mutex // held while the file is used; locked before mu and the mirror's locks
	file    *savedcopy.Copy
	written *View // the view in the file, or nil

	mu        sync.Mutex
	saveErr   error     // the error of the latest write or deletion of the copy
	dropped   time.Time // when the copy was deleted last
	confirmed time.Time // when the view was last known to be current; zeroed by dropCopy
	applied   position  // the view has all changes up to this position
	// asked is the cluster's latest revision at the time askedAt. Once the mirror has applied that
	// revision, its view is known to have been current at that time.
	asked   position
	askedAt time.Time // when the revision in the field asked was requested; zero if none is pending
}

// position is a revision of a cluster.
type position struct {
	cluster *conn.Cluster
	rev     int64
}

// awaitFirstView returns when the mirror has a view, from a node or from the copy.
func (k *copyKeeper) awaitFirstView(ctx context.Context, wait time.Duration) error {
	m, conns := k.mirror, k.mirror.client.conns
	timeout := time.After(wait)
	var failed, startFailed <-chan struct{}
	var unusable error
	for {
		select {
		case <-k.live:
			_, err := m.awaitView(context.WithoutCancel(ctx), func(v *View) bool { return v != nil })
			return err
		case <-m.done:
			return m.Err()
		case <-timeout:
			if unusable = k.showCopy(ctx); unusable == nil {
				return m.Err()
			}
			if failed = k.failed; m.client.copies.failsFast {
				startFailed = conns.WhenStartFails()
			} else {
				m.mistakes.warn(clientlog.CopyUnusable, "why", unusable, "err", k.latestFailure())
			}
			continue
		case <-startFailed:
			if startFailed = nil; conns.HasConnected() {
				continue
			}
		case <-failed:
			if _, _, gaveUp := conns.Latest(); gaveUp == nil && !m.client.copies.failsFast {
				continue
			}
		}
		return m.wrapError(fmt.Errorf("%w; no saved copy can be used: %v", k.latestFailure(), unusable))
	}
}

// showCopy makes the saved copy the view of the mirror, unless the mirror already has a view.
func (k *copyKeeper) showCopy(ctx context.Context) error {
	k.fileMu.Lock()
	defer k.fileMu.Unlock()
	k.mirror.checkMu.Lock()
	defer k.mirror.checkMu.Unlock()
	if k.mirror.View() != nil || k.mirror.Err() != nil {
		return nil
	}
	k.mu.Lock()
	refused := !k.dropped.IsZero()
	k.mu.Unlock()
	if refused {
		return errors.New("a node has refused the secret or the glob")
	}
	content, err := k.file.Read(cmp.Or(k.mirror.latest, new(View)).root)
	if err != nil {
		return err
	}

	var files []*File
	for f := range content.Files {
		file := &File{Path: f.Path, Value: f.Value, Rev: f.Rev}
		if k.mirror.hasInstances { // a copy may have only the values
			file.instance = services.FieldsOf(f.Value, nil)
		}
		files = append(files, file)
	}
	slices.SortFunc(files, func(a, b *File) int { return comparePaths(a.Path, b.Path) })
	view := &View{rev: content.Rev, files: newFileList(files...), cluster: new(conn.Cluster), saved: content.Time}
	rejected := k.mirror.checkView(ctx, view) // the copy may be from a program with another check
	if rejected != nil {
		return fmt.Errorf("%s: %w", k.file.Name(), rejected)
	}
	k.mirror.setView(view)
	k.mirror.reportVerdict(ctx)
	k.mirror.mistakes.warn(clientlog.StartsWithCopy, "file", k.file.Name(), "confirmed", content.Time.Local(),
		"age", ageOf(content.Time), "err", k.latestFailure())
	return nil
}

// ageOf returns the whole seconds since a time. It is 0 if the clock was set back before that time.
func ageOf(t time.Time) time.Duration { return max(time.Since(t), 0).Truncate(time.Second) }

// runMirror reads the mirror's files from a node, and follows the changes. It returns why the mirror has to
// end, after the last write of the copy.
func (k *copyKeeper) runMirror(ctx context.Context) error {
	m := k.mirror
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer func() {
		stop()
		running.Wait()
		k.saveView()
		m.client.copies.removeKeeper(k)
	}()

	w, err := k.becomeLive(ctx)
	if err != nil {
		return err
	}
	unusable := k.showCopy(ctx) // has an effect only if the check rejected the first state
	if unusable != nil && !k.awaitsValid {
		return fmt.Errorf("%w; no saved copy can be used: %v", m.Rejected(), unusable)
	}
	k.saveView()
	close(k.live)
	running.Go(func() { k.askRegularly(ctx) })
	running.Go(func() { k.saveChanges(ctx) })
	running.Go(func() { k.repeatChecks(ctx) })
	return m.follow(ctx, w)
}

// repeatChecks checks the latest state again whenever the check asks for that with a wait.RetryError, as the -check
// of doozer does. It returns when ctx ends.
func (k *copyKeeper) repeatChecks(ctx context.Context) {
	for m := k.mirror; ; {
		_, changed, _ := m.latestState()
		rejected := m.Rejected()
		var due <-chan time.Time
		if again, ok := errors.AsType[wait.RetryError](rejected); ok {
			due = time.After(again.After)
		}
		select {
		case <-due:
			if v := m.checkAgain(ctx, rejected); v != nil {
				k.noteApplied(v.cluster, v.rev)
			}
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// becomeLive gives the mirror its first view from a node, and returns the watch of later changes. Once the
// mirror shows its copy, it retries every error. Before that, it retries only those of an outage.
func (k *copyKeeper) becomeLive(ctx context.Context) (*Watch, error) {
	m, conns := k.mirror, k.mirror.client.conns
	for round := 0; retry.Sleep(ctx, retry.Backoff(round, m.client.cfg.MaxBackoff)); round++ {
		begun, login := time.Now(), conns.Current().LatestLogin()
		view, w, err := m.readAndWatch(ctx)
		if err == nil {
			m.client.copies.noteAnswer(k)
			m.isProblemLogged = false
			m.offerView(ctx, view)
			k.noteRead(view, begun)
			return w, nil
		}
		if ctx.Err() != nil {
			break
		}

		m.handleDenial(ctx, err, login)
		isOutage := !errors.Is(err, ErrPermission) && (isTransient(err) || conn.IsAny(err, ErrUnreachable, ErrFull, ErrLost, ErrOldNodes))
		switch {
		case m.isFinal(ctx, err), !isOutage && k.failStart(err):
			return nil, err
		case isOutage:
			m.setBehind(err)
		default:
			m.noteProblem(err)
		}
		notify(k.failed)
	}
	return nil, fmt.Errorf("%w: %w", k.latestFailure(), ctx.Err())
}

// failStart ends a mirror that has no view yet, and reports whether it did.
func (k *copyKeeper) failStart(why error) bool {
	m := k.mirror
	m.checkMu.Lock() // showCopy holds it, too
	defer m.checkMu.Unlock()
	if m.View() != nil {
		return false
	}
	m.end(m.wrapError(why))
	return true
}

// latestFailure returns why the mirror has no view from a node yet.
func (k *copyKeeper) latestFailure() error {
	return cmp.Or(k.mirror.Rejected(), k.mirror.latestFailure(), errors.New("no node has returned the files in time"))
}

// askRegularly reads the cluster's revision periodically until ctx ends, to confirm that the mirror's
// files are current. The read needs a quorum, so a node that is cut off confirms nothing.
func (k *copyKeeper) askRegularly(ctx context.Context) {
	c := k.mirror.client
	for retry.Sleep(ctx, retry.Jitter(confirmEvery)) {
		at, from := time.Now(), c.conns.Cluster()
		rev, err := c.Rev(ctx)
		if err != nil || from != c.conns.Cluster() {
			continue
		}
		k.mu.Lock()
		// Keep the revision that the mirror has yet to reach, unless the cluster has changed. If each
		// answer raised that target, a lagging mirror might never reach it.
		if k.askedAt.IsZero() || k.asked.cluster != from {
			k.asked, k.askedAt = position{from, rev}, at
		}
		k.compareLocked()
		k.mu.Unlock()
	}
}

// noteApplied notes that the view has all changes up to a revision. k may be nil.
func (k *copyKeeper) noteApplied(of *conn.Cluster, rev int64) {
	if k == nil || k.mirror.Rejected() != nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.applied = position{of, rev}
	k.compareLocked()
}

// compareLocked checks whether the mirror has caught up with k.asked, the cluster's revision at the time
// k.askedAt. If so, it records that the view was current at that time. mu is held.
func (k *copyKeeper) compareLocked() {
	if !k.askedAt.IsZero() && k.applied.cluster == k.asked.cluster && k.applied.rev >= k.asked.rev {
		k.confirmLocked(k.askedAt)
		k.askedAt = time.Time{}
	}
}

// noteRead records that the mirror has read all files into v, in a read that began at the given time. k
// may be nil.
func (k *copyKeeper) noteRead(v *View, at time.Time) {
	if k == nil {
		return
	}
	isShown := k.mirror.Rejected() == nil
	k.mu.Lock()
	defer k.mu.Unlock()
	// The mirror's check rejected v. The next view that passes is at least as new, so it can be saved as
	// current at this time.
	if !isShown {
		k.asked, k.askedAt = position{v.cluster, v.rev}, at
		return
	}
	k.applied = position{v.cluster, v.rev}
	k.confirmLocked(at)
}

func (k *copyKeeper) confirmLocked(at time.Time) {
	if !at.Before(k.dropped) && at.After(k.confirmed) {
		k.confirmed = at
		notify(k.wake)
	}
}

// saveChanges saves each new view and each confirmation, with pauses, until ctx ends.
func (k *copyKeeper) saveChanges(ctx context.Context) {
	for {
		_, changed, _ := k.mirror.latestState()
		begun := time.Now()
		if k.saveView() && !retry.Sleep(ctx, max(savePause, saveShare*time.Since(begun))) {
			return
		}
		select {
		case <-changed:
		case <-k.wake:
		case <-ctx.Done():
			return
		}
	}
}

// saveView brings the saved copy up to date, if a node has confirmed that the view was current. It
// reports whether it has rewritten the whole copy, or tried to.
func (k *copyKeeper) saveView() bool {
	k.fileMu.Lock()
	defer k.fileMu.Unlock()
	k.mu.Lock()
	confirmed := k.confirmed
	k.mu.Unlock()
	view := k.mirror.View() // read after confirmed, so that the view is at least that new
	if confirmed.IsZero() || view.forbidden != nil || view == k.written && k.file.Renew(confirmed) {
		return false
	}

	files := func(yield func(savedcopy.File) bool) {
		view.All()(func(f File) bool { return yield(savedcopy.File{Path: f.Path, Rev: f.Rev, Value: f.Value}) })
	}
	err := k.file.Write(savedcopy.Content{Rev: view.rev, Time: confirmed, Files: files, Cluster: view.root})
	if k.noteResult(err); err == nil {
		k.written = view
	}
	return true
}

// noteResult keeps the result of a change of the file, and logs the first failure in a row.
func (k *copyKeeper) noteResult(err error) {
	k.mu.Lock()
	isFirst := err != nil && k.saveErr == nil
	k.saveErr = err
	k.mu.Unlock()
	if isFirst {
		k.mirror.mistakes.warn(clientlog.CopyUnwritable, "file", k.file.Name(), "err", err)
	}
}

// dropCopy deletes the saved copy. A new one is written only after a node has confirmed again that the
// view is current. k may be nil.
func (k *copyKeeper) dropCopy() { k.dropCopyAt(time.Now()) }

// dropCopyAt deletes the saved copy. A new one is written only after a read that began at the given time
// or later has shown that the view is current.
func (k *copyKeeper) dropCopyAt(at time.Time) {
	if k == nil {
		return
	}
	k.fileMu.Lock()
	defer k.fileMu.Unlock()
	k.mu.Lock()
	if at.After(k.dropped) {
		k.dropped = at
	}
	k.confirmed = time.Time{}
	k.mu.Unlock()
	k.written = nil
	k.noteResult(k.file.Remove())
}

// noteRefusal deletes the saved copy after a node has refused the secret or the glob. root is the id that
// the node's cluster had before any recovery, or "". A refusal by another cluster says nothing about access
// to the copy's files: for example, a new empty cluster has no users. k may be nil.
func (k *copyKeeper) noteRefusal(root string) {
	if k == nil {
		return
	}
	k.fileMu.Lock()
	isOfOther := k.file.IsOfOther(root)
	k.fileMu.Unlock()
	if !isOfOther {
		k.dropCopy()
	}
}
