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
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
)

// ErrReplaced means that another program has registered under the same id.
var ErrReplaced = errors.New("another process has registered this path")

// maxSent is how many of its sessions a registration remembers as possible owners of its file
// (Registration.ownerNames). There can be several if writes had unknown outcomes.
const maxSent = 16

// A Registration is a file that exists as long as its program runs. It is safe for concurrent use.
type Registration struct {
	client *Client
	paths  [places]string
	check  *HealthCheck // nil: the service always counts as healthy
	life   context.Context
	stop   context.CancelFunc
	done   chan struct{} // closed when err is final
	wished chan struct{} // cap 1: signals a change of the field value or unhealthy

	mistakes   *mistakeLog
	ownsClient bool // Close also closes the client

	session     *Session // the latest session, or nil at first; only replaceSession changes it, under mu
	ownerNames  []string // sessions that may own the file for this registration, the latest last; at most maxSent
	sentNote    []byte   // the metadata (wantedFile.note) of the latest write that was not refused
	writtenRev  int64    // the revision of the latest write that has succeeded
	mark        markState
	isListed    bool   // the latest views had the wanted file in the service's directory
	mayBeListed bool   // the session may own the file in the service's directory
	unusable    string // the last warning that warnIfUnusable has logged, or ""

	mu        sync.Mutex
	value     []byte // the value that the file should have
	unhealthy string // why the service is unhealthy; "" if it is healthy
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
// If DNS, templates or Prometheus would leave out the value, such as 0.0.0.0:80, it is registered
// anyway, with a warning.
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
	if err := r.registerFirst(ctx); err != nil {
		r.stop()
		return nil, fmt.Errorf("register %s: %w", r.paths[listed], err)
	}
	return r, nil
}

// newRegistration returns a registration that has not written anything yet.
func (c *Client) newRegistration(service, id string, value []byte, check HealthCheck) (*Registration, error) {
	service = services.Dir(service)
	path := service + "/" + id
	err := cmp.Or(checkInstance(service, id, value),
		checkUnit("HealthCheck.Interval", check.Interval), checkUnit("HealthCheck.Timeout", check.Timeout))
	if err != nil {
		return nil, fmt.Errorf("register %s: %w", path, err)
	}
	r := &Registration{
		client: c, paths: [places]string{path, ctl.Unhealthy + path}, value: value, mistakes: c.cfg.mistakes,
		wished: make(chan struct{}, 1), done: make(chan struct{}),
	}
	if check.Run != nil {
		r.check, r.unhealthy = check.withDefaults(), notChecked
	}
	r.life, r.stop = context.WithCancel(c.conns.Life())
	return r, nil
}

// replaceSession gives the registration a new session.
func (r *Registration) replaceSession(ctx context.Context) error {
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

// registerFirst registers for the first time. Under overload, a session can expire before its first
// write. Then it tries another one.
func (r *Registration) registerFirst(ctx context.Context) error {
	isLost := func(err error) bool { return errors.Is(err, ErrSessionLost) }
	return retry.While(ctx, isLost, func() error { return r.tryFirst(ctx) })
}

// tryFirst makes one attempt at the first registration: it creates a session, writes the file, and
// starts the goroutine that maintains the file.
func (r *Registration) tryFirst(ctx context.Context) error {
	err := r.replaceSession(ctx)
	if err != nil {
		return err
	}
	again := func(err error) bool { return conn.IsAny(err, ErrOutcomeUnknown, errMarkChanged) }
	err = retry.While(ctx, again, func() error {
		if r.client.cfg.NoReplace {
			return r.writeIfUnchanged(ctx, r.wantedFile(), [places]int64{Missing, Missing})
		}
		return r.writeFile(ctx, r.wantedFile(), [places]int64{Clobber, Clobber})
	})
	if err == nil {
		r.changeState(func() { r.written, r.refusal = true, nil })
	}

	if err == nil && !r.client.conns.StartBackground(r.run) {
		err = ErrClosed
	}
	switch {
	case err == nil:
	case errors.Is(ctx.Err(), context.Canceled): // the program may be exiting, and the file may exist
		_ = r.session.Close(ctx)
	default:
		_ = r.session.closeWithin(ctx)
	}
	return err
}

// Update changes the value of the file. If the session is lost, the new one writes it.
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
	return fmt.Errorf("register %s: %w", r.paths[listed], cmp.Or(why, errors.New("the cluster has not confirmed the session")))
}

// Err returns why the registration has ended, or nil. It is [ErrReplaced] or [ErrClosed].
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
	err := cmp.Or(r.Close(ctx), checkUnit("the wait of Drain", wait))
	if hasEnded {
		ctx = context.WithoutCancel(ctx)
	}
	if !retry.Sleep(ctx, wait) && err == nil {
		return ctx.Err()
	}
	return err
}

