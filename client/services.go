package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/proto"
)

// ErrReplaced means that another program has registered under the same id.
var ErrReplaced = errors.New("another process has registered this path")

// A Registration is a file that exists as long as its program runs. It is safe for concurrent use.
type Registration struct {
	client *Client
	path   string
	check  *HealthCheck // nil: the service always counts as healthy
	life   context.Context
	stop   context.CancelFunc
	done   chan struct{} // closed when err is final
	wished chan struct{} // cap 1: signals a change of the field value, unhealthy or warning

	mistakes   *mistakeLog
	ownsClient bool // Close also closes the client

	session      *Session                // the latest session, or nil at first; only replaceSession changes it, under mu
	answer       proto.RegistrationState // the latest answer of a node; zero at first
	answerFrom   *conn.Cluster           // the cluster that the answer's revision is from
	unlistedPath string                  // where a node has kept the file while the instance was unlisted, or ""
	mayBeListed  bool                    // the session may own the file in the service's directory

	mu        sync.Mutex
	value     []byte // the value that the file should have
	unhealthy string // why the service is unhealthy; "" if it is healthy
	warning   string // why the check of a healthy service warns, or ""
	err       error
	refusal   error         // why the nodes refuse to keep the file as it should be, or nil
	written   bool          // the first registration has succeeded
	changed   chan struct{} // closed when session, refusal or written changes; nil until AwaitChange needs it
}

// Register creates the file <service>/<id> with a value, such as an address, and keeps it until Close is
// called, or until the client or the program ends. service is a directory, such as /services/web, or
// the name of one in /services. The file stays during an outage of the cluster. If the cluster ends the
// session, or the file is deleted, Register creates it again as soon as a node can be reached. It also keeps
// trying through refused logins, changed rules and a full store: see [Registration.Problem].
//
// The last program to register an id gets it. So a restarted program need not wait for the end of
// its old session. The previous registration ends with [ErrReplaced]. Config.NoReplace prevents that.
//
// While an operator has taken the instance out of rotation with "doozer drain", the registration lasts,
// but the file is missing.
//
// Below /services, an address to which no caller can connect, such as 0.0.0.0:80, fails with [ErrUnusable].
// Any other value that DNS, templates or Prometheus would leave out is registered, with a warning.
//
// If all nodes run a release before 1.12.0, the error is [ErrOldNodes].
//
// ctx limits only the first registration. After an error the file remains for at most one lease.
func (c *Client) Register(ctx context.Context, service, id string, value []byte) (*Registration, error) {
	return c.register(ctx, service, id, value, HealthCheck{})
}

func (c *Client) register(
	ctx context.Context,
	service, id string,
	value []byte,
	check HealthCheck,
) (*Registration, error) {
	r, err := c.newRegistration(service, id, value, check)
	if err != nil {
		return nil, err
	}
	first := r.registerFirst(ctx)
	if first != nil && !errors.Is(first, ErrReplaced) { // see Config.NoReplace
		err = first
	} else if !c.conns.StartBackground(func() { r.run(first) }) {
		err = ErrClosed
	}
	if err == nil {
		return r, nil
	}

	r.stop()
	switch {
	case r.session == nil:
	case errors.Is(ctx.Err(), context.Canceled): // the program may be exiting, and the file may exist
		_ = r.session.Close(ctx)
	default:
		_ = r.session.closeWithin(ctx)
	}
	return nil, fmt.Errorf("register %s: %w", r.path, err)
}

// newRegistration returns a registration that has not written anything yet.
func (c *Client) newRegistration(service, id string, value []byte, check HealthCheck) (*Registration, error) {
	service = services.Dir(service)
	path := service + "/" + id
	err := cmp.Or(checkInstance(service, id, value), checkPeriod("HealthCheck.Interval", check.Interval))
	if err != nil {
		return nil, fmt.Errorf("register %s: %w", path, err)
	}
	r := &Registration{
		client: c, path: path, value: value, mistakes: c.cfg.mistakes,
		wished: make(chan struct{}, 1), done: make(chan struct{}),
	}
	if check.Run != nil {
		if r.check = check.withDefaults(); !check.Passed {
			r.unhealthy = notChecked
		}
	}
	r.life, r.stop = context.WithCancel(c.conns.Life())
	return r, nil
}

// replaceSession gives the registration a new session, unless it has one that has not ended.
func (r *Registration) replaceSession(ctx context.Context) error {
	if r.session != nil && r.session.Err() == nil {
		return nil
	}
	s, err := r.client.newSession(ctx, true)
	if err == nil {
		r.changeState(func() { r.session = s })
	}
	return err
}

