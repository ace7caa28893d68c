package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// A Mirror is a live copy of the files that match a glob. It always shows a complete state of the store,
// as of one revision: the changes of a transaction appear together. It may lag behind the cluster, but
// goes back only if another cluster replaces its own: see [Client.Mirror].
//
// It keeps each file once, and a limited number of changes that it has not applied yet. Each change
// creates a new [View], which shares the unchanged files with the one before. Changes that arrive faster
// than a reader takes them are applied together. A Mirror is safe for concurrent use.
type Mirror struct {
	client *Client
	keeper *copyKeeper // maintains the saved copy; nil if there is none
	glob   string
	stop   context.CancelFunc
	done   chan struct{} // closed when err is final

	hasInstances    bool // each file has the fields of an instance, for a Discovery
	heals           bool // the mirror belongs to the program, and retries every error
	givesUp         bool // although the mirror heals, it ends after Config.GiveUp without a node
	ownsClient      bool // Close also closes the client
	isProblemLogged bool // noteProblem has warned, and the mirror has not been current since

	// These fields serve the reports in mirror_report.go.
	reporter  *conn.Reporter // nil for a mirror that the package uses itself
	isManual  bool           // the program says which views it runs: see Config.ManualConfirm
	readCount int            // the attempts to read all files; used only by the goroutine that reads them

	// These fields serve the warnings in mistakes.go.
	mistakes       *mistakeLog // nil for a mirror that the package uses itself
	pattern        store.Glob  // matches the mirror's files
	isMissReported atomic.Bool

	checkMu sync.Mutex       // held from the check of a view until it is shown; locked before mu
	check   MirrorCheck[any] // validates each new view; may be nil
	// latest is the newest view from a node, even if it was rejected. The goroutine that follows the
	// changes writes it with checkMu held.
	latest *View

	mu       sync.Mutex
	view     *View          // the newest view that has passed the check
	rejected *RejectedError // why the check rejected the newest view from a node, or nil
	changed  chan struct{}  // closed and replaced with each view, even a rejected one, and at the end
	err      error          // why the mirror has ended; nil until then
	behind   error          // why the mirror is rereading all files or awaiting a watch, or nil
	use      viewUse        // the source of the reports
}

// Mirror returns a live copy of the files that match glob, once all of them have been read and a
// node has accepted to report their changes. If all nodes that it asks have too many watches, the
// error is [ErrFull]. A path without wildcards stands for itself and all files below it, whether or
// not they exist yet.
//
// ctx limits only this call. The mirror lasts until it or its client is closed, and then keeps its last
// files. It retries after every error, and [Mirror.Problem] says what is wrong meanwhile. In an outage, and
// while the nodes refuse the login, it keeps its files. While a rule forbids the glob, it has none: see
// [View.Forbidden].
//
// If the nodes no longer have the changes that follow ([ErrTooLate]), the mirror reads all files
// again. The differences then appear as changes, so every reader still gets the latest state. It
// does the same when its user may read other files than before, and when another cluster has
// replaced its own, unless a [Watch] continues there. In the last case revisions can be lower than
// before. After a restore it keeps its files while servers among them have yet to register again, for
// at most one session lease.
//
// After [Client.WithCopy] the mirror can start while the cluster is down. [NewCheckedMirror] returns one
// that shows only valid files. "doozer watchers" lists the mirror, with the revision that it runs.
func (c *Client) Mirror(ctx context.Context, glob string) (*Mirror, error) {
	return c.startWatchedMirror(ctx, glob, mirrorOptions{})
}

// mirrorOptions are the settings in which the mirrors of a program differ.
type mirrorOptions struct {
	check     MirrorCheck[any] // may be nil
	instances bool             // see Mirror.hasInstances
}

// startWatchedMirror is Client.Mirror with options.
func (c *Client) startWatchedMirror(ctx context.Context, glob string, opts mirrorOptions) (*Mirror, error) {
	m, life := c.emptyMirror(context.WithoutCancel(ctx), glob)
	m.heals, m.check, m.hasInstances, m.mistakes = true, opts.check, opts.instances, c.cfg.mistakes
	m.enableReports(c.cfg.ManualConfirm && !opts.instances)
	if pattern, err := store.CompileGlob(glob); err == nil { // a node refuses an invalid glob
		if m.pattern = pattern; c.meansBelow(glob) {
			m.pattern = pattern.AndBelow()
		}
	}
	detach := context.AfterFunc(c.conns.Life(), m.stop)
	context.AfterFunc(life, func() { detach() })

	outliveStart := context.AfterFunc(ctx, m.stop)
	var err error
	switch {
	case ctx.Err() != nil:
		err = m.wrapError(ctx.Err())
	case c.saved != nil:
		err = m.startWithCopy(life, *c.saved)
	default:
		err = m.start(life, m.readAndWatch)
	}
	if !outliveStart() && err == nil {
		m.Close()
		err = context.Canceled
	}
	if err != nil {
		m.stop()
		return nil, m.startError(ctx, err)
	}
	return m, nil
}

