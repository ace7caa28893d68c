package api

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Sessions are files, so a request about a session is a transaction. This file builds its steps.
// Package peer/internal/sessions ends the sessions that are not renewed.

// Lease returns the cluster's session lease in v: how long a session lives after its last renewal,
// unless it has its own lease.
func Lease(v store.View) time.Duration {
	text, _ := v.Get(ctl.Lease)
	return proto.Lease(text)
}

// LeaseOf returns how long a session lives after its last renewal.
func LeaseOf(v store.View, session string) time.Duration {
	text, _ := v.Get(ctl.SessionLease(session))
	if own, ok := ctl.ParseLifetime(string(text)); ok {
		_, leaseRev := v.Stat(ctl.Lease)
		_, plannedRev := v.Stat(ctl.Planned)
		return ctl.OwnLease(own, leaseRev, plannedRev)
	}
	return Lease(v)
}

// CheckSession returns an error if a session cannot have that name. It must be the name of a file.
func CheckSession(name string) error {
	if strings.Contains(name, "/") {
		return store.ErrBadPath
	}
	return store.CheckPath(ctl.Sessions + "/" + name)
}

// SessionSteps returns the transaction that creates a session, if rev is store.Missing, or renews
// it. A session cannot be created while files of an earlier session with its name are left. With a
// lease of 0, the new session has the lease of the cluster. A renewed session keeps its lease, and
// also its label if label is empty. It keeps the record that its holder identifies itself.
func SessionSteps(v store.View, name string, rev int64, lease time.Duration, label string) []store.Step {
	path := ctl.Sessions + "/" + name
	check := store.Step{Kind: store.Check, Path: path, Rev: store.Clobber}
	var fields []byte
	if rev == store.Missing {
		check = store.Step{Kind: store.Check, Path: ctl.Ended + "/" + name}
	} else if old, ok := v.File(path); ok {
		label = cmp.Or(label, ctl.ParseSession(string(old.Value)).Label)
		if identifiesItself(old.Fields) {
			fields = holderFields
		}
	}

	file := ctl.Session{Deadline: time.Now().Add(cmp.Or(lease, LeaseOf(v, name))), Label: label}
	steps := []store.Step{check, {Kind: store.Set, Path: path, Value: file.Text(), Rev: rev, Fields: fields}}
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

// LimitedSteps returns the steps that write a file with a TTL.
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

// EphemeralError converts the error of a transaction that contains EphemeralSteps to the error for its
// client: ErrNoSession if the session is missing, and otherwise err without the number of the failed
// step. The argument before is the number of steps that precede EphemeralSteps.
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
