package client

import (
	"cmp"
	"context"
	"errors"

	"github.com/ha/doozer/client/internal/reconnect"
)

// SessionState is what a client knows about its session.
type SessionState string

// The states of a session. A persistent session can change between the first two many times. Any
// other session ends instead of being in doubt.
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

// awaitAlive waits while the session is in doubt. It returns an error if it or ctx has ended.
func (s *Session) awaitAlive(ctx context.Context) error {
	_, err := s.AwaitChange(ctx, SessionInDoubt)
	return cmp.Or(s.Err(), err)
}

// latestState returns the state, and a channel that is closed when a doubt begins or ends.
func (s *Session) latestState() (SessionState, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	state := s.updateStateLocked()
	return state, s.doubtChanged
}

// checkAge updates the state, after time has passed or a renewal was answered.
func (s *Session) checkAge() { s.latestState() }

// updateStateLocked derives the state from the age of the last renewal. It ends all locks of a
// session that is too old.
func (s *Session) updateStateLocked() SessionState {
	overdue := s.renewedAt.age() >= reconnect.LostAfter(s.lease)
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

// grantLock returns the lock for the first entry of a queue, or nil unless the session is alive.
// The check and the grant are one step, so no doubt begins between them.
func (s *Session) grantLock(p *queueEntry) *Lock {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.updateStateLocked() != SessionAlive {
		return nil
	}
	l := &Lock{entry: p}
	l.ctx, l.stop = context.WithCancelCause(s.ctx)
	s.held[l] = struct{}{}
	s.guardAgeLocked() // while the session was in doubt, the timer was not set to end locks in time
	notify(s.replan)
	return l
}

// forgetLock notes that a lock has ended.
func (s *Session) forgetLock(l *Lock) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.held, l)
}

// survivesDoubt reports whether a doubt would end neither the session nor a lock.
func (s *Session) survivesDoubt() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.persistent && len(s.held) == 0
}

// endIfShutOut ends a session in doubt if an error means that the client cannot find out about it:
// the cluster refuses the client, or a pinned client has lost its only connection.
func (s *Session) endIfShutOut(err error) {
	isShutOut := errors.Is(err, ErrPermission) || s.client.conns.cfg.Pinned && errors.Is(err, ErrLost)
	if isShutOut && s.State() == SessionInDoubt {
		s.stop(ErrSessionLost)
	}
}