// changeState calls change under mu, and wakes AwaitChange.
func (r *Registration) changeState(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

// registerFirst sends the first request until its outcome is known. Under overload, a session can expire
// before that. Then it tries another one.
func (r *Registration) registerFirst(ctx context.Context) error {
	again := func(err error) bool { return conn.IsAny(err, ErrSessionLost, ErrOutcomeUnknown) }
	return retry.While(ctx, again, func() error {
		if err := r.replaceSession(ctx); err != nil {
			return err
		}
		return r.sendRequest(ctx)
	})
}

// Update changes the value of the file. If the session is lost, the new one writes it. While the nodes refuse
// the value, the file keeps the previous one: see [Registration.Problem].
func (r *Registration) Update(value []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.value = value
	notify(r.wished)
}

// State returns [SessionAlive] while the registration's session is alive and no node refuses it, and
// [SessionEnded] once the registration has ended. Otherwise it is in doubt: the file may be missing.
func (r *Registration) State() SessionState {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.err != nil:
		return SessionEnded
	case r.written && r.refusal == nil && r.session.State() == SessionAlive:
		return SessionAlive
	}
	return SessionInDoubt
}

// AwaitChange waits until the registration's state differs from the given one, and returns it, like
// [Session.AwaitChange].
func (r *Registration) AwaitChange(ctx context.Context, from SessionState) (SessionState, error) {
	for {
		r.mu.Lock()
		if r.changed == nil {
			r.changed = make(chan struct{})
		}
		s, changed := r.session, r.changed
		r.mu.Unlock()
		var doubtChanged, ended <-chan struct{}
		if s != nil && s.Err() == nil {
			_, doubtChanged = s.latestState()
			ended = s.Done()
		}

		state := r.State() // after the channels, so that no change is missed
		if state != from || state == SessionEnded {
			return state, nil
		}
		select {
		case <-changed:
		case <-doubtChanged:
		case <-ended:
		case <-r.done:
		case <-ctx.Done():
			return state, ctx.Err()
		}
	}
}

// Done returns a channel that is closed when the registration has ended. Its file can remain for up to
// one lease: to wait for the deletion, call Close.
func (r *Registration) Done() <-chan struct{} { return r.done }

// Problem returns why the file may be missing or old, or nil if the state is [SessionAlive]. Unless the
// registration has ended, it keeps trying. A failed health check and a drain are no problems.
func (r *Registration) Problem() error {
	if r.State() == SessionAlive {
		return nil
	}
	r.mu.Lock()
	why := cmp.Or(r.err, r.refusal)
	r.mu.Unlock()
	if conns := r.client.conns; why == nil && conns.Current().Problem() != nil {
		why = conns.LatestFailure()
	}
	return fmt.Errorf("register %s: %w", r.path, cmp.Or(why, errors.New("the cluster has not confirmed the session")))
}

// Err returns why the registration has ended, or nil. It is [ErrReplaced] or [ErrClosed], or
// [ErrUnusable] after [Client.RegisterInBackground].
func (r *Registration) Err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// Close ends the registration and deletes the file. An error means that the file may remain for one
// lease. If ctx has ended or is cancelled, Close still tries for 2 s.
func (r *Registration) Close(ctx context.Context) error {
	r.stop()
	<-r.done
	if r.ownsClient {
		defer r.client.Close()
	}
	if r.session == nil || r.ownsClient && r.client.conns.Life().Err() != nil {
		return nil
	}
	return r.session.Close(ctx)
}

// Drain is Close, and then waits for a time in which callers notice that the server is unlisted.
// Stop the server after that. Drain also waits if Close fails.
//
// ctx limits the wait only if it ends during the call. So the context that SIGTERM has ended gets a
// whole drain.
func (r *Registration) Drain(ctx context.Context, wait time.Duration) error {
	hasEnded := ctx.Err() != nil
	err := r.Close(ctx)
	if hasEnded {
		ctx = context.WithoutCancel(ctx)
	}
	if !retry.Sleep(ctx, wait) && err == nil {
		return ctx.Err()
	}
	return err
}

// run keeps the registration's file up to date until the registration ends. first is the result of the first
// request: nil, or an error that ends the registration.
func (r *Registration) run(first error) {
	defer close(r.done)
	var checks sync.WaitGroup
	defer checks.Wait()
	defer r.stop()

	err := first
	if err == nil {
		if r.check != nil {
			checks.Go(r.runChecks)
		}
		err = r.keepRegistered()
	}
	r.setError(err) // before the session closes, or State would report "in doubt"
	r.warnOfEnd()
	if r.session != nil {
		r.session.closeAndLog(r.life)
	}
}

