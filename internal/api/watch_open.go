package api

import (
	"cmp"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/store"
)

// WatchRequest is a client's watch, as a port has decoded it.
type WatchRequest struct {
	Who *rights.Login
	// Glob selects the files. A path without wildcards stands for itself and all files below it.
	Glob store.Glob
	// OneFile gives a path without wildcards the meaning that it has in the verbs of 2011: only that file.
	OneFile bool

	From  int64 // the first revision; 0: the next one that the node applies
	Until int64 // the last revision, which the node must have applied; 0: none

	OneChange bool // the client takes only the first change, as with WAIT
	Previous  bool // each change has the version that it has replaced
}

// OpenedWatch is a watch that has begun. Close it after use.
type OpenedWatch struct {
	*visible.Changes
	Watch *store.Watch
}

// OpenWatch begins a watch that a client has asked for, at any port.
//
// The watch ends with rights.ErrChanged when the set of its files that the user may read changes. Otherwise it
// could go on after it has hidden a change that the user may now read. A client resumes a watch by opening a
// new one, so a change since r.From refuses that. A range of the past and a single change are reads: today's
// permissions apply to them.
func OpenWatch(st *store.Store, r WatchRequest) (w OpenedWatch, err error) {
	g := r.Glob
	if !r.OneFile {
		g = g.AndBelow()
	}
	if !r.Who.User().MaySearch(g) {
		return w, rights.ErrDenied
	}

	next := st.View().Applied() + 1
	if r.Until > 0 {
		w.Watch, err = watchUntil(st, g, r.From, r.Until)
	} else {
		w.Watch, err = Watch(st, g, r.From)
		next = cmp.Or(r.From, next)
	}
	if err != nil {
		return w, err
	}
	if r.Previous {
		w.Watch.IncludePrevious()
	}

	w.Changes = visible.NewChanges(w.Watch, g, r.Who)
	if !r.OneChange {
		if err = w.EndWithRights(st, next); err != nil {
			w.Close()
		}
	}
	return w, err
}
