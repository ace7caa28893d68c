package web

import (
	"cmp"
	"crypto/rand"
	"encoding/base32"
	"errors"
	"net/http"
	"slices"
	"strconv"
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

	PatienceMS int64 `json:"patience_ms,omitempty"` // how long a client in doubt should wait for each node
	// NotRenewed means that the renewal was skipped, because the session's lease is shorter than the
	// lease that the client has sent in leaseHeader.
	NotRenewed bool `json:"not_renewed,omitempty"`

	// Epoch changes after a recovery that may have lost writes. A client then checks whether locks that
	// it had released are back. See epochOf.
	Epoch string `json:"epoch,omitempty"`
}

// patienceFor returns how long a client whose session is in doubt, after failed renewals, should wait
// for each node of a cluster with the given number of sessions, or 0 for its usual third of the lease.
// A client that keeps late renewals open spreads its further renewals over that time.
//
// After an outage all clients queue at the nodes. If each gives up before its turn and queues again, no
// answer arrives in time. If the clients are few, they must not wait longer, because they have only one
// lease to get past the nodes that hang. Many clients extend the grace period for each other.
func patienceFor(sessions int, lease time.Duration) time.Duration {
	queue := time.Duration(sessions) * time.Millisecond
	if queue <= lease/3 {
		return 0
	}
	return min(queue, 2*lease/3)
}

// beginSession creates a session. A client whose request may have been lost repeats it. With an id
// it gets the same session, and otherwise the first one expires.
func (rq *request) beginSession() error {
	q := rq.parseQuery("lease", "label", "id", "stamp")
	rq.parseWriteID(q)
	rq.parseHolder(q)
	lease, label := time.Duration(min(q.number("lease"), 1e9))*time.Second, q.values.Get("label")
	switch {
	case q.err != nil:
		return q.err
	case lease > proto.MaxSessionLease:
		return badRequest("a session's lease is at most %v", proto.MaxSessionLease)
	case len(label) > ctl.MaxLabel || strings.ContainsFunc(label, unicode.IsControl):
		return badRequest("a session's label is text of up to %d bytes, on one line", ctl.MaxLabel)
	}

	name := rand.Text()
	if !rq.write.ID.IsZero() {
		name = base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(rq.write.ID.Key[:])
	}
	return rq.commitSession(name, store.Missing, lease, label)
}

// leaseHeader has the lease, in milliseconds, that the client of a renewal counts on. If the session's
// lease is shorter, the renewal is not carried out: if its answer were lost, the session would end while
// the client still uses its locks.
const leaseHeader = "Doozer-Lease-Ms"

// renewSession renews a session for another lease.
func (rq *request) renewSession() error {
	name, q := rq.parseSession()
	if q.err != nil {
		return q.err
	}
	for _, header := range pageHeaders() { // No browser shows this answer, and the security headers would double its size.
		delete(rq.w.Header(), header.name)
	}

	v := rq.cfg.Store.View()
	if err := rq.moveRenewals(v, name); err != nil {
		return err
	}
	rq.write.Renewed = api.RenewedAt(v, name)
	var err error
	if text := rq.r.Header.Get(leaseHeader); text == "" {
		err = rq.commitSession(name, store.Clobber, 0, "")
	} else if leastMS, invalid := strconv.ParseUint(text, 10, 63); invalid == nil {
		err = rq.renewForAtLeast(name, int64(leastMS))
	} else {
		err = badRequest("%s is %.40q, which is not a number of milliseconds", leaseHeader, text)
	}
	if errors.Is(err, store.ErrRevMismatch) {
		return api.ErrNoSession
	}
	return err
}

// renewForAtLeast renews a session unless its lease is shorter than leastMS.
func (rq *request) renewForAtLeast(name string, leastMS int64) error {
	v := rq.cfg.Store.View()
	if !hasSession(v, name) { // this node may be behind, and not know the session's own lease
		if err := rq.syncUnless(false); err != nil {
			return err
		}
		if v = rq.cfg.Store.View(); !hasSession(v, name) {
			return api.ErrNoSession
		}
	}
	answer := rq.describeSession(v, name)
	if answer.NotRenewed = answer.LeaseMS < leastMS; answer.NotRenewed {
		return rq.send(answer)
	}

	const leaseStep = 1
	_, leaseRev := v.Get(ctl.Lease)
	unchanged := store.Step{Kind: store.Check, Path: ctl.Lease, Rev: max(leaseRev, store.Missing)}
	_, err := rq.commitSteps(slices.Insert(api.SessionSteps(v, name, store.Clobber, 0, ""), leaseStep, unchanged), false)
	if at, ok := errors.AsType[*store.StepError](err); ok && at.Step == leaseStep && errors.Is(err, store.ErrRevMismatch) {
		return api.TryAgain("the lease has just changed: renew again")
	}
	if err != nil {
		return api.WithoutStep(err)
	}
	return rq.send(answer)
}