// keepRegistered calls keepFile again after each failure, and returns why the registration has to end.
func (r *Registration) keepRegistered() error {
	for round, isAnswered := 0, true; ; round, isAnswered = round+1, false {
		begun := time.Now()
		err := r.keepFile(isAnswered)
		if time.Since(begun) > retry.StableAfter {
			round = 0
		}
		if r.noteFailure(err) {
			r.unlistBySession(err)
		}
		if conn.IsAny(err, ErrReplaced, ErrClosed) || !retry.Sleep(r.life, retry.Backoff(round, time.Second)) {
			return err
		}
	}
}

// keepFile replaces an ended session, and then repeats the request after each change. It returns only with an
// error. isAnswered is true if the first request has just succeeded.
func (r *Registration) keepFile(isAnswered bool) error {
	if !isAnswered {
		if err := r.replaceSession(r.life); err != nil {
			return err
		}
	}
	ctx, cancel := r.session.joinContext(r.life)
	defer cancel()
	if !isAnswered {
		if err := r.sendRequest(ctx); err != nil {
			return err
		}
	}
	return r.repeatRequests(ctx)
}

// warnOfEnd reports why the registration has ended, unless the program has called its Close.
func (r *Registration) warnOfEnd() {
	switch err := r.Err(); {
	case !errors.Is(err, ErrClosed):
		r.mistakes.warnOnce("a registration has ended, so the server is not listed", "path", r.path, "why", err)
	case r.client.conns.IsClosed():
		r.mistakes.warnOfKind("a client was closed before its registration, so a server stays listed until the "+
			"session's lease ends: call Registration.Close first", "path", r.path)
	}
}

// noteFailure reports whether an attempt has failed by a refusal that a person has to resolve. If so, that
// becomes the registration's problem, and the first one in a row is logged.
func (r *Registration) noteFailure(err error) (isRefusal bool) {
	if !conn.IsAnswer(err) || isTransient(err) || conn.IsAny(err, ErrRevMismatch, ErrOutcomeUnknown) {
		return false
	}
	var isFirst bool
	r.changeState(func() { isFirst, r.refusal = r.refusal == nil, err })
	if isFirst {
		r.mistakes.warn(clientlog.NotRegistered, "path", r.path, "err", err)
	}
	return true
}

// unlistBySession ends the session of a listed server that is unhealthy or drained. That deletes its file,
// although the nodes refuse the write that would move it.
func (r *Registration) unlistBySession(refusal error) {
	r.mu.Lock()
	isUnhealthy := r.unhealthy != ""
	r.mu.Unlock()
	if r.mayBeListed && isUnhealthy || errors.Is(refusal, errNotUnlisted) {
		r.mayBeListed = false
		r.session.closeAndLog(r.life)
	}
}

// isFinal reports whether err should end Election.Run, because a new attempt would not help.
func isFinal(err error) bool {
	return conn.IsAny(err, ErrClosed, ErrBadPath, ErrIsDir, ErrNotDir, ErrValueTooLarge, ErrHoldersDiffer)
}

func (r *Registration) setError(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.life.Err() != nil {
		err = ErrClosed
	}
	r.err = err
}

// Service is one registered program of a service.
type Service struct {
	ID    string
	Value []byte
	Rev   int64
}

// Services returns the programs that are registered in the directory of a service, in byte order of
// their ids, and again after each change, as an iterator. The list may be empty. A slow loop gets
// only the latest list. The iterator heals and ends as that of [Follow] does.
//
// The values are not parsed. To send requests to the servers, use [Client.Discover].
func (c *Client) Services(ctx context.Context, service string) iter.Seq2[[]Service, error] {
	service = services.Dir(service)
	return func(yield func([]Service, error) bool) {
		isFirst := true
		for v, err := range c.healingViews(ctx, service+"/*") {
			if err == nil && isFirst {
				isFirst, err = false, c.checkEmptyDir(ctx, service, v)
			}
			if err != nil {
				yield(nil, fmt.Errorf("services %s: %w", service, err))
				return
			}
			var all []Service
			for f := range v.All() {
				all = append(all, Service{strings.TrimPrefix(f.Path, service+"/"), f.Value, f.Rev})
			}
			if v.Confirm(); !yield(all, nil) {
				return
			}
		}
	}
}
