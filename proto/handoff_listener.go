package proto

import (
	"context"
	"errors"
	"net"
	"sync"
)

// HandoffListener lets two parts of a node use one listener in turn: first the code that searches for
// the cluster, and then the server. The address stays open in between.
type HandoffListener struct {
	net.Listener
	accepted chan accepted
	closing  chan struct{} // closed by Close
	once     sync.Once
	ended    chan struct{} // closed when the accept loop ended
}

// accepted is a result of the listener's Accept.
type accepted struct {
	conn net.Conn
	err  error
}

// NewHandoffListener begins to accept connections from l, and owns l.
func NewHandoffListener(l net.Listener) *HandoffListener {
	d := &HandoffListener{
		Listener: l,
		accepted: make(chan accepted),
		closing:  make(chan struct{}),
		ended:    make(chan struct{}),
	}
	go d.acceptLoop()
	return d
}

// acceptLoop accepts one connection at a time, and waits until it is taken.
func (l *HandoffListener) acceptLoop() {
	defer close(l.ended)
	for {
		conn, err := l.Listener.Accept()
		select {
		case l.accepted <- accepted{conn, err}:
		case <-l.closing:
			if conn != nil {
				conn.Close()
			}
			return
		}
		if errors.Is(err, net.ErrClosed) {
			return
		}
	}
}

// Accept implements net.Listener.
func (l *HandoffListener) Accept() (net.Conn, error) { return l.Next(context.Background()) }

// Next is like Accept, but also returns when ctx ends.
func (l *HandoffListener) Next(ctx context.Context) (net.Conn, error) {
	select {
	case a := <-l.accepted:
		return a.conn, a.err
	case <-l.closing:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Until returns a listener that ends with ctx. Closing it does not close the address.
func (l *HandoffListener) Until(ctx context.Context) net.Listener { return temporaryListener{l, ctx} }

type temporaryListener struct {
	*HandoffListener
	ctx context.Context
}

func (l temporaryListener) Accept() (net.Conn, error) { return l.Next(l.ctx) }

func (l temporaryListener) Close() error { return nil }

// Close implements net.Listener.
func (l *HandoffListener) Close() error {
	var err error
	l.once.Do(func() {
		close(l.closing)
		err = l.Listener.Close()
	})
	<-l.ended
	return err
}
