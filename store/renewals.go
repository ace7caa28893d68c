package store

import (
	"fmt"
	"sort"
	"strings"
	"unsafe"

	"github.com/ha/doozer/internal/ctl"
)

// A renewal is a mutation whose only change sets the file of a session that exists, without
// Step.Persistent. 10,000 sessions make 5,000 of them a second, which would push all other changes out
// of the history. So from RenewalsFormat on, a renewal changes the tree as any write does, but takes
// no entry of the history. The latest renewals are in a short list next to it:
//
//   - The newest tree is exact, and so is each revision that the list covers.
//   - An earlier revision has the right sessions, but their files can be those of earlier writes.
//   - A watch gets the renewals that are still in the list, in order with the other changes. It
//     skips the others without an error.
//   - Log, Events, Changes and ChangedPaths have no renewals. A copy that is built from these needs
//     Replayer.SetSession.
//
// Nodes have lists of different lengths, so no result of a mutation may depend on the list. Ranges
// rely on the history, but have no files below /ctl.

// RenewalsFormat is the first format whose renewals are in neither the history nor the journals.
const RenewalsFormat = 3

// renewalsShare sets the size of the list of renewals: 1/renewalsShare of each limit of the history, in
// addition to the history itself. By default that covers 9 s of 10,000 sessions, enough for a paginated
// walk and for the watch that follows it.
const renewalsShare = 8

// IsSession reports whether a path is that of a session's file.
func IsSession(path string) bool {
	name, ok := strings.CutPrefix(path, ctl.Sessions+"/")
	return ok && !strings.Contains(name, "/")
}

// renewal is the version of a session's file that a renewal has written. It has no history entry of its
// own. In the path's chain of versions it stands in for renewal.kept, and has the same idx.
type renewal struct {
	version          // must be the first field: see asRenewal
	kept    *version // the latest earlier version that is not a renewal
	number  int64    // the renewal's sequence number in the list of renewals
}

// renewalDepth is a special value of version.depth, which says that the version is embedded in a
// renewal. So ordinary versions need no room for a renewal's fields.
const renewalDepth = 1<<32 - 1

// asRenewal returns the renewal that v is a part of, or nil.
func (v *version) asRenewal() *renewal {
	if v == nil || v.depth != renewalDepth {
		return nil
	}
	return (*renewal)(unsafe.Pointer(v))
}

// withoutRenewals returns the latest version up to v that is not a renewal. v may be nil.
func (v *version) withoutRenewals() *version {
	if r := v.asRenewal(); r != nil {
		return r.kept
	}
	return v
}

// renewals lists the latest renewals, in order. Like a history it is a value, and published entries
// are never written again.
type renewals struct {
	entries []historyEntry
	first   int64 // the sequence number of the renewal in entries[0]
	// floor is the seqn of the latest renewal that the list lacks. It is meaningful only if it is above
	// the floor of the history.
	floor int64
	bytes int64 // the sum of the entries' costs
}

// next returns the number of the next renewal.
func (l *renewals) next() int64 { return l.first + int64(len(l.entries)) }

// indexFrom returns the index of the first entry whose seqn is at least seqn.
func (l *renewals) indexFrom(seqn int64) int {
	return sort.Search(len(l.entries), func(i int) bool { return l.entries[i].cur.seqn >= seqn })
}

// lastUpTo returns the seqn of the latest listed renewal up to a revision, or 0.
func (l *renewals) lastUpTo(rev int64) int64 {
	if i := l.indexFrom(rev + 1); i > 0 {
		return l.entries[i-1].cur.seqn
	}
	return 0
}

// entryOf returns the entry of a renewal, or nil if the list does not have it.
func (l *renewals) entryOf(r *renewal) *historyEntry {
	if i := r.number - l.first; 0 <= i && i < int64(len(l.entries)) && l.entries[i].cur == &r.version {
		return &l.entries[i]
	}
	return nil
}

