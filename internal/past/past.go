// Package past answers reads of states that the history of a node no longer has, from the journal of the
// node. From the files that a read concerns, a Reader builds a small store. So the same code answers all
// reads, and the present permissions of a user apply to the past, too.
//
// Files that do not fit into the memory at once are read in parts, by ranges of paths. Each part is of
// the same revision, whichever snapshot of the journal it comes from.
//
// The package also searches the past: for changes (log.go), and for instances that are gone (gone.go).
package past

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/store"
)

// Journal reads the journal of a node. Its methods return at the latest when their contexts end.
type Journal interface {
	// RevAt returns the revision that the tree had at a time. The argument kept is the revision after
	// which the node has all changes in memory.
	RevAt(ctx context.Context, at time.Time, kept int64) (rev int64, err error)
	// LastChange returns the latest revision in (after, upTo] that changed a file of an area, as
	// far as the journal has them, or 0.
	LastChange(ctx context.Context, area Area, after, upTo int64) (rev int64, err error)
	// Files yields the files that Wanted.Selection selects, in any order, until yield returns false.
	// It returns where the range of their paths ends, or "" if it has no end.
	Files(ctx context.Context, w Wanted, yield func(store.File) bool) (last string, err error)
	// Log returns the newest changes that a query selects, up to revision q.To. It ignores q.Skip.
	Log(ctx context.Context, q LogQuery) (*LogPart, error)
	// Progress returns a number that grows while the journal is read.
	Progress() int64
}

// JournalError is the error of a Journal that does not have a state.
type JournalError struct {
	// Begins is the journal's earliest time, if the state is older than that. If Begins is zero, Why has
	// the cause.
	Begins time.Time
	Why    string
}

func (e *JournalError) Error() string {
	if e.Begins.IsZero() {
		return e.Why
	}
	return "the journal begins at " + beginText(e.Begins)
}

// beginText formats a time, rounded up to a whole second.
func beginText(t time.Time) string {
	return t.Add(time.Second - 1).UTC().Truncate(time.Second).Format(time.RFC3339)
}

// ErrLarge is returned if a read needs all its files at once, and the node has no room for them.
var ErrLarge = errors.New("the node has no room for so many old files: read fewer of them at a time")

// ReadBytes estimates the memory of one read of a Reader, other than Log, with the output that waits for its
// client. The old files themselves have their own limit: see Reader.room.
const ReadBytes = 1 << 20

// TooLateError says that neither the history nor the journal of a node has a state. It matches
// store.ErrTooLate.
type TooLateError struct{ text string }

func (e *TooLateError) Error() string { return e.text }

// Is makes the error match store.ErrTooLate.
func (e *TooLateError) Is(target error) bool { return target == store.ErrTooLate }

// Limits of a Reader.
const (
	maxStall = 25 * time.Second // a request ends if the journal makes no progress for so long
	// keepTime is how long old files stay cached after their last use, because a walk comes in pages.
	keepTime  = 30 * time.Second
	maxBytes  = 1e9 // the most bytes of cached old files
	fullShare = 8   // If the present tree is full, old files may still take 1/fullShare of its size limit.
)

// Reader reads the past of a node. Any goroutine may use it. One request at a time asks the
// journal, in the order of arrival. That queue has no bound of its own: the ports admit only a few reads of each
// user at a time.
type Reader struct {
	store   *store.Store
	journal Journal
	turn    chan struct{} // a semaphore, held by the request that reads the journal
	times   timeIndex     // finds a time in the store's history

	mu    sync.Mutex
	trees []*tree // the cached past states, in the order of loading
}

// tree is a cached past state of some files, which were read from the journal.
type tree struct {
	Wanted
	last  string // the end of the range of paths; "" if it has no end
	store *store.Store
	bytes int64
	old   *time.Timer // drops the tree from the cache after keepTime without use
}

// New returns a Reader for the store of a node. j is nil if the node has no journal.
func New(st *store.Store, j Journal) *Reader {
	return &Reader{store: st, journal: j, turn: make(chan struct{}, 1)}
}

// View returns the state at a revision, for reads of a path, or of files that match a glob. Other
// files can be missing there. Errors: store.ErrFuture, store.ErrTooLate, ErrLarge.
func (r *Reader) View(ctx context.Context, rev int64, path string) (store.View, error) {
	p, err := r.readPart(ctx, Wanted{Rev: rev, Area: AreaOf(path)}, true)
	if err == nil && p.last != "" {
		return store.View{}, ErrLarge
	}
	return p.View, err
}

// readPart returns the part of a past state that begins after the path w.After. If the argument whole is
// true, it ignores a cached part that lacks later files, because there may be room for all of them by
// now.
func (r *Reader) readPart(ctx context.Context, w Wanted, whole bool) (Part, error) {
	v, err := r.store.At(w.Rev)
	if !errors.Is(err, store.ErrTooLate) || w.Rev < 1 {
		return Part{View: v, after: w.After}, err
	}

	if lineage.LostIn(r.store.View()).Has(w.Rev) { // the journal may have changes that the cluster has dropped
		return Part{}, &TooLateError{fmt.Sprintf("revision %d was lost when the cluster recovered", w.Rev)}
	}

	t := r.findTree(w, whole)
	if t == nil {
		err := r.askJournal(ctx, fmt.Sprint("revision ", w.Rev), func(ctx context.Context) (err error) {
			if t = r.findTree(w, whole); t == nil { // Another request may have loaded the tree meanwhile.
				t, err = r.loadTree(ctx, w)
			}
			return err
		})
		if err != nil {
			return Part{}, err
		}
	}

	p := Part{after: w.After}
	if !w.Area.isCommon() {
		p.last = t.last
	}
	p.View, err = t.store.At(w.Rev)
	return p, err
}

