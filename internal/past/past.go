// Package past answers reads of states that the history of a node no longer has, from the journal
// of the node. From the files that a read concerns, a Reader builds a small store. So the same code
// answers all reads, and the present rights of a user hold for the past, too.
package past

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Journal reads the journal of a node. Its methods return at the latest when their contexts end.
type Journal interface {
	// RevAt returns the revision that the tree had at a time. The node itself has all changes after
	// revision kept.
	RevAt(ctx context.Context, at time.Time, kept int64) (rev int64, err error)
	// LastChange returns the latest revision in (after, upTo] that changed a file of an area, as
	// far as the journal has them, or 0.
	LastChange(ctx context.Context, area Area, after, upTo int64) (rev int64, err error)
	// Files yields files of one revision, in any order. An error is the last value.
	Files(ctx context.Context, w Wanted) iter.Seq2[store.File, error]
}

// Wanted selects the files that a Journal yields.
type Wanted struct {
	Rev  int64
	Area Area
	Most int64 // bytes, as Weight counts them; beyond it the error is ErrLarge
}

// Weight returns how many bytes a file counts: at most as many as in store.Sizes, without its
// directories.
func Weight(f *store.File) int64 { return int64(len(f.Path)+len(f.Value)) + store.EntryWeight }

// JournalError is the error of a Journal that does not have a state.
type JournalError struct {
	Begins time.Time // the state is before this time, which is the earliest one of the journal; zero: see Why
	Why    string
}

func (e *JournalError) Error() string {
	if e.Begins.IsZero() {
		return e.Why
	}
	return "the journal begins at " + beginText(e.Begins)
}

// beginText returns the first second that is not before a time.
func beginText(t time.Time) string {
	return t.Add(time.Second - 1).UTC().Truncate(time.Second).Format(time.RFC3339)
}

var (
	// ErrLarge is returned if the node has no room for the files of a read.
	ErrLarge = errors.New("the node has no room for so many old files: read fewer of them at a time")
	// ErrBusy is returned if too many clients read old files.
	ErrBusy = errors.New("too many clients read old files here: try again, or ask another node")
)

// TooLateError says that neither the history nor the journal of a node has a state. It matches
// store.ErrTooLate.
type TooLateError struct{ text string }

func (e *TooLateError) Error() string { return e.text }

// Is makes the error match store.ErrTooLate.
func (e *TooLateError) Is(target error) bool { return target == store.ErrTooLate }

// Limits of a Reader.
const (
	maxWaiting = 16               // requests that wait for the journal; beyond it ErrBusy
	maxTime    = 25 * time.Second // of a request, which is less than the time for an answer over HTTP
	keepTime   = 30 * time.Second // for which files are kept after their last use, because a walk comes in pages
	maxBytes   = 1e9              // of all files, if the tree has no limit
)

// Reader reads the past of a node. Any goroutine may use it. One request at a time asks the
// journal.
type Reader struct {
	store   *store.Store
	journal Journal
	turn    chan struct{} // cap 1: a request asks the journal
	waiting atomic.Int32  // requests that wait for their turn

	mu    sync.Mutex
	trees []*tree // the latest is the last one
}

// tree has the files of an area, and those below ctl.Dir, which say how long files live.
type tree struct {
	rev   int64
	area  Area
	store *store.Store
	bytes int64
	old   *time.Timer // drops it
}

// New returns a Reader for the store of a node. j is nil if the node has no journal.
func New(st *store.Store, j Journal) *Reader {
	return &Reader{store: st, journal: j, turn: make(chan struct{}, 1)}
}

// View returns the state at a revision, for reads of a path, or of files that match a glob. Other
// files can be missing there. Errors: store.ErrFuture, store.ErrTooLate, ErrLarge, ErrBusy.
func (r *Reader) View(ctx context.Context, rev int64, path string) (store.View, error) {
	v, err := r.store.At(rev)
	if !errors.Is(err, store.ErrTooLate) || rev < 1 {
		return v, err
	}

	if LostIn(r.store.View()).Has(rev) { // the journal may have changes that the cluster has dropped
		return store.View{}, &TooLateError{fmt.Sprintf("revision %d was lost when the cluster recovered", rev)}
	}

	area := AreaOf(path)
	t := r.findTree(rev, area)
	if t == nil {
		err := r.askJournal(ctx, fmt.Sprint("revision ", rev), func(ctx context.Context) (err error) {
			if t = r.findTree(rev, area); t == nil { // another request may have asked for it
				t, err = r.loadTree(ctx, rev, area)
			}
			return err
		})
		if err != nil {
			return store.View{}, err
		}
	}
	return t.store.At(rev)
}

