package web

import (
	"context"
	"log/slog"
	"math"
	"net"
	"net/http"
	"sync"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/sys/bounded"
)

// connLimit limits the connections to the page. If a new connection exceeds the limit, the one that
// has waited longest for a request is closed; its browser opens another when it needs one. So a
// client that only connects cannot lock out others. If all others are busy, the new one is closed.
type connLimit struct {
	most    int
	changed chan struct{} // cap 1: a connection has another state

	mu      sync.Mutex
	busy    map[net.Conn]bool     // a request is being answered
	waiting bounded.Set[net.Conn] // connections without a request
	closed  int64                 // how many were closed to make room
}

func newConnLimit() *connLimit {
	return &connLimit{
		most:    api.PageFiles(api.OpenFiles()),
		changed: make(chan struct{}, 1),
		busy:    make(map[net.Conn]bool),
	}
}

// newServer returns a server with this limit on its connections, and the limits on one request.
func (l *connLimit) newServer(h http.Handler, log *slog.Logger) *http.Server {
	return &http.Server{
		Handler:        h,
		ReadTimeout:    readTimeout,
		WriteTimeout:   writeTimeout,
		IdleTimeout:    idleTimeout,
		MaxHeaderBytes: maxHeaderBytes,
		ConnState:      l.setState,
		ErrorLog:       slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
}

// setState is called as http.Server.ConnState.
func (l *connLimit) setState(c net.Conn, state http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.busy, c)
	l.waiting.Remove(c)
	switch state {
	case http.StateNew, http.StateIdle:
		l.waiting.Put(c, 1, math.MaxInt)
	case http.StateActive:
		l.busy[c] = true
	}

	if state == http.StateNew {
		for _, oldest := range l.waiting.Trim(l.most - len(l.busy)) {
			oldest.Close() // its http.Server notices
			l.closed++
		}
	}

	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// shutdown ends each connection of server after its present request. If ctx ends first, it closes
// the rest. (Shutdown of http.Server does not answer a request that has not arrived completely.)
func (l *connLimit) shutdown(ctx context.Context, server *http.Server) error {
	defer server.Close()
	server.SetKeepAlivesEnabled(false)
	for n, _ := l.connCount(); n > 0; n, _ = l.connCount() {
		select {
		case <-l.changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// connCount returns the number of connections, and how many were closed to make room.
func (l *connLimit) connCount() (n int, closed int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.busy) + l.waiting.Size(), l.closed
}