// versionBefore returns the version that precedes r, for a search back to revision at. If the list does
// not reach back that far, it skips to the last version that is not a renewal.
func (l *renewals) versionBefore(r *renewal, at int64) *version {
	if s := l.entryOf(r); s != nil && at >= l.floor {
		return s.old
	}
	return r.kept
}

// trim drops the oldest renewals until the limits are met. It drops none from number keep on.
func (l *renewals) trim(limits Config, keep int64) {
	for l.first < keep && (len(l.entries) > limits.History/renewalsShare || l.bytes > limits.HistoryBytes/renewalsShare) {
		oldest := &l.entries[0]
		l.floor, l.bytes = oldest.cur.seqn, l.bytes-int64(oldest.cost)
		l.entries, l.first = l.entries[1:], l.first+1 // the memory is freed when append next reallocates
	}
}

// renewalIn returns the record that sets the session's file if these steps are a renewal, and otherwise
// nil.
func (w *writer) renewalIn(steps []op) (set record) {
	if w.tree.format < RenewalsFormat {
		return nil
	}
	for i := range steps {
		switch o := &steps[i]; {
		case o.rec.kind() == kindSet && set == nil && IsSession(o.path) && !o.rec.isPersistent():
			set = o.rec
		case o.rec.changesFile(), o.rec.kind() == kindDelRange:
			return nil
		}
	}
	if set == nil || !w.tree.newestVersion(set.path()).isFile() {
		return nil
	}
	return set
}

// applyRenewal applies the set of a renewal whose conditions hold.
func (w *writer) applyRenewal(seqn int64, set record) {
	r, old := w.putRenewal(seqn, set)
	r.follow(old)

	list := &w.hist.renewals
	r.number = list.next()
	s := historyEntry{cur: &r.version, old: old, cost: uint32(historyEntryCost + len(old.record())), event: true}
	list.entries, list.bytes = append(list.entries, s), list.bytes+int64(s.cost)
}

// putRenewal replaces the file of a session, and returns its new and its old version. It copies the
// pages even within an epoch: a view that found a renewal newer than itself could not get back to its
// own version. So no reader knows the new version before the state is published.
func (w *writer) putRenewal(seqn int64, rec record) (r *renewal, old *version) {
	id, old := w.tree.findPath(rec.path())
	r = &renewal{version: *newVersion(seqn, rec), kept: old.withoutRenewals()}
	r.idx, r.depth = old.idx, renewalDepth
	w.tree.versions.set(id, &r.version, w.tree.edit, w.tree.edit)
	w.tree.addBytes(rec.path(), r.weight()-old.weight(), seqn)
	return r, old
}

// Sessions calls fn for the file of each session, until fn returns false. The file is valid until
// fn returns.
func (v View) Sessions(fn func(*File) bool) {
	var f File
	v.eachLiving(ctl.Sessions+"/", ctl.Sessions+"/", func(_ string, is *version) bool {
		if !is.isFile() {
			return true
		}
		is.writeTo(&f)
		return fn(&f)
	})
}

// SetSession overwrites a session's file with f, taken from another copy of the tree, and adds no change
// to the history. Call it after the last change. The file's revision may decrease, because a recovered
// cluster starts from a journal, which lacks the session's renewals.
func (r *Replayer) SetSession(f *File) error {
	if err := r.checkWhole(); err != nil {
		return err
	}
	if r.err = r.w.setSession(f); r.err == nil {
		r.renewed = max(r.renewed, f.Rev)
	}
	return r.err
}

func (w *writer) setSession(f *File) error {
	rec, err := f.toRecord()
	switch {
	case err != nil:
	case !IsSession(f.Path) || !w.tree.newestVersion(f.Path).isFile():
		err = fmt.Errorf("%w: the tree has no such session", ErrNoEnt)
	case f.Rev < 1:
		err = fmt.Errorf("invalid revision %d for a session, want 1 or more", f.Rev)
	default:
		r, _ := w.putRenewal(f.Rev, rec)
		r.setOrigin(f.Created, f.Writes)
		w.hist.renewals.floor = max(w.hist.renewals.floor, f.Rev)
		return nil
	}
	return snapshotError(f.Path, err)
}