// RevAt returns the revision that the tree had at a time. It follows the rule of origin.RevAt.
// Changes that a recovery has dropped do not count. Errors: store.ErrTooLate, ErrBusy.
func (r *Reader) RevAt(ctx context.Context, at time.Time) (rev int64, err error) {
	if rev = findRev(r.store.View(), at); rev > 0 {
		return rev, nil
	}
	err = r.askJournal(ctx, at.UTC().Format(time.RFC3339), func(ctx context.Context) (err error) {
		rev, err = r.journal.RevAt(ctx, at, r.store.FirstKept())
		return err
	})
	return LostIn(r.store.View()).LastKept(rev), err
}

// LostIn returns the revisions that recoveries have lost before a state.
func LostIn(v store.View) ctl.LostRevs {
	text, _ := v.Get(ctl.Lost)
	return ctl.ParseLost(text)
}

// askJournal calls ask when it is the request's turn. moment is the revision or time that the
// history does not have, for the error.
func (r *Reader) askJournal(ctx context.Context, moment string, ask func(context.Context) error) error {
	if r.journal == nil {
		return r.tooLate(moment, "the node has no journal")
	}
	ctx, cancel := context.WithTimeout(ctx, maxTime)
	defer cancel()
	if err := r.takeTurn(ctx); err != nil {
		return err
	}
	defer func() { <-r.turn }()

	err := ask(ctx)
	if errors.As(err, new(*JournalError)) {
		return r.tooLate(moment, err.Error())
	}
	return err
}

// takeTurn waits until it has filled r.turn.
func (r *Reader) takeTurn(ctx context.Context) error {
	defer r.waiting.Add(-1)
	if r.waiting.Add(1) > maxWaiting {
		return ErrBusy
	}
	select {
	case r.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return ErrBusy
	}
	return ctx.Err()
}

// tooLate returns the error for a moment that the history does not have. why is about the journal.
func (r *Reader) tooLate(moment, why string) error {
	text := moment + " is before the history of this node"
	if begins := HistoryBegins(r.store.View()); !begins.IsZero() {
		text += ", which begins at " + beginText(begins)
	}
	return &TooLateError{text + "; " + why}
}

// findTree returns a tree that has the files of an area, or nil.
func (r *Reader) findTree(rev int64, area Area) *tree {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.trees {
		if t.rev == rev && (t.area.Contains(area) || ctlArea.Contains(area)) {
			t.old.Reset(keepTime)
			return t
		}
	}
	return nil
}

// loadTree asks the journal for a tree, and keeps it.
func (r *Reader) loadTree(ctx context.Context, rev int64, area Area) (*tree, error) {
	room, kept := r.room()
	t, err := r.readFiles(ctx, Wanted{rev, area, room - kept})
	if errors.Is(err, ErrLarge) && kept > 0 {
		r.dropTrees(func(*tree) bool { return true })
		t, err = r.readFiles(ctx, Wanted{rev, area, room})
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

// room returns how many bytes old trees may have, and how many they have. Together with the present
// tree they stay below its limit.
func (r *Reader) room() (most, kept int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.trees {
		kept += t.bytes
	}
	sizes := r.store.Sizes()
	return max(0, min(sizes.MaxBytes-sizes.Bytes, maxBytes)), kept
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
	t := &tree{rev: w.Rev, area: w.Area}
	var failure error
	st, err := store.Restore(store.Config{}, w.Rev, w.Rev, func(yield func(store.File) bool) {
		for f, err := range r.journal.Files(ctx, w) {
			if t.bytes += Weight(&f); err == nil && t.bytes > w.Most {
				err = ErrLarge
			}
			if failure = err; err != nil || !yield(f) {
				return
			}
		}
	})
	if failure != nil {
		return nil, failure
	}
	t.store = st
	return t, err
}

// Area is the files that a read concerns: a path, and the files below it; or those that match a
// glob with wildcards.
type Area struct{ text string }

var ctlArea = Area{ctl.Dir}

// AreaOf returns the area of a path or a glob.
func AreaOf(path string) Area {
	if dir, ok := strings.CutSuffix(path, "/**"); ok && !hasWildcard(dir) {
		path = dir
	}
	return Area{cmp.Or(path, "/")}
}

func hasWildcard(path string) bool { return strings.ContainsAny(path, "*?") }

// String returns the path or the glob.
func (a Area) String() string { return a.text }

// Contains reports whether all files of another area are known to be in this one.
func (a Area) Contains(other Area) bool {
	return a == other || !hasWildcard(a.text) && strings.HasPrefix(other.text, strings.TrimSuffix(a.text, "/")+"/")
}

// Matcher returns a function that reports whether a Journal yields the file at a path: those of the
// area, and those below ctl.Dir.
func (a Area) Matcher() (func(path string) bool, error) {
	if !hasWildcard(a.text) {
		return func(path string) bool { return a.Contains(Area{path}) || ctl.Contains(path) }, nil
	}
	g, err := store.CompileGlob(a.text)
	return func(path string) bool { return g.Match(path) || ctl.Contains(path) }, err
}
