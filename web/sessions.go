package web

import (
	"cmp"
	"crypto/rand"
	"errors"
	"strings"
	"time"
	"unicode"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// session is the answer about a session, which ends if it is not renewed for LeaseMS.
type session struct {
	Name    string `json:"session"`
	LeaseMS int64  `json:"lease_ms"`

	PatienceMS int64 `json:"patience_ms,omitempty"` // see patienceFor
}

// patienceFor returns how long a client in doubt should wait for each node of a cluster with so
// many sessions, or 0 for its usual third of the lease.
//
// After an outage all clients queue at the nodes. If each gives up before its turn and queues again,
// no answer arrives in time. A few clients must not wait longer, because they have only one lease to
// get past the nodes that hang. Many clients extend the grace period for each other.
func patienceFor(sessions int, lease time.Duration) time.Duration {
	queue := time.Duration(sessions) * time.Millisecond
	if queue <= lease/3 {
		return 0
	}
	return min(queue, 2*lease/3)
}

// beginSession creates a session. Its name is random, so a client whose request may have been lost
// repeats it.
func (rq *request) beginSession() error {
	q := rq.parseQuery("lease", "label")
	lease, label := time.Duration(min(q.number("lease"), 1e9))*time.Second, q.values.Get("label")
	switch {
	case q.err != nil:
		return q.err
	case lease > proto.MaxSessionLease:
		return badRequest("a session's lease is at most %v", proto.MaxSessionLease)
	case len(label) > ctl.MaxLabel || strings.ContainsFunc(label, unicode.IsControl):
		return badRequest("a session's label is text of up to %d bytes, on one line", ctl.MaxLabel)
	}
	return rq.commitSession(rand.Text(), store.Missing, lease, label)
}

// renewSession renews a session for another lease.
func (rq *request) renewSession() error {
	name, err := rq.parseSession()
	if err != nil {
		return err
	}
	v := rq.cfg.Store.View()
	rq.mayWait = api.RenewalWait(v, name, api.SinceRenewal(v, name))
	if err = rq.commitSession(name, store.Clobber, 0, ""); errors.Is(err, store.ErrRevMismatch) {
		return api.ErrNoSession
	}
	return err
}

func (rq *request) commitSession(name string, rev int64, lease time.Duration, label string) error {
	if _, err := rq.commitSteps(api.SessionSteps(rq.cfg.Store.View(), name, rev, lease, label), false); err != nil {
		return api.WithoutStep(err)
	}
	v := rq.cfg.Store.View()
	granted := api.LeaseOf(v, name)
	sessions, _ := v.Stat(ctl.Sessions)
	return rq.send(session{name, granted.Milliseconds(), patienceFor(sessions, granted).Milliseconds()})
}

// endSession ends a session, and waits for a while until its files are deleted. It succeeds if
// there is no such session.
func (rq *request) endSession() error {
	name, err := rq.parseSession()
	if err != nil {
		return err
	}
	rev, err := rq.commitDeletion(store.Del, ctl.Sessions+"/"+name, false)
	if err != nil {
		return err
	}

	ended := ctl.Ended + "/" + name
	if _, err := rq.awaitFiles(ended, awaitMax, func(v store.View) bool {
		_, left := v.Stat(ended)
		return left == store.Missing
	}); err != nil {
		return err
	}
	return rq.send(written{Rev: rev})
}

// parseSession returns the session that a URL without parameters names.
func (rq *request) parseSession() (name string, err error) {
	name = rq.r.PathValue("session")
	return name, cmp.Or(api.CheckSession(name), rq.parseQuery().err)
}