// RevAt returns the revision that the tree had at a time. It follows the rule of origin.RevAt. If a
// recovery has dropped that revision, the result is the last kept revision before it. Errors:
// store.ErrTooLate.
func (r *Reader) RevAt(ctx context.Context, at time.Time) (rev int64, err error) {
	if rev = r.times.findRev(r.store.View(), at); rev > 0 {
		return rev, nil
	}
	err = r.askJournal(ctx, at.UTC().Format(time.RFC3339), func(ctx context.Context) (err error) {
		rev, err = r.journal.RevAt(ctx, at, r.store.FirstKept())
		return err
	})
	return lineage.LostIn(r.store.View()).LastKept(rev), err
}

// askJournal waits until no other request reads the journal, and then calls ask. moment names the
// revision or time that the history does not have, for error messages.
func (r *Reader) askJournal(ctx context.Context, moment string, ask func(context.Context) error) error {
	if r.journal == nil {
		return r.tooLate(moment, "the node has no journal")
	}
	ctx, cancel := r.untilStalled(ctx)
	defer cancel()
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	err := ask(ctx)
	switch {
	case errors.As(err, new(*JournalError)):
		return r.tooLate(moment, err.Error())
	case errors.Is(err, context.Canceled) && ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return err
}

// untilStalled returns a context that ends, with the cause context.DeadlineExceeded, when the
// journal has made no progress for maxStall. So a large journal may take any time, and a disk that
// hangs may not.
func (r *Reader) untilStalled(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	seen := r.journal.Progress()
	go func() {
		for wait.Sleep(ctx, maxStall); ctx.Err() == nil; wait.Sleep(ctx, maxStall) {
			now := r.journal.Progress()
			if now == seen {
				cancel(context.DeadlineExceeded)
			}
			seen = now
		}
	}()
	return ctx, func() { cancel(nil) }
}

// tooLate returns the error for a revision or time that the history does not have. why explains why the
// journal cannot provide it either.
func (r *Reader) tooLate(moment, why string) error {
	text := moment + " is before the history of this node"
	if begins := HistoryBegins(r.store.View()); !begins.IsZero() {
		text += ", which begins at " + beginText(begins)
	}
	return &TooLateError{text + "; " + why}
}

// findTree returns a cached tree that has the wanted files, or nil.
func (r *Reader) findTree(w Wanted, whole bool) *tree {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.trees {
		hasRange := t.After == "" && t.last == "" || t.After == w.After && !whole
		if t.Rev == w.Rev && (w.Area.isCommon() || hasRange && t.Area.selects(w.Area)) {
			t.old.Reset(keepTime)
			return t
		}
	}
	return nil
}

// loadTree reads a tree from the journal, and caches it. It drops the other cached trees unless all
// wanted files fit next to them.
func (r *Reader) loadTree(ctx context.Context, w Wanted) (t *tree, err error) {
	room, kept := r.room()
	if w.Most = room - kept; kept > 0 && w.Most > 0 && w.After == "" {
		t, err = r.readFiles(ctx, w)
	}
	if err == nil && (t == nil || t.last != "") || errors.Is(err, ErrLarge) {
		r.dropTrees(func(*tree) bool { return true })
		w.Most = room
		t, err = r.readFiles(ctx, w)
	}
	if err != nil {
		return nil, err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	t.old = time.AfterFunc(keepTime, func() { r.dropTrees(func(other *tree) bool { return other == t }) })
	r.trees = append(r.trees, t)
	return t, nil
}

// room returns the size limit of the cache of past states, and its current size, in bytes. The cache may
// use what the present tree leaves of its size limit, and at least 1/fullShare of that limit, but never
// more than maxBytes. A node's memory has room for a whole second tree.
func (r *Reader) room() (most, kept int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.trees {
		kept += t.bytes
	}
	sizes := r.store.Sizes()
	return min(max(sizes.MaxBytes-sizes.Bytes, sizes.MaxBytes/fullShare), maxBytes), kept
}

func (r *Reader) dropTrees(drops func(*tree) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.trees {
		if drops(t) {
			t.old.Stop()
		}
	}
	r.trees = slices.DeleteFunc(r.trees, drops)
}

// readFiles builds a store from files of the journal.
func (r *Reader) readFiles(ctx context.Context, w Wanted) (*tree, error) {
	t := &tree{Wanted: w}
	var failure error
	st, err := store.Restore(store.Config{}, w.Rev, w.Rev, func(yield func(store.File) bool) {
		t.last, failure = r.journal.Files(ctx, w, func(f store.File) bool {
			t.bytes += weight(&f)
			return yield(f)
		})
	})
	if failure != nil {
		return nil, failure
	}
	t.store = st
	return t, err
}