// startError returns the error of a start that has failed with err. The start runs in the mirror's own
// context, which is merely cancelled when the client or the caller's ctx ends.
func (m *Mirror) startError(ctx context.Context, err error) error {
	switch {
	case !errors.Is(err, context.Canceled) || ctx.Err() == context.Canceled:
		return err
	case m.client.conns.IsClosed():
		return m.wrapError(ErrClosed)
	case ctx.Err() == nil:
		return err
	}
	if why := m.latestFailure(); why != nil {
		return m.wrapError(fmt.Errorf("%w: %w", why, ctx.Err()))
	}
	return m.wrapError(ctx.Err())
}

// newMirror returns a mirror for the package itself, in which a path without wildcards is only one file. It
// ends with ctx and at the first error that a new read does not solve. So the caller must check the mirror's error.
// It does not wait until a node has accepted the watch, which saves a request. The first read is repeated while
// the function again returns true for its error.
func (c *Client) newMirror(ctx context.Context, glob string, again func(error) bool) (*Mirror, error) {
	m, ctx := c.emptyMirror(ctx, glob)
	err := m.start(ctx, func(ctx context.Context) (*View, *Watch, error) {
		view, err := c.readAll(ctx, selection{glob: glob}, 0, again)
		return view, nil, err
	})
	if err != nil {
		m.stop()
		return nil, err
	}
	return m, nil
}

// start calls the function first for the initial view and the watch, which may be nil. The mirror then
// follows the changes from there in the background.
func (m *Mirror) start(ctx context.Context, first func(context.Context) (*View, *Watch, error)) error {
	view, w, err := first(ctx)
	if err == nil {
		m.offerView(ctx, view)
		err = m.Rejected()
	}
	if err == nil && !m.client.conns.StartBackground(func() { m.finish(m.follow(ctx, w)) }) {
		err = ErrClosed
	}
	if err != nil {
		return m.wrapError(err)
	}
	return nil
}

// emptyMirror returns a mirror without a view, and the context that ends with it.
func (c *Client) emptyMirror(ctx context.Context, glob string) (*Mirror, context.Context) {
	ctx, stop := context.WithCancel(ctx)
	return &Mirror{client: c, glob: glob, stop: stop, done: make(chan struct{}), changed: make(chan struct{})}, ctx
}

// ownFiles selects the mirror's files.
func (m *Mirror) ownFiles() selection {
	return selection{glob: m.glob, below: m.heals, root: m.keeper != nil, instances: m.hasInstances}
}

// readAndWatch returns all files, and a watch of their changes that a node has accepted.
func (m *Mirror) readAndWatch(ctx context.Context) (*View, *Watch, error) {
	for round := 0; ; round++ {
		view, w, err := m.readWithWatch(ctx, round)
		if err != nil {
			return nil, nil, err
		}
		if err = w.awaitAccepted(); err == nil {
			if view.Len() == 0 && m.check == nil && !m.givesUp { // the other callers have an error for this
				m.client.checkGlob(ctx, m.glob)
			}
			return view, w, nil
		}
		if !isTooLate(err) {
			return nil, nil, err
		}
	}
}

// readWithWatch reads all files, and opens the watch of their changes. The two requests share a round trip.
func (m *Mirror) readWithWatch(ctx context.Context, round int) (view *View, w *Watch, err error) {
	files, conns := m.ownFiles(), m.client.conns
	files.beforeRead = func(from *conn.Cluster, rev int64) (err error) {
		if w != nil { // the read begins again at a newer revision
			w.Close()
		}
		var heldOn *conn.Conn
		if rev > 0 { // the read follows, and flushes the connection
			heldOn = conns.Current()
		}
		w, err = m.client.newHeldWatch(ctx, from, m.reportingCursor(rev, m.readCount), heldOn)
		return err
	}
	if view, err = m.readWholeView(ctx, files, round, isTooLate); err != nil && w != nil {
		w.Close()
	}
	return view, w, err
}

