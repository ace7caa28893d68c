package server

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Lease returns the session time in a view: how long a session lives after its last renewal.
func Lease(v store.View) time.Duration {
	text, _ := v.Get(ctl.Lease)
	return proto.Lease(text)
}

// serveCheckin creates a session if the revision is 0, unless files of an earlier session of that
// name are left. Otherwise it renews the session. The response to a renewal is delayed for half the
// session time, so a client that renews again after each response needs no timer.
func (c *conn) serveCheckin(i int32) error {
	if err := c.checkPathAndRev(); err != nil {
		return err
	}
	name := string(c.call.Path)
	if err := CheckSession(name); err != nil {
		return err
	}

	v := c.cfg.Store.View()
	if c.call.Rev != store.Missing && LeaseOf(v, name) >= Lease(v) {
		if err := c.reserveDelay(i); err != nil {
			return err
		}
	}
	return c.proposeSteps(i, SessionSteps(v, name, c.call.Rev, 0, ""))
}

// HoldsLong reports whether some steps give a file to a session whose lease is longer than that of
// the cluster.
//
// Deprecated: The files of all sessions are durable.
func HoldsLong(v store.View, steps []store.Step) bool {
	return slices.ContainsFunc(steps, func(s store.Step) bool {
		return s.Kind == store.Set && strings.HasPrefix(s.Path, ctl.Links+"/") && LeaseOf(v, string(s.Value)) > Lease(v)
	})
}

// SessionSteps returns the transaction that creates a session, if rev is store.Missing, or renews
// it. A session cannot be created while files of an earlier session with its name are left. With a
// lease of 0, the new session has the lease of the cluster. A renewed session keeps its lease, and
// also its label if label is empty.
func SessionSteps(v store.View, name string, rev int64, lease time.Duration, label string) []store.Step {
	path := ctl.Sessions + "/" + name
	check := store.Step{Kind: store.Check, Path: path, Rev: store.Clobber}
	if rev == store.Missing {
		check = store.Step{Kind: store.Check, Path: ctl.Ended + "/" + name}
	} else if text, _ := v.Get(path); label == "" {
		label = ctl.ParseSession(string(text)).Label
	}

	file := ctl.Session{Deadline: time.Now().Add(cmp.Or(lease, LeaseOf(v, name))), Label: label}
	steps := []store.Step{check, {Kind: store.Set, Path: path, Value: file.Text(), Rev: rev}}
	if rev == store.Missing && lease > 0 {
		steps = append(steps, store.Step{
			Kind:  store.Set,
			Path:  ctl.SessionLease(name),
			Value: ctl.FormatLifetime(lease),
			Rev:   store.Clobber,
		})
	}
	return steps
}

// LeaseOf returns how long a session lives after its last renewal.
func LeaseOf(v store.View, session string) time.Duration {
	text, _ := v.Get(ctl.SessionLease(session))
	if own, ok := ctl.ParseLifetime(string(text)); ok {
		return own
	}
	return Lease(v)
}

// LimitedSteps returns the steps that write a file with a lifetime.
func LimitedSteps(path string, value []byte, rev int64, lifetime time.Duration) []store.Step {
	return []store.Step{
		{Kind: store.Set, Path: path, Value: value, Rev: rev},
		{Kind: store.Set, Path: ctl.Links + path, Value: ctl.FormatLifetime(lifetime), Rev: store.Clobber},
	}
}

// EphemeralSteps returns the transaction that sets a file which is deleted with a session. Its
// first step fails if there is no such session.
func EphemeralSteps(path string, value []byte, rev int64, session string) []store.Step {
	return []store.Step{
		{Kind: store.Check, Path: ctl.Sessions + "/" + session, Rev: store.Clobber},
		{Kind: store.Set, Path: path, Value: value, Rev: rev},
		{Kind: store.Set, Path: ctl.Links + path, Value: []byte(session), Rev: store.Clobber},
	}
}

// serveESet sets a file that is deleted when the session ends.
func (c *conn) serveESet(i int32) error {
	if err := c.checkPathAndRev(); err != nil {
		return err
	}
	if !c.call.All(proto.HasSession) {
		return missingArg("session")
	}
	if len(c.call.Value) > c.cfg.MaxValue-len(c.call.Session) {
		return store.ErrValueTooLarge
	}

	if err := CheckSession(borrowString(c.call.Session)); err != nil {
		return err
	}
	path, session := string(c.call.Path), string(c.call.Session)
	if path == "/" {
		return store.ErrIsDir
	}
	return c.proposeSteps(i, EphemeralSteps(path, c.call.Value, c.call.Rev, session))
}

// CheckSession returns an error if a session cannot have that name. It must be the name of a file.
func CheckSession(name string) error {
	if strings.Contains(name, "/") {
		return store.ErrBadPath
	}
	return store.CheckPath(ctl.Sessions + "/" + name)
}

// proposeSteps proposes a transaction that the server has made for a CHECKIN or ESET.
func (c *conn) proposeSteps(i int32, steps []store.Step) error {
	origin.Add(c.cfg.Store.View(), c.author, steps)
	m, err := store.EncodeTxn(steps)
	return c.propose(i, m, WithoutStep(err))
}

// ErrNoSession is the error for a request that needs a session which does not exist.
var ErrNoSession = errors.New("there is no such session: it has ended, or never began")

// EphemeralError is WithoutStep for a transaction with EphemeralSteps after so many other steps. It
// returns ErrNoSession if the session is missing.
func EphemeralError(err error, before int) error {
	if at, ok := errors.AsType[*store.StepError](err); ok && at.Step == before &&
		errors.Is(at.Err, store.ErrRevMismatch) {
		return ErrNoSession
	}
	return WithoutStep(err)
}

// WithoutStep returns the error of a transaction without the number of the failed step, which means
// nothing to a client that sent no steps.
func WithoutStep(err error) error {
	if at, ok := errors.AsType[*store.StepError](err); ok {
		return at.Err
	}
	return err
}

// reserveDelay counts a CHECKIN whose response will be delayed among the streams. So these
// requests, however many a client makes, do not stop the connection.
func (c *conn) reserveDelay(i int32) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	err := c.addStreamLocked(i)
	c.requests.all[i].delayed = err == nil
	return err
}

// delayCheckinLocked answers a CHECKIN that was applied after half the session time.
func (c *conn) delayCheckinLocked(i int32) {
	if c.closed || c.requests.all[i].silent {
		c.finishLocked(i, &reply{flags: valid | done})
		return
	}

	c.requests.setBytes(i, 0) // the write is done, but the request may stay for long
	c.signalRoomLocked()
	timer := time.AfterFunc(Lease(c.cfg.Store.View())/2, func() {
		c.finish(i, &reply{flags: valid | done})
		c.pc.Flush()
	})

	c.requests.all[i].stop = func() { // the caller holds the mutex
		if timer.Stop() {
			c.finishLocked(i, &reply{flags: valid | done})
		}
	}
}

// answerCheckinsLocked sends the responses that are delayed, and ensures that no other outstanding
// CHECKIN is.
func (c *conn) answerCheckinsLocked() {
	for i := range c.requests.all {
		if s := &c.requests.all[i]; s.delayed {
			s.delayed = false
			c.removeStreamLocked(int32(i))
			if s.stop != nil {
				s.stop() // if the timer has fired, its function is about to answer
			}
		}
	}
}
