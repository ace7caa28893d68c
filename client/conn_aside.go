package client

import (
	"context"
	"sync"
)

// asideConns lets all sessions of a client share the connection on which they are renewed when the
// current one does not answer. The cause may be overload. Then a connection for each session would
// slow the client and the nodes down until all sessions are lost.
type asideConns struct {
	mu     sync.Mutex
	latest *asideConn // nil: the next user dials
}

// asideConn is such a connection. It is closed when it has no users.
type asideConn struct {
	dialed chan struct{} // closed when conn or err is set
	conn   *conn
	err    error
	users  int // guarded by asideConns.mu
}

// use calls f with the shared connection, which it dials if there is none. After an error the next
// call dials again, because this connection can be broken, too.
func (a *asideConns) use(ctx context.Context, dial func() (*conn, error), f func(*conn) error) (err error) {
	shared, first := a.join()
	defer func() { a.leave(shared, err != nil && ctx.Err() != context.Canceled) }()
	if first {
		shared.conn, shared.err = dial()
		close(shared.dialed)
	}

	select {
	case <-shared.dialed:
	case <-ctx.Done():
		return ctx.Err()
	}
	if shared.err != nil {
		return shared.err
	}
	return f(shared.conn)
}

// join adds a user to the latest connection. The first one has to dial it.
func (a *asideConns) join() (shared *asideConn, first bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if first = a.latest == nil; first {
		a.latest = &asideConn{dialed: make(chan struct{})}
	}
	a.latest.users++
	return a.latest, first
}

// leave removes a user from a connection. One that has failed gets no further users.
func (a *asideConns) leave(shared *asideConn, failed bool) {
	a.mu.Lock()
	shared.users--
	unused := shared.users == 0
	if a.latest == shared && (failed || unused) {
		a.latest = nil
	}
	a.mu.Unlock()

	if unused && shared.conn != nil {
		shared.conn.close(ErrClosed)
	}
}