// Close ends the mirror. Its last state can still be read. Waiting calls return [ErrClosed].
func (m *Mirror) Close() {
	m.end(ErrClosed)
	m.stop()
	<-m.done
	if m.ownsClient {
		m.client.Close()
	}
}

// Done returns a channel that is closed when the mirror has ended. Err returns the reason.
func (m *Mirror) Done() <-chan struct{} { return m.done }

// Err returns why the mirror has ended, or nil. It matches [ErrClosed] after Close of the mirror or its
// client, and [ErrLost] when a Pinned client has lost its connection.
func (m *Mirror) Err() error {
	_, _, err := m.latestState()
	return err
}

// Problem returns why the files may be old or missing, or nil: the mirror has ended, shows its saved copy,
// has no connection or no watch, or has to read all files again. It matches [ErrPermission] while the nodes
// refuse the login or the glob, and [ErrNoQuorum] if the node answers, but is cut off from the others. It
// takes some seconds to notice that, or that a node is silent. A Pinned client does not notice a lost
// quorum, and a client with Config.Keepalive turned off notices neither case. If none of this applies,
// Problem returns the result of [Mirror.Rejected].
func (m *Mirror) Problem() error {
	view, _, err := m.latestState()
	if err != nil {
		return err
	}
	if !view.saved.IsZero() {
		return m.wrapError(fmt.Errorf("the mirror shows its saved copy, which is %v old: %w",
			ageOf(view.saved), m.keeper.latestFailure()))
	}
	if why := m.latestFailure(); why != nil {
		return m.wrapError(why)
	}
	return m.Rejected()
}

// latestFailure returns why the mirror gets no changes from a node, or nil.
func (m *Mirror) latestFailure() error {
	m.mu.Lock()
	behind := m.behind
	m.mu.Unlock()
	cn := m.client.conns.Current()
	switch {
	case cn.Problem() != nil:
		return m.client.conns.LatestFailure()
	case behind != nil:
		return behind
	case cn.IsOld() && m.watchCursor(0).NeedsNewNode():
		return cn.OldNodeError()
	}
	return cn.QuorumError()
}

// View returns the latest state.
func (m *Mirror) View() *View {
	view, _, _ := m.latestState()
	return view
}

// Get returns a file of the latest state. ok is false if there is no such file.
func (m *Mirror) Get(path string) (File, bool) { return m.View().Get(path) }

// All returns the files of the latest state, as it is when the loop begins.
func (m *Mirror) All() iter.Seq[File] { return m.View().All() }

// Rev returns the revision of the latest state. It changes only when a file that matches the glob
// changes, or when the mirror reads all files again.
func (m *Mirror) Rev() int64 { return m.View().rev }

// Next waits for a state newer than revision rev, and returns the latest one. It may skip states in
// between. The error is that of Err or of ctx. A state of another cluster counts as newer, even if
// its revision is lower. So does the empty state under a forbidding rule: see [View.Forbidden].
func (m *Mirror) Next(ctx context.Context, rev int64) (*View, error) {
	return m.awaitView(ctx, func(v *View) bool { return v.isNewer(rev) })
}

