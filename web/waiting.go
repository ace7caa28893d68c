package web

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/proto"
)

// Waiting answers at the page's address while the node has no tree yet. Such a node is alive, but
// not ready. For may be called from any goroutine.
type Waiting struct {
	whom  atomic.Value // a string: what the node waits for
	http  *http.Server
	conns *connSet
	log   *slog.Logger
}

// NewWaiting returns a Waiting. If tell is true, its answers say what the node waits for.
func NewWaiting(tell bool, log *slog.Logger) *Waiting {
	w := &Waiting{log: log, conns: newConnSet(ownLimits(0))}
	w.whom.Store("its cluster")
	mux := http.NewServeMux()
	mux.HandleFunc("/livez", func(out http.ResponseWriter, _ *http.Request) { io.WriteString(out, "ok\n") })
	mux.HandleFunc("/", func(out http.ResponseWriter, r *http.Request) {
		text := "not ready"
		if tell {
			text = fmt.Sprintf("This node waits for %s", w.whom.Load())
		}
		out.Header().Set("Refresh", "1") // so that a browser shows the page as soon as it exists
		refuseRequest(out, r, newError(http.StatusServiceUnavailable, proto.Response_READONLY, text))
	})

	w.http = w.conns.newServer(mux, log)
	w.http.WriteTimeout, w.http.IdleTimeout = readTimeout, time.Second
	return w
}

// For sets what the node waits for.
func (w *Waiting) For(whom string) { w.whom.Store(whom) }

// Serve answers requests on l until l is closed. It logs no error if ctx has ended. Shutdown has to
// follow.
func (w *Waiting) Serve(ctx context.Context, l net.Listener) {
	if err := w.http.Serve(l); ctx.Err() == nil && !errors.Is(err, net.ErrClosed) {
		w.log.Error("the web page ended", "err", err)
	}
}

// Shutdown answers the requests in progress. If ctx ends first, it closes their connections and
// returns the error of ctx.
func (w *Waiting) Shutdown(ctx context.Context) error { return w.conns.shutdown(ctx, w.http) }
