package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/internal/ctl"
)

// ErrReplaced means that another program has registered under the same id.
var ErrReplaced = errors.New("somebody else has registered under that name")

const maxSent = 16 // names; a program can lose this many sessions without knowing which one has the file

// A Registration is a file that exists as long as its program runs. It is safe for concurrent use.
type Registration struct {
	client *Client
	paths  [places]string
	check  *HealthCheck // nil: the service always counts as healthy
	life   context.Context
	stop   context.CancelFunc
	done   chan struct{} // closed when err is final
	wished chan struct{} // cap 1: value or unhealthy has changed

	session    *Session // the latest; only run replaces it, under mu
	ownerNames []string // sessions that may own the file for this registration, the latest last; at most maxSent
	sentNote   []byte   // the wanted note at the latest write

	mu        sync.Mutex
	value     []byte // the value that the file should have
	unhealthy string // why the service is unhealthy; "" if it is healthy
	err       error
}

// Register creates the file <service>/<id> with a value, such as an address, and keeps it until
// Close is called, or until the client or the program ends. service is a directory, such as
// /services/web. The file stays during an outage of the cluster. If the cluster ends the session,
// or the file is deleted, Register creates it again as soon as a node can be reached.
//
// The last program to register an id gets it. So a restarted program need not wait for the end of
// its old session. The previous registration ends with [ErrReplaced].
//
// ctx limits only the first registration. After an error the file remains for at most one lease.
func (c *Client) Register(ctx context.Context, service, id string, value []byte) (*Registration, error) {
	return c.register(ctx, service, id, value, nil)
}

func (c *Client) register(
	ctx context.Context,
	service, id string,
	value []byte,
	check *HealthCheck,
) (*Registration, error) {
	path := strings.TrimSuffix(service, "/") + "/" + id
	r := &Registration{
		client: c, paths: [places]string{path, ctl.Unhealthy + path}, value: value, check: check,
		wished: make(chan struct{}, 1), done: make(chan struct{}),
	}
	if check != nil {
		r.unhealthy = notChecked
	}

	r.life, r.stop = context.WithCancel(c.conns.ctx)
	if err := r.registerFirst(ctx); err != nil {
		r.stop()
		return nil, fmt.Errorf("register %s: %w", path, err)
	}
	return r, nil
}

// registerFirst registers for the first time, and replaces any other program.
func (r *Registration) registerFirst(ctx context.Context) (err error) {
	if r.session, err = r.client.newSession(ctx, true); err != nil {
		return err
	}
	err = retry(ctx, isUnknown, func() error {
		return r.writeFile(ctx, r.wantedFile(), [places]int64{Clobber, Clobber})
	})

	if err == nil && !r.client.conns.startBackground(r.run) {
		err = ErrClosed
	}
	if err != nil {
		_ = r.session.Close(ctx)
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

// State returns [SessionAlive] while the registration's session is alive, and [SessionEnded] once
// the registration has ended. Otherwise it is in doubt: the file may be missing.
func (r *Registration) State() SessionState {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.err != nil:
		return SessionEnded
	case r.session.State() == SessionAlive:
		return SessionAlive
	}
	return SessionInDoubt
}

// Done returns a channel that is closed when the registration has ended. The file is then gone, or
// remains for at most one lease if no node can be reached.
func (r *Registration) Done() <-chan struct{} { return r.done }

// Err returns why the registration has ended, or nil. It is [ErrReplaced], [ErrClosed], or a node's
// refusal of the path or value.
func (r *Registration) Err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// Close ends the registration and deletes the file. An error means that the file may remain for one
// lease.
func (r *Registration) Close(ctx context.Context) error {
	r.stop()
	<-r.done
	return r.session.Close(ctx)
}

// run keeps the file, with a new session whenever one is lost.
func (r *Registration) run() {
	defer close(r.done)
	var checks sync.WaitGroup
	defer checks.Wait()
	defer r.stop()

	if r.check != nil {
		checks.Go(r.runChecks)
	}
	refused := false
	for round := 0; ; round++ {
		begun := time.Now()
		err := r.keepFile()
		if time.Since(begun) > stableAfter {
			round, refused = 0, false
		}
		if errors.Is(err, ErrPermission) && !refused { // the rules of the user can allow it again
			refused = true
			r.client.conns.cfg.Log.Warn("a service cannot be registered", "path", r.paths[listed], "err", err)
		}
		if isFinal(err) || !sleep(r.life, backoff(round, time.Second)) {
			r.session.closeAndLog(r.life)
			r.setError(err)
			return
		}
	}
}

// isFinal reports whether a new attempt would not help.
func isFinal(err error) bool {
	return isAny(err, ErrReplaced, ErrClosed, ErrBadPath, ErrIsDir, ErrNotDir, ErrValueTooLarge)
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
		s, err := r.client.newSession(r.life, true)
		if err != nil {
			return err
		}
		r.mu.Lock()
		r.session = s
		r.mu.Unlock()
	}

	ctx, cancel := r.session.joinContext(r.life)
	defer cancel()
	var mirrors [places]*Mirror
	for at, path := range r.watchedPaths() {
		m, err := r.client.newMirror(ctx, path, isTooLate)
		if err != nil {
			return err
		}
		defer m.Close()
		mirrors[at] = m
	}

	for {
		var views [places]*View
		var changed [places]<-chan struct{} // that of a file without a mirror is nil, and never ready
		for at := range r.watchedPaths() {
			var err error
			if views[at], changed[at], err = mirrors[at].latestState(); err != nil {
				return err
			}
		}

		if err := r.repairFiles(ctx, &views, r.wantedFile()); err != nil {
			return err
		}

		select {
		case <-changed[listed]:
		case <-changed[unlisted]:
		case <-r.wished:
		case <-ctx.Done():
		}
	}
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
func (c *Client) Services(ctx context.Context, service string) iter.Seq2[[]Service, error] {
	return func(yield func([]Service, error) bool) {
		for v, err := range c.views(ctx, service+"/*", isTooLate) {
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
