package client

import (
	"cmp"
	"context"
	"errors"

	"github.com/ha/doozer/client/internal/reconnect"
)

// SessionState is what a client knows about its session.
type SessionState string

// The states of a session. A persistent session (see [Session]) can change between alive and in doubt
// many times. Any other session ends instead of being in doubt.
const (
	SessionAlive   SessionState = "alive"    // renewed so recently that no member can let it expire
	SessionInDoubt SessionState = "in doubt" // the cluster may have ended it; it holds no lock
	SessionEnded   SessionState = "ended"    // final: see [Session.Err]
)

// State returns the state of the session. It checks the clock, as Err does.
func (s *Session) State() SessionState {
	state, _ := s.latestState()
	return state
}

// AwaitChange waits until the state differs from the given one, and returns it. It can miss a state
// that lasts only a moment. For a session that has ended it returns at once. The error is that of
// ctx.
func (s *Session) AwaitChange(ctx context.Context, from SessionState) (SessionState, error) {
	for {
		state, changed := s.latestState()
		if state != from || state == SessionEnded {
			return state, nil
		}
		select {
		case <-changed:
		case <-s.ctx.Done():
		case <-ctx.Done():
			return state, ctx.Err()
		}
	}
}

// awaitAlive waits while the session is in doubt. It returns an error if the session or ctx has ended.
func (s *Session) awaitAlive(ctx context.Context) error {
	_, err := s.AwaitChange(ctx, SessionInDoubt)
	return cmp.Or(s.Err(), err)
}

// latestState returns the state, and a channel that is closed when the session changes between alive and
// in doubt.
func (s *Session) latestState() (SessionState, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	state := s.updateStateLocked()
	return state, s.doubtChanged
}

// checkAge updates the session's state from the age of its last successful renewal.
func (s *Session) checkAge() { s.latestState() }

// updateStateLocked derives the state from the age of the last successful renewal. If that renewal is
// too old, it ends all locks of the session.
func (s *Session) updateStateLocked() SessionState {
	overdue := s.renewedAt.Age() >= reconnect.LostAfter(s.lease)
	if overdue && !s.persistent {
		s.stop(ErrSessionLost)
	}
	if s.ctx.Err() != nil {
		return SessionEnded
	}

	if overdue != s.inDoubt {
		close(s.doubtChanged)
		s.inDoubt, s.doubtChanged = overdue, make(chan struct{})
	}
	if !overdue {
		return SessionAlive
	}
	for l := range s.held {
		l.stop(ErrSessionLost)
	}
	return SessionInDoubt
}

// grantLock returns the Lock for a queue entry whose wait is over, or nil unless the session is alive.
// It holds mu throughout, so the session cannot enter the state in doubt between the check and the
// grant.
func (s *Session) grantLock(p *queueEntry) *Lock {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.updateStateLocked() != SessionAlive {
		return nil
	}
	l := &Lock{entry: p}
	l.ctx, l.stop = context.WithCancelCause(s.ctx)
	s.held[l] = struct{}{}
	// Reset the timer that ends locks: it may have been set too far ahead while the session was in doubt.
	s.guardAgeLocked()
	notify(s.replan)
	return l
}

// forgetLock notes that a lock has ended.
func (s *Session) forgetLock(l *Lock) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.held, l)
}

// survivesDoubt reports whether the session would lose nothing by being in doubt: it is persistent, and
// holds no lock. Sessions are persistent with Config.Persistent, and always for registrations and
// Election.Run.
func (s *Session) survivesDoubt() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.persistent && len(s.held) == 0
}

// endIfShutOut ends a session in doubt if an error means that the client cannot find out about it:
// the cluster refuses the client, or a pinned client has lost its only connection.
func (s *Session) endIfShutOut(err error) {
	isShutOut := errors.Is(err, ErrPermission) || s.client.cfg.Pinned && errors.Is(err, ErrLost)
	if isShutOut && s.State() == SessionInDoubt {
		s.stop(ErrSessionLost)
	}
}

// notify puts a token into a channel of capacity 1, unless it has one.
func notify(ready chan<- struct{}) {
	select {
	case ready <- struct{}{}:
	default:
	}
}
