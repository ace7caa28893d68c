package server

import (
	"bytes"
	"errors"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file counts and logs failed logins and refused requests.

// refusal is an error with the path for the audit log. The client sees only the error.
type refusal struct {
	error
	path     string
	isDryRun bool // the request was only a preview, and is neither counted nor logged
}

func (r *refusal) Unwrap() error { return r.error }

func isRefusal(err error) bool { return errors.Is(err, errNoAccess) || api.IsRefusal(err) }

// withPath adds a path to err for the audit log, if err is a refusal. err may be nil.
func withPath(err error, path string) error {
	if err == nil || !isRefusal(err) {
		return err
	}
	return &refusal{error: err, path: path}
}

// withCall adds the current request's path to err for the audit log, if err is a refusal. It also
// recognizes a dry run by a user without any write permission, which is refused before its steps are
// checked, and keeps it out of the audit log.
func (c *conn) withCall(err error) error {
	if steps := c.call.Steps; err == errNoAccess && hasSteps(c.call.Verb) && len(steps) > 1 && c.who.Name() != "" {
		first, _ := newStep(&steps[0]) // The error can be ignored: like a preview, an invalid transaction has no effect.
		last, _ := newStep(&steps[len(steps)-1])
		return &refusal{err, c.callPath(), rights.IsPreview([]store.Step{first, last})}
	}
	return withPath(err, c.callPath())
}

// callPath returns the path of the current request, or of its first step.
func (c *conn) callPath() string {
	if len(c.call.Steps) > 0 {
		return string(c.call.Steps[0].Path)
	}
	return string(c.call.Path)
}

// noteRefusal counts and logs a request that ends with a refusal, even if it was cancelled. It ignores
// dry runs.
func (c *conn) noteRefusal(s *request, err error) {
	if !isRefusal(err) {
		return
	}
	r, ok := errors.AsType[*refusal](err)
	if ok && r.isDryRun {
		return
	}
	c.meter.Refusals.Add(1)
	if ok && s.verb != proto.Request_ACCESS { // noteEnd and noteWrongSecret log the other refusals.
		why := r.error
		if why == errNoAccess {
			why = errors.New(proto.DetailDenied) // Log the text without the error code.
		}
		c.srv.audit.Refused(c.auditClient(s.who.Name()), s.verb.String(), r.path, why)
	}
}

// noteWrongSecret counts and logs the current request, an ACCESS that has failed.
func (c *conn) noteWrongSecret() {
	c.cfg.Counts.WrongSecrets.Add(1)
	name, _, _ := bytes.Cut(c.call.Value, []byte(":"))
	c.srv.audit.FailedLogin(c.auditClient(audit.KnownUser(c.cfg.Store.View(), string(name))))
}

func (c *conn) auditClient(user string) audit.Client {
	return audit.Client{Addr: c.pc.RemoteAddr().String(), Port: load.TCP, User: user}
}
