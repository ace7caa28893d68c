package durable

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// In the durable mode, clients see only what is durable. Otherwise they see everything that is
// applied. Status files are always shown: see ctl.IsStatusPath.

// SeesAll reports whether clients see changes at path as soon as they are applied, without waiting for
// the disks. path may be a glob.
func (t *Tracker) SeesAll(path string) bool { return !t.ByDefault() || ctl.IsStatusPath(path) }

// IsShown reports whether a watch may pass on a change of a file at a revision.
func (t *Tracker) IsShown(path string, rev int64) bool {
	return t.SeesAll(path) || rev <= t.Rev() || t.LastChange(rev) <= t.Rev()
}

// AwaitShown waits until a watch may pass on the change of path at rev. If ctx ends first, it returns
// the cause.
func (t *Tracker) AwaitShown(ctx context.Context, path string, rev int64) error {
	if t.IsShown(path, rev) {
		return nil
	}
	return t.AwaitByDefault(ctx, t.LastChange(rev))
}

// WakeWhenShown is AwaitShown without a goroutine, for a change at rev that IsShown has refused. It
// returns false if the change may be passed on after all. Otherwise w.Wake is called when that may be so.
// An earlier wait of w ends.
func (t *Tracker) WakeWhenShown(w *Waiter, rev int64) (waits bool) {
	t.Remove(w)
	w.Rev = t.LastChange(rev)
	if waits = t.Add(w); waits && !t.ByDefault() { // If the mode ended just before Add, Update has missed w.
		t.Remove(w)
		return false
	}
	return waits
}

// FirstChange returns the revision at which a watch "from now on" has to begin, or 0 if it can begin
// after the applied state. In the durable mode, a local read can show an older state than the applied
// one. A client that begins a watch and then reads must not miss the changes between these two states.
func (t *Tracker) FirstChange(path string) int64 {
	if t.SeesAll(path) {
		return 0
	}
	return max(t.Rev(), t.first, t.store.FirstKept()) + 1
}

// View returns the store at the durable revision, for reads that may show an old state. It is not
// ok while this node cannot show that.
func (t *Tracker) View() (v store.View, ok bool) {
	rev := min(t.Rev(), t.store.View().Applied())
	if rev < t.since.Load() {
		// Before the durable mode began, writes were acknowledged before they were on disk. A view at rev
		// could lack such writes.
		return v, false
	}
	if rev < t.first {
		return v, false // This node started after rev, and other nodes may know that a later revision is durable.
	}
	v, err := t.store.At(rev)
	return v, err == nil
}

// NeededFor returns the revision that has to be durable before a client may see what v has at path,
// a path or a glob. It returns 0 if the client may see it now.
func (t *Tracker) NeededFor(v store.View, path string) int64 {
	if t.SeesAll(path) {
		return 0
	}
	return t.unsavedChange(v, path)
}

// HasOnDisk reports whether what v has at path, a path or a glob, is durable, in either mode. That
// includes the absence of files. Journals save changes in order. So every tree that a recovery can
// begin with has all changes of these files up to v, and whatever was written before them.
func (t *Tracker) HasOnDisk(v store.View, path string) bool {
	return t.IsOn() && !ctl.IsStatusPath(path) && t.unsavedChange(v, path) == 0
}

// unsavedChange returns 0 if all changes up to v of the files at path are durable. Otherwise it returns
// the revision that has to become durable to cover them.
func (t *Tracker) unsavedChange(v store.View, path string) int64 {
	at := v.Applied()
	if at <= t.settled.Load() {
		return 0
	}

	rev := t.Rev()
	if t.LastChange(at) <= rev {
		raise(&t.settled, at)
		return 0
	}
	if _, changed := v.Get(path); changed > 0 && changed <= rev {
		return 0
	}

	if needed := t.unsaved.lastChangeOf(v, rev, isIn(path)); needed > rev {
		return needed
	}
	return 0
}

// raise sets a number to at least n.
func raise(number *atomic.Int64, n int64) {
	for old := number.Load(); old < n && !number.CompareAndSwap(old, n); old = number.Load() {
	}
}

// isIn returns a function that is true for each file that a path or a glob finds, and for those
// below a path. It may be true for others.
func isIn(path string) func(file string) bool {
	if wild := strings.IndexAny(path, "*?"); wild >= 0 {
		return func(file string) bool { return strings.HasPrefix(file, path[:wild]) }
	}
	path = strings.TrimSuffix(path, "/")
	return func(file string) bool {
		return strings.HasPrefix(file, path) && (len(file) == len(path) || file[len(path)] == '/')
	}
}

// AwaitView waits until a client may see v's files at path, which may be a glob, and then returns v. It
// returns ErrNoState once ReadLimit has passed since the time began.
func (t *Tracker) AwaitView(ctx context.Context, v store.View, path string, began time.Time) (store.View, error) {
	if needed := t.NeededFor(v, path); needed > 0 {
		if err := t.AwaitRev(ctx, needed, path, began); err != nil {
			return store.View{}, err
		}
	}
	return v, nil
}

// AwaitRev waits until a client may see the files at path as of rev, a revision that the history no
// longer has. It is unknown which files have changed, so in the durable mode all changes up to rev have
// to be durable. AwaitRev times out like AwaitView.
func (t *Tracker) AwaitRev(ctx context.Context, rev int64, path string, began time.Time) error {
	if t.SeesAll(path) {
		return nil
	}
	ctx, cancel := context.WithDeadlineCause(ctx, began.Add(t.ReadLimit), ErrNoState)
	defer cancel()
	return t.AwaitByDefault(ctx, rev)
}

// NoteSeen notes that a client learns a revision of the whole tree, which can be that of a pulse. The
// client may ask a journal or a recovered cluster for that revision, so the journals must save it
// without waiting for their idle sync.
func (t *Tracker) NoteSeen() {
	if t != nil && !t.seen.Load() { // Load first: a needless Store would invalidate other CPUs' caches.
		t.seen.Store(true)
	}
}

// TakeSeen reports whether a client has learned a revision that may be that of an unsaved pulse (see
// NoteSeen), so that the journals have to sync now. It then clears that flag. While a write is not
// durable yet, TakeSeen returns false and keeps the flag, which spares a busy cluster the extra syncs.
func (t *Tracker) TakeSeen() bool {
	if !t.IsOn() || !t.seen.Load() || t.LastChange(t.store.View().Applied()) > t.Rev() {
		return false
	}
	t.seen.Store(false)
	return true
}
