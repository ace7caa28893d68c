package api

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file refuses the watches that may not cross a recovery, as package lineage decides. The
// history of a recovered cluster can have changes of the clusters before it, so the store alone
// would allow too much.

// RecoveryError says that a watch cannot cross a recovery. It matches store.ErrTooLate.
type RecoveryError struct {
	First int64 // the lowest revision at which the watch can begin
}

func (e *RecoveryError) Error() string {
	return fmt.Sprintf("%s: a watch of these files can begin at revision %d", proto.DetailRecovered, e.First)
}

// errRecovered is the error that every RecoveryError wraps, so that one row of the table in errors.go
// matches all of them.
var errRecovered = fmt.Errorf("%w: %s", store.ErrTooLate, proto.DetailRecovered)

// Unwrap returns an error that matches store.ErrTooLate.
func (e *RecoveryError) Unwrap() error { return errRecovered }

// Watch begins a client's watch of g at revision from. It returns a *RecoveryError if the cluster has
// since gone through a recovery that the watch may not cross.
func Watch(st *store.Store, g store.Glob, from int64) (*store.Watch, error) {
	if err, ok := errors.AsType[*RecoveryError](checkCrossing(st.View(), g, from)); ok {
		return nil, &RecoveryError{max(err.First, st.FirstWatchable(g, store.MaxRev))}
	}
	return watchHistory(st, g, from, store.MaxRev)
}

// watchUntil is Watch for a client that wants no change after the revision until. If no recovery lies
// between from and until, later recoveries do not prevent the watch.
func watchUntil(st *store.Store, g store.Glob, from, until int64) (*store.Watch, error) {
	if lineage.HistoryOf(st.View()).IsOneCluster(from, until) {
		return watchHistory(st, g, from, until)
	}
	return Watch(st, g, from)
}

// historyError is a store.ErrTooLate with the lowest revision at which the watch can begin.
type historyError struct {
	error
	first int64
}

func (e *historyError) Unwrap() error { return e.error }

// watchHistory calls store.Store.WatchUntil, and adds the first watchable revision to its error, for
// FirstAfter.
func watchHistory(st *store.Store, g store.Glob, from, until int64) (*store.Watch, error) {
	w, err := st.WatchUntil(g, from, until)
	if err != nil {
		return nil, &historyError{err, st.FirstWatchable(g, until)}
	}
	return w, nil
}

// FirstAfter takes the error of a refused watch, and returns the lowest revision at which that watch can
// begin. It returns 0 if err carries no such revision.
func FirstAfter(err error) int64 {
	if recovered, ok := errors.AsType[*RecoveryError](err); ok {
		return recovered.First
	}
	if short, ok := errors.AsType[*historyError](err); ok {
		return short.first
	}
	return 0
}

// checkCrossing returns a *RecoveryError unless a watch from a revision may cross all recoveries
// since then. v is the present state.
func checkCrossing(v store.View, g store.Glob, from int64) error {
	if _, recovered := v.Get(ctl.Lost); recovered <= 0 || from == 0 || from > recovered {
		return nil // the common case: the watch crosses no recovery
	}
	if first := lineage.HistoryOf(v).FirstWatchable(g.MatchesStatusFiles()); from < first {
		return &RecoveryError{first}
	}
	return nil
}

// CheckKnownRev checks a client that waits for the file at path to be newer than rev. It returns a
// *RecoveryError if the client may have seen a version of the file that a recovery has dropped. Such a
// client needs no history, so a revision that was kept is valid after any recovery.
func CheckKnownRev(v store.View, path string, rev int64) error {
	g, err := store.CompileGlob(path)
	if err != nil || CheckSeen(v, rev) == nil {
		return nil // if the path is invalid, the read itself reports that
	}
	return checkCrossing(v, g, rev)
}

// CheckSeen returns a *RecoveryError if a recovery has dropped a revision whose changes a client says it
// has received. That can happen even if the recovery was recorded as lossless, for example if disks were
// rolled back: see lineage.History.DroppedBy.
func CheckSeen(v store.View, rev int64) error {
	if _, recovered := v.Get(ctl.Lost); rev <= 0 || rev > recovered {
		return nil // the common case: no recovery has happened since rev
	}
	if h := lineage.HistoryOf(v); h.RecoveryHasLost(rev) {
		return &RecoveryError{h.FirstWatchable(true)}
	}
	return nil
}

// TrimLog removes from log the changes before the latest recovery that a watch of the same files may not
// cross. v is the present state. The log covers the files that match g and do not match except.
func TrimLog(v store.View, g, except store.Glob, log store.Log) store.Log {
	_, withoutCtl := except.Below(ctl.Dir)
	log.First = max(log.First, lineage.HistoryOf(v).FirstWatchable(!withoutCtl && g.MatchesStatusFiles()))
	log.Events = slices.DeleteFunc(log.Events, func(ev store.Event) bool { return ev.Seqn < log.First })
	if log.Next < log.First {
		log.Next = 0
	}
	return log
}
