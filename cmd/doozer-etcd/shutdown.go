package main

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
)

const (
	endWithin = 2 * time.Second // how long requests may continue after a signal

	// dismissAfter is how long a Lock or a Campaign may wait after a signal. In the rest of endWithin, the
	// call deletes its key, and tells its client to try another gateway.
	dismissAfter = endWithin * 3 / 4

	// lastRequestWithin is how long idle HTTP connections stay open after a signal. HTTP/1 cannot announce
	// the end of an idle connection, so a request could cross it, and the client would not know whether
	// to repeat that request. In this time, a busy client gets an answer that closes its connection.
	lastRequestWithin = 250 * time.Millisecond
)

// shutdown stops the server gracefully. within is the grace period. Calls that still run after it are
// aborted, since watches would never finish.
func (s *server) shutdown(within time.Duration) {
	timer := time.AfterFunc(within, s.stop)
	defer timer.Stop()
	defer time.AfterFunc(dismissAfter, s.dismissWaiters).Stop()
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()

	// Both protocols turn their clients away at the same time. A watch keeps its protocol busy until the
	// end, and the other protocol's clients would meanwhile begin calls that stop then aborts.
	s.isStopping.Store(true)
	s.serving.grpc.Shutdown()
	s.conns.stopAccepting()
	wait.Sleep(ctx, lastRequestWithin)
	var draining sync.WaitGroup
	draining.Go(s.grpc.GracefulStop)
	_ = s.http.Shutdown(ctx) // after the timeout, stop closes the remaining connections
	draining.Wait()

	s.webGRPC.GracefulStop() // waits for the calls of WebSockets, which the HTTP server does not track
	s.audit.Flush()
}

// closeAtShutdown wraps the HTTP handler. During a shutdown, each answer ends its connection.
func (s *server) closeAtShutdown(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 1 && s.isStopping.Load() {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// stop ends all connections.
func (s *server) stop() {
	s.http.Close()
	s.end()
	s.conn.Close()
	s.own.close() // close this first: grpc.Stop waits for the calls that use s.own
	s.grpc.Stop()
	s.webGRPC.Stop()
	s.audit.Flush()
}
