package web

import (
	"errors"
	"slices"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lockqueue"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// This file deletes places in the queues of locks. A request can pause between any two steps, while
// its client repeats it at another node, and goes on to hold the lock. All places of a session in a
// queue have the same path. So each deletion has a condition that fails for such a holder.

// endTry finishes an attempt to take a lock without waiting. file is the session's place in the queue.
// If no other place blocks it, endTry returns the lock's state. Otherwise it deletes the place, and
// returns errLocked. A place that a request with another write id has created stays, because a later
// call may be waiting with it.
func (rq *request) endTry(lock, file, session string, value []byte) (lockState, error) {
	for { // The loop ends, because each round has fewer places ahead in the queue.
		state, hasTurn, err := rq.awaitLock(lock, file, value, 0)
		switch {
		case errors.Is(err, api.ErrNoSession) && hasSession(rq.cfg.Store.View(), session):
			return state, errLocked // Another attempt to take the lock has already deleted the place.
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

// leaveOtherLimit deletes the sender's place (own), and returns an error, if the head of the queue
// allows a different number of holders, and was already the head when that place was created. Otherwise
// the place waits like any other. Every attempt of a request applies this same test, so a late attempt
// deletes no place that another attempt has confirmed.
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
		return refusal // Another attempt to take the lock has already deleted the place.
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

// deleteWaiter deletes a place on the condition that the places which block it still exist. While they
// do, no node can have granted it the lock.
func (rq *request) deleteWaiter(own ctl.Place, blockers []ctl.Place) error {
	deleter := rq.withoutID()
	if !rq.mayReadAll(blockers) {
		// The sender may not read the blockers, so the transaction runs with the node's permissions. The
		// caller has verified that the sender may write its own place.
		deleter.who = nil
	}
	deletion := store.Step{Kind: store.Del, Path: own.Path, Rev: own.Token}
	_, err := deleter.commitSteps(append(checksOfWaiter(own, blockers), deletion), false)
	return err
}

// checksOfWaiter returns steps that succeed only while a waiter's place (own) and all its blockers are
// unchanged. If a blocker is gone, the waiter may already hold the lock.
func checksOfWaiter(own ctl.Place, blockers []ctl.Place) (steps []store.Step) {
	for _, p := range append(slices.Clip(blockers), own) {
		steps = append(steps, store.Step{Kind: store.Check, Path: p.Path, Rev: p.Token})
	}
	return steps
}

func (rq *request) mayReadAll(places []ctl.Place) bool {
	return !slices.ContainsFunc(places, func(p ctl.Place) bool { return !rq.may(rights.Read, p.Path) })
}

// releaseLock deletes a session's place in the queue of a lock. It succeeds if there is none. The URL
// parameter "token" or "id" identifies the place, so that a delayed request cannot delete a later place
// of the session. Without them, the session's current place is deleted.
func (rq *request) releaseLock() error {
	path, q := rq.parseLock("session", "token", "id", "stamp")
	rq.parseWriteID(q)
	file, token := path+"/"+q.session()+ownPlace, q.number("token")
	if token > 0 && !rq.write.ID.IsZero() {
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
	case !rq.write.ID.IsZero():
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

// deletePlaceOnce deletes file, a place in a lock's queue, unless it was created after the first use of
// the request's write id. A client may reuse the id with which it has requested the lock. Delayed
// attempts of that request then create no place, because each id is applied only once.
func (rq *request) deletePlaceOnce(file string) (rev int64, err error) {
	rev, err = rq.commitDeletion(store.Del, file, false)
	first, isRecorded := rq.cfg.Store.Outcome(rq.write.ID.Key)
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

// deletePlace deletes file, a place in a lock's queue, unless it was created after revision createdBy.
// It waits for the disks, also if an earlier request has deleted the place a moment ago.
func (rq *request) deletePlace(file string, createdBy int64) (rev int64, err error) {
	for latest := createdBy; ; {
		rev, err = rq.commitSteps([]store.Step{{Kind: store.Del, Path: file, Rev: latest}}, rq.durable.IsOn())
		if !errors.Is(err, store.ErrRevMismatch) {
			return rev, api.WithoutStep(err)
		}
		// The file has changed. Stop if the session has joined the queue again, and retry if the same
		// entry was only rewritten.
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
