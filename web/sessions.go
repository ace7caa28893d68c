package web

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
	"unicode"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/wait"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// session is the answer about a session, which ends if it is not renewed for LeaseMS.
type session struct {
	Name    string `json:"session"`
	LeaseMS int64  `json:"lease_ms"`
}

var (
	errSessions = badRequest("name the session, as in ?session=<name>")
)

// beginSession creates a session. Its name is random, so a client whose request may have been lost repeats it.
func (s *Server) beginSession(w http.ResponseWriter, r *http.Request) error {
	q := parseQuery(r, "lease", "label")
	lease, label := time.Duration(min(q.number("lease"), 1e9))*time.Second, q.values.Get("label")
	switch {
	case q.err != nil:
		return q.err
	case lease > ctl.MaxSessionLease:
		return badRequest(fmt.Sprintf("a session's lease is at most %v", ctl.MaxSessionLease))
	case len(label) > ctl.MaxLabel || strings.ContainsFunc(label, unicode.IsControl):
		return badRequest(fmt.Sprintf("a session's label is text of up to %d bytes, on one line", ctl.MaxLabel))
	}
	return s.commitSession(w, r, rand.Text(), store.Missing, lease, label)
}

// renewSession renews a session for another lease.
func (s *Server) renewSession(w http.ResponseWriter, r *http.Request) error {
	name, err := sessionName(r)
	if err != nil {
		return err
	}
	if q := parseQuery(r); q.err != nil {
		return q.err
	}
	err = s.commitSession(w, r, name, store.Clobber, 0, "")
	if errors.Is(err, store.ErrRevMismatch) {
		return server.ErrNoSession
	}
	return err
}

func (s *Server) commitSession(w http.ResponseWriter, r *http.Request, name string, rev int64, lease time.Duration, label string) error {
	if _, err := s.commitSteps(r.Context(), server.SessionSteps(s.cfg.Store.View(), name, rev, lease, label), false); err != nil {
		return server.WithoutStep(err)
	}
	lease = server.LeaseOf(s.cfg.Store.View(), name)
	writeJSON(w, http.StatusOK, session{Name: name, LeaseMS: int64(lease / time.Millisecond)})
	return nil
}

// endSession ends a session, and waits for a while until its files are deleted. It succeeds if there is no such session.
func (s *Server) endSession(w http.ResponseWriter, r *http.Request) error {
	name, err := sessionName(r)
	if err != nil {
		return err
	}
	if q := parseQuery(r); q.err != nil {
		return q.err
	}
	rev, err := s.commitSteps(r.Context(), []store.Step{{Kind: store.Del, Path: ctl.Sessions + "/" + name, Rev: store.Clobber}}, false)
	if err != nil {
		return server.WithoutStep(err)
	}
	if err := s.awaitFiles(r.Context(), ctl.Ended+"/"+name, awaitMax, func(v store.View) bool {
		_, left := v.Stat(ctl.Ended + "/" + name)
		return left == store.Missing
	}); err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, written{Rev: rev})
	return nil
}

// awaitFiles calls done with the store, and again when a file that matches the glob has changed, until done returns true or the
// time most is over. It returns when the client may see the state of these files in the last view.
func (s *Server) awaitFiles(ctx context.Context, glob string, most time.Duration, done func(store.View) bool) error {
	v := s.cfg.Store.View()
	if !done(v) && most > 0 {
		waiting, stop := context.WithTimeout(ctx, most)
		defer stop()
		defer context.AfterFunc(s.ctx, stop)()
		wait.Loop(waiting, s.cfg.Log, s.cfg.Store, glob, func() time.Duration {
			if waiting.Err() != nil {
				return 0 // a change that came together with the end
			}
			if v = s.cfg.Store.View(); done(v) {
				stop()
			}
			return 0
		})
	}
	return s.endWait(ctx, glob, v)
}

// endWait returns when the client may see the state of the files that match a glob in the last view of a wait.
func (s *Server) endWait(ctx context.Context, glob string, last store.View) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case s.ctx.Err() != nil:
		return server.ErrReadonly
	}
	return s.awaitShown(ctx, glob, last.Applied())
}

// sessionName returns the session that a request's URL names.
func sessionName(r *http.Request) (string, error) {
	name := r.PathValue("session")
	return name, server.CheckSession(name)
}