// awaitView waits until the function do returns true for the mirror's view, and returns that view.
func (m *Mirror) awaitView(ctx context.Context, do func(*View) bool) (*View, error) {
	for {
		view, changed, err := m.latestState()
		switch {
		case do(view):
			return view, nil
		case err != nil:
			return nil, err
		case ctx.Err() != nil:
			return nil, ctx.Err()
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// Await waits until the mirror shows the change of revision rev, and returns the latest state. Use
// it to see your own write in a mirror. The change must match the glob. The error matches
// [ErrOtherCluster] if another cluster has replaced the one that made the change. It is a
// [*RejectedError] if the files with the change did not pass the check, and matches
// [ErrPermission] if a rule forbids them.
func (m *Mirror) Await(ctx context.Context, rev int64) (*View, error) {
	_, err := m.awaitView(ctx, func(v *View) bool { return v.saved.IsZero() || m.Rejected() != nil })
	if err != nil {
		return nil, err
	}
	from := m.client.conns.Cluster()
	lost := func() bool {
		now := m.client.conns.Cluster()
		return from.IsPast(rev) || now != from && (!now.Continues(from) || now.HasDropped(rev))
	}
	var rejected error
	view, err := m.awaitView(ctx, func(v *View) bool {
		if (v.cluster.IsOrContinues(from) || from.Continues(v.cluster)) && v.rev >= rev {
			return true
		}
		rejected = m.rejectedFrom(rev)
		return rejected != nil || lost()
	})
	if err == nil && lost() {
		return nil, m.wrapError(m.client.conns.Cluster().TooLateError())
	}
	if rejected != nil {
		return nil, m.wrapError(rejected)
	}
	if err == nil && view.forbidden != nil {
		return nil, view.forbidden
	}
	return view, err
}

func (m *Mirror) latestState() (*View, <-chan struct{}, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.view, m.changed, m.err
}

func (m *Mirror) setView(v *View) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.showView(v)
	m.announceChange()
}

// showView makes v the view that the readers get. mu is held.
func (m *Mirror) showView(v *View) {
	if m.view = v; !m.isManual {
		m.use.note(v, nil)
	}
}

func (m *Mirror) setBehind(why error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.behind = why
}

// end sets the reason for the end. The first reason stands.
func (m *Mirror) end(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err == nil {
		m.err = err
		m.announceChange()
	}
}

// announceChange wakes all waiting calls. mu is held.
func (m *Mirror) announceChange() {
	close(m.changed)
	m.changed = make(chan struct{})
}

func (m *Mirror) wrapError(err error) error { return fmt.Errorf("mirror %s: %w", m.glob, err) }

// finish ends the mirror after its last work.
func (m *Mirror) finish(why error) {
	if m.heals && m.client.conns.IsClosed() {
		why = ErrClosed
	}
	m.end(m.wrapError(why))
	m.stop()
	close(m.done)
}

// isTooLate reports whether to read all files again because their revision is gone.
func isTooLate(err error) bool { return errors.Is(err, ErrTooLate) }

// isTransient reports whether a new attempt may succeed later, at a newer revision if necessary.
func isTransient(err error) bool { return conn.IsAny(err, ErrTooLate, ErrNoQuorum, ErrReadonly) }

// selection says which files to read.
type selection struct {
	glob  string
	below bool // a path without wildcards also stands for all files below it

	// place, if not nil, selects only part of a lock's queue: the file with this revision and the file
	// before it, or only the first file if it is 0. For a semaphore, it selects as many earlier files as
	// there may be holders.
	place *int64

	onDisk bool // ask the node whether the files are durable: see View.onDisk
	root   bool // also read the id that the cluster had before any recovery, into View.root

	instances bool // ask the node for File.instance

	// beforeRead, if not nil, is called when the revision of the read is known. Its error fails the read.
	beforeRead func(from *conn.Cluster, rev int64) error
}

// placeIn selects the part of the lock queue in dir that decides whether the entry with revision rev
// holds the lock, or only the first entry if rev is 0: see selection.place.
func placeIn(dir string, rev int64) selection { return selection{glob: dir + "/*", place: &rev} }

// readAll reads a selection of files, all from one revision. It repeats that, with pauses, while
// again returns true for the error.
func (c *Client) readAll(
	ctx context.Context,
	files selection,
	round int,
	again func(error) bool,
) (view *View, err error) {
	for ; retry.Sleep(ctx, retry.Backoff(round, c.cfg.MaxBackoff)); round++ {
		if view, err = c.readFiles(ctx, files); !again(err) {
			return view, err
		}
	}
	if err == nil {
		return nil, ctx.Err()
	}
	return nil, fmt.Errorf("%w: %w", ctx.Err(), err)
}

func (c *Client) readFiles(ctx context.Context, files selection) (*View, error) {
	cn := c.conns.Current()
	from := cn.Cluster
	rev, err := c.Rev(ctx)
	if err == nil {
		cn.NoteQuorum() // the read proves quorum; the next regular check is seconds away
		if files.beforeRead != nil {
			err = files.beforeRead(from, rev)
		}
	}
	if err != nil || rev == 0 { // nothing was ever written
		return &View{cluster: from}, err
	}
	return c.readFilesAt(ctx, from, files, rev)
}

// readFilesAt reads files at a revision of a cluster.
func (c *Client) readFilesAt(ctx context.Context, from *conn.Cluster, files selection, rev int64) (*View, error) {
	view := &View{rev: rev, readRev: rev, cluster: from}
	if files.root {
		var err error
		view.root, err = c.readRoot(ctx, view)
		if err != nil {
			return nil, err
		}
	}

	cur := &filesCursor{
		verb: proto.Request_WALK, path: files.glob, opts: []ReadOption{At(rev)}, noMove: true,
		place: files.place, onDisk: files.onDisk, instances: files.instances,
	}
	switch {
	case files.instances: // an old node would ignore the field in a WALK
		cur.verb = proto.Request_LIST
	case files.below:
		cur.verb = c.listVerb(files.glob)
	}

	for _, err := range c.conns.Replies(ctx, from, cur) { // the cursor takes the files, so only an error is left
		if err != nil {
			return nil, conn.CallError(cur.verb, files.glob, err)
		}
	}

	found := cur.files
	if files.place != nil {
		slices.SortFunc(found, func(a, b *File) int { return comparePaths(a.Path, b.Path) })
		// Files can arrive twice if the connection was lost during the read.
		found = slices.CompactFunc(found, func(a, b *File) bool { return a.Path == b.Path })
	}
	view.files, view.onDisk = newFileList(found...), cur.areOnDisk
	return view, nil
}

// filesCursor is a listCursor that collects the files itself. So they need no queue, and the caller wakes up once.
type filesCursor struct {
	listCursor
	files     []*File
	areOnDisk bool // the node has said that the files are durable
}

// NoteReply implements conn.Cursor.
func (c *filesCursor) NoteReply(r *conn.Reply) bool {
	if c.listCursor.NoteReply(r) {
		c.files, c.areOnDisk = append(c.files, new(newFile(r))), r.Has(proto.Response_DURABLE)
	}
	return false
}

// Views returns the latest state, and then each newer one, as an iterator. A slow loop skips the
// states in between. While a rule forbids the glob, the loop waits, because it would take the empty
// view for deleted files. The iterator ends with an error, that of Err or of ctx.
func (m *Mirror) Views(ctx context.Context) iter.Seq2[*View, error] {
	return func(yield func(*View, error) bool) {
		var last *View
		for {
			view, err := m.awaitView(ctx, func(v *View) bool { return v != last && v.forbidden == nil })
			if !yield(view, err) || err != nil {
				return
			}
			last = view
		}
	}
}

// views returns the files that match a glob, and each newer state, as an iterator. It ends with an
// error.
func (c *Client) views(ctx context.Context, glob string, again func(error) bool) iter.Seq2[*View, error] {
	return func(yield func(*View, error) bool) {
		m, err := c.newMirror(ctx, glob, again)
		if err != nil {
			yield(nil, err)
			return
		}
		defer m.Close()
		m.Views(ctx)(yield)
	}
}

// healingViews is like views, but its mirror heals. glob must have a wildcard. An iterator has no method
// Problem, so it still ends after Config.GiveUp. The program gets the files only in its loop, so the caller has to
// confirm or reject each view.
func (c *Client) healingViews(ctx context.Context, glob string) iter.Seq2[*View, error] {
	return func(yield func(*View, error) bool) {
		m, life := c.emptyMirror(ctx, glob)
		defer m.stop()
		m.heals, m.givesUp, m.mistakes = true, true, c.cfg.mistakes
		m.enableReports(true)
		if err := m.start(life, m.readAndWatch); err != nil {
			yield(nil, err)
			return
		}
		defer m.Close()
		m.Views(ctx)(yield)
	}
}

// awaitFiles waits until wanted returns true for the files that match a glob, and returns them.
func (c *Client) awaitFiles(
	ctx context.Context,
	glob string,
	again func(error) bool,
	wanted func(*View) bool,
) (*View, error) {
	m, err := c.newMirror(ctx, glob, again)
	if err != nil {
		return nil, err
	}
	defer m.Close()
	return m.awaitView(ctx, wanted)
}

// Change is the difference between two states of a mirror.
type Change struct {
	View   *View   // the newer state
	Events []Event // the differences, in the order of a walk; all but the last have More set
}

// Changes returns all files first, and then each change, as an iterator. If a file changes several
// times while the loop is busy, it appears once, with its latest value. A deleted file has the
// revision of the state. The iterator ends like that of Views.
func (m *Mirror) Changes(ctx context.Context) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		old := new(View)
		for view, err := range m.Views(ctx) {
			if err != nil {
				yield(Change{}, err)
				return
			}
			if !yield(Change{View: view, Events: view.ChangesSince(old)}, nil) {
				return
			}
			old = view
		}
	}
}