func hasSession(v store.View, name string) bool {
	_, rev := v.Stat(ctl.Sessions + "/" + name)
	return rev > 0
}

// commitSession creates or renews a session, and sends the answer. If the session has ended since the
// write, as it can before a retry, its lease is no longer in the tree. The answer then comes from the
// state at the write's revision, and so equals the answer to the first attempt.
func (rq *request) commitSession(name string, rev int64, lease time.Duration, label string) error {
	writtenAt, err := rq.commitSteps(api.SessionSteps(rq.cfg.Store.View(), name, rev, lease, label), false)
	if err != nil {
		return api.WithoutStep(err)
	}
	v := rq.cfg.Store.View()
	if !hasSession(v, name) {
		if v, err = rq.cfg.Store.At(writtenAt); err != nil || !hasSession(v, name) {
			return api.ErrNoSession
		}
	}
	return rq.send(rq.describeSession(v, name))
}

func (s *Server) describeSession(v store.View, name string) session {
	lease := api.LeaseOf(v, name)
	sessions, _ := v.Stat(ctl.Sessions)
	return session{
		Name: name, LeaseMS: lease.Milliseconds(), PatienceMS: patienceFor(sessions, lease).Milliseconds(),
		Epoch: s.forcedIn(v).epoch,
	}
}

// epochOf returns the cluster id from the latest recovery that may have lost writes, or "" if there was
// no such recovery. line lists the tree's recoveries, each of which begins a cluster with a new id.
func epochOf(v store.View, line []ctl.Fork) string {
	id, _ := v.Get(ctl.ID)
	continues, _ := v.Get(ctl.Continues)
	epoch := string(id)
	if lossless := ctl.ParseContinues(continues, epoch); len(lossless) > 0 {
		epoch = lossless[0].From
	}
	if len(line) == 0 || epoch == line[0].From {
		return ""
	}
	return epoch
}

var errSessionChanged = newError(http.StatusPreconditionFailed, proto.Response_REV_MISMATCH,
	"the session has ended, or its locks or files have changed since that version")

// endSession ends a session, and waits for a while until its files are deleted. It succeeds if
// there is no such session. With the parameter place, it requires that this file has the revision token.
// With the parameter version, it requires that GET /v1/sessions would still list the session with that version.
func (rq *request) endSession() error {
	name, q := rq.parseSession("id", "stamp", "revoke", "now", "place", "token", "version")
	place, token := q.values.Get("place"), q.number("token")
	if (place == "") != (token == 0) {
		q.fail("the parameters place and token go together")
	}
	if q.err != nil {
		return q.err
	}

	steps := []store.Step{{Kind: store.Del, Path: ctl.Sessions + "/" + name, Rev: store.Clobber}}
	if place != "" {
		steps = append(steps, store.Step{Kind: store.Check, Path: place, Rev: token})
	}
	if version := q.values.Get("version"); version != "" {
		if err := rq.checkVersion(name, version); err != nil {
			return err
		}
	}
	rev, err := rq.commitSteps(steps, false)
	if err != nil {
		return api.WithoutStep(err)
	}

	ended := ctl.Ended + "/" + name
	if _, err := rq.awaitFiles(ended, awaitMax, func(v store.View) bool {
		_, left := v.Stat(ended)
		return left == store.Missing
	}); err != nil {
		return err
	}
	return rq.sendCommitted("", rev)
}

// parseSession returns the session that a URL names. known lists the allowed parameters. It also reads
// the write's id from the parameters id and stamp.
func (rq *request) parseSession(known ...string) (name string, q *query) {
	name, q = rq.r.PathValue("session"), rq.parseQuery(known...)
	rq.parseWriteID(q)
	rq.parseHolder(q)
	q.err = cmp.Or(api.CheckSession(name), q.err)
	return name, q
}

// stateBeforeWrite returns the present state. If an earlier attempt with the request's id has been applied,
// it returns the state before that attempt, so that both get the same answer.
func (rq *request) stateBeforeWrite() (store.View, error) {
	if err := rq.syncUnless(false); err != nil {
		return store.View{}, err
	}
	v := rq.cfg.Store.View()
	if first, isRepeated := rq.cfg.Store.Outcome(rq.write.ID.Key); isRepeated {
		var err error
		if v, err = rq.cfg.Store.At(first.Rev - 1); err != nil {
			return store.View{}, api.ErrOutcomeUnknown
		}
	}
	return v, nil
}