// run keeps the registration's file up to date until the registration ends. It gets a new session
// whenever one is lost.
func (r *Registration) run() {
	defer close(r.done)
	var checks sync.WaitGroup
	defer checks.Wait()
	defer r.stop()

	if r.check != nil {
		checks.Go(r.runChecks)
	}
	for round := 0; ; round++ {
		begun := time.Now()
		err := r.keepFile()
		if time.Since(begun) > retry.StableAfter {
			round = 0
		}
		if r.noteFailure(err) {
			r.unlistBySession()
		}
		if conn.IsAny(err, ErrReplaced, ErrClosed) || !retry.Sleep(r.life, retry.Backoff(round, time.Second)) {
			r.setError(err) // before the session closes, or State would report "in doubt"
			r.warnOfEnd()
			r.session.closeAndLog(r.life)
			return
		}
	}
}

// warnOfEnd reports why the registration has ended, unless the program has called its Close.
func (r *Registration) warnOfEnd() {
	switch err := r.Err(); {
	case !errors.Is(err, ErrClosed):
		r.mistakes.warnOnce("a registration has ended, so the server is not listed", "path", r.paths[listed], "why", err)
	case r.client.conns.IsClosed():
		r.mistakes.warnOfKind("a client was closed before its registration, so a server stays listed until the "+
			"session's lease ends: call Registration.Close first", "path", r.paths[listed])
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
		r.mistakes.warn(clientlog.NotRegistered, "path", r.paths[listed], "err", err)
	}
	return true
}

// clearRefusal notes that the files are as they should be.
func (r *Registration) clearRefusal() {
	if r.refusal != nil { // only this goroutine writes it
		r.changeState(func() { r.refusal = nil })
	}
}

// unlistBySession ends the session of a listed server that is unhealthy or drained. That deletes its file,
// although the nodes refuse the write that would move it.
func (r *Registration) unlistBySession() {
	if r.mayBeListed && r.wantedFile().place == unlisted {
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

// keepFile keeps the file as it should be until that fails.
func (r *Registration) keepFile() error {
	if r.session.Err() != nil {
		err := r.replaceSession(r.life)
		if err != nil {
			return err
		}
	}

	ctx, cancel := r.session.joinContext(r.life)
	defer cancel()
	for {
		if err := r.followFiles(ctx); err != nil {
			return err
		}
	}
}

// followFiles repairs the files after each change. It returns nil when the drain mark has appeared or
// disappeared, because that can change which file to watch.
func (r *Registration) followFiles(ctx context.Context) error {
	var mirrors [places]*Mirror
	for at, path := range r.paths {
		if !r.watches(at) {
			continue
		}
		m, err := r.client.newMirror(ctx, path, isTooLate)
		if err != nil {
			return err
		}
		defer m.Close()
		mirrors[at] = m
	}

	for isSet := r.mark.isSet; isSet == r.mark.isSet; {
		views, changed, err := r.latestViews(ctx, &mirrors)
		if err != nil {
			return err
		}
		// Read the drain mark after the views. A mark that is set later comes with a write to a watched
		// file, which then wakes awaitWork.
		if isNew, err := r.readMark(ctx); isNew || err != nil {
			return err
		}
		if err := r.repairFiles(ctx, &views, r.wantedFile()); err != nil {
			return err
		}
		r.clearRefusal()
		if err := r.awaitWork(ctx, &changed); err != nil {
			return err
		}
	}
	return nil
}

// latestViews returns a view of each file that the registration may have written, and a channel that
// signals the next change. A file without a mirror is read once, and its channel is nil.
func (r *Registration) latestViews(
	ctx context.Context, mirrors *[places]*Mirror,
) (views [places]*View, changed [places]<-chan struct{}, err error) {
	for at, path := range r.writtenPaths() {
		if mirrors[at] != nil {
			views[at], changed[at], err = mirrors[at].latestState()
		} else {
			views[at], err = r.client.readFiles(ctx, selection{glob: path})
		}
		if err != nil {
			break
		}
	}
	return views, changed, err
}

// Service is one registered program of a service.
type Service struct {
	ID    string
	Value []byte
	Rev   int64
}

// Services returns the programs that are registered in the directory of a service, in byte order of
// their ids, and again after each change, as an iterator. The list may be empty. A slow loop gets
// only the latest list. The iterator ends with an error.
//
// The values are not parsed. To send requests to the servers, use [Client.Discover].
func (c *Client) Services(ctx context.Context, service string) iter.Seq2[[]Service, error] {
	service = services.Dir(service)
	return func(yield func([]Service, error) bool) {
		m, err := c.newMirror(ctx, service+"/*", isTooLate)
		if err != nil {
			yield(nil, fmt.Errorf("services %s: %w", service, err))
			return
		}
		defer m.Close()
		m.listsService.Store(true)
		isFirst := true
		for v, err := range m.Views(ctx) {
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
			if !yield(all, nil) {
				return
			}
		}
	}
}
