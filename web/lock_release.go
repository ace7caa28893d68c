package web

import (
	"errors"
	"slices"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/durable"
	"github.com/ha/doozer/internal/lockqueue"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// This file deletes places in the queues of locks. A request can pause between any two steps, while
// its client repeats it at another node, and goes on to hold the lock. All places of a session in a
// queue have the same path. So each deletion has a condition that fails for such a holder.

// endTry returns the state of a lock if the turn of file has come. Otherwise it deletes that place,
// and returns errLocked. The place of another id stays, because a later call may wait with it.
func (rq *request) endTry(lock, file, session string, value []byte) (lockState, error) {
	for { // each further round has fewer files ahead
		state, hasTurn, err := rq.awaitLock(lock, file, value, 0)
		switch {
		case errors.Is(err, api.ErrNoSession) && hasSession(rq.cfg.Store.View(), session):
			return state, errLocked // another attempt has deleted the place
		case err != nil || hasTurn:
			return state, err
		case rq.isFromOtherID(rq.cfg.Store.View(), file):
			return state, errLocked
		}

		if err := rq.deleteWaiter(ctl.Place{Path: file, Token: state.Token}, state.blockers); err == nil {
			return state, errLocked
		} else if !errors.Is(err, store.ErrRevMismatch) {
			return state, api.WithoutStep(err)
		}
	}
}

// leaveOtherLimit deletes and refuses a place if a contender with another limit was faster: it was the
// head of the queue when the place was created, and still is. Otherwise the place waits like any other.
// Each attempt of a request asks that, so a late one deletes no place that another one has confirmed.
func (rq *request) leaveOtherLimit(lock string, own ctl.Place, created int64) error {
	head, refusal := checkLimit(rq.cfg.Store.View(), lock, own)
	if refusal == nil || !rq.wasHead(head, lock, created) {
		return nil
	}
	switch err := rq.deleteWaiter(own, []ctl.Place{head}); {
	case err == nil, errors.Is(err, durable.ErrLate):
		return refusal
	case !errors.Is(err, store.ErrRevMismatch):
		return api.WithoutStep(err)
	case lockqueue.PlaceAt(rq.cfg.Store.View(), own.Path).Token == store.Missing:
		return refusal // another attempt has deleted the place
	}
	return nil
}

// wasHead reports whether the history shows a place at the head of a queue at a revision.
func (rq *request) wasHead(p ctl.Place, lock string, rev int64) bool {
	then, err := rq.cfg.Store.At(rev)
	if err != nil {
		return false
	}
	head, _ := lockqueue.Head(then, lock)
	return head.Token == p.Token
}

// deleteWaiter deletes a place while its blockers exist: until then no node grants it the lock.
func (rq *request) deleteWaiter(own ctl.Place, blockers []ctl.Place) error {
	deleter := rq.withoutID()
	if !rq.mayReadAll(blockers) {
		deleter.who = nil // the node checks for the sender, whose right to its own file the caller has seen
	}
	deletion := store.Step{Kind: store.Del, Path: own.Path, Rev: own.Token}
	_, err := deleter.commitSteps(append(checksOfWaiter(own, blockers), deletion), false)
	return err
}

// checksOfWaiter returns steps that fail if a place is gone, or may hold.
func checksOfWaiter(own ctl.Place, blockers []ctl.Place) (steps []store.Step) {
	for _, p := range append(slices.Clip(blockers), own) {
		steps = append(steps, store.Step{Kind: store.Check, Path: p.Path, Rev: p.Token})
	}
	return steps
}

func (rq *request) mayReadAll(places []ctl.Place) bool {
	return !slices.ContainsFunc(places, func(p ctl.Place) bool { return !rq.may(rights.Read, p.Path) })
}

// releaseLock deletes a session's place in the queue of a lock. It succeeds if there is none. The
// parameter token or id tells the place from a later one. Without them, it is the present place.
func (rq *request) releaseLock() error {
	path, q := rq.parseLock("session", "token", "id", "stamp")
	rq.parseWriteID(q)
	file, token := path+"/"+q.session()+ownPlace, q.number("token")
	if token > 0 && !rq.id.IsZero() {
		q.fail("a release takes a token or an id, not both")
	}
	if q.err != nil {
		return q.err
	}

	var rev int64
	var err error
	switch {
	case token > 0:
		rev, err = rq.deletePlace(file, token)
	case !rq.id.IsZero():
		rev, err = rq.deletePlaceOnce(file)
	default:
		if err = rq.syncUnless(false); err == nil {
			rev, err = rq.deletePlace(file, rq.cfg.Store.View().Applied())
		}
	}
	if err != nil {
		return err
	}
	return rq.send(written{path, rev})
}

// deletePlaceOnce deletes the place that existed when the request's id was first used. That may be
// the id of a request for the lock, whose late attempts then create no place.
func (rq *request) deletePlaceOnce(file string) (rev int64, err error) {
	rev, err = rq.commitDeletion(store.Del, file, false)
	first, isRecorded := rq.cfg.Store.Outcome(rq.id.Key)
	if !isRecorded {
		return rev, err
	}

	v := rq.cfg.Store.View()
	if placeCreatedBy(v, file, first.Rev) > 0 {
		rq.w.Header().Del(recordedHeader)
		return rq.withoutID().deletePlace(file, first.Rev)
	}
	if !rq.isSaved(v.Applied(), time.Now()) {
		return first.Rev, durable.ErrLate
	}
	return first.Rev, nil
}

// deletePlace deletes a place, unless it was created after a revision. It waits for the disks, also
// if an earlier request has deleted the place a moment ago.
func (rq *request) deletePlace(file string, createdBy int64) (rev int64, err error) {
	for latest := createdBy; ; {
		rev, err = rq.commitSteps([]store.Step{{Kind: store.Del, Path: file, Rev: latest}}, rq.durable.IsOn())
		if !errors.Is(err, store.ErrRevMismatch) {
			return rev, api.WithoutStep(err)
		}
		// The file is a later place, or the same one was written again.
		tried := latest
		if latest = placeCreatedBy(rq.cfg.Store.View(), file, createdBy); latest <= 0 || latest == tried {
			return rev, nil
		}
	}
}

// placeCreatedBy returns the revision of a place that was created at or before rev, or store.Missing.
func placeCreatedBy(v store.View, file string, rev int64) int64 {
	if f, ok := v.File(file); ok && (f.Rev <= rev || 0 < f.Created && f.Created <= rev) {
		return f.Rev
	}
	return store.Missing
}
