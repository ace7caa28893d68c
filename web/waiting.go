package web

import (
	"cmp"
	"context"
	"crypto/sha256"
	_ "embed" // for waitingScript
	"encoding/base64"
	"errors"
	"fmt"
	"html"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/ownhosts"
	"github.com/ha/doozer/proto"
)

// Waiting answers at the page's address while the node has no tree yet. Such a node is alive, but
// not ready. Show may be called from any goroutine.
type Waiting struct {
	addr string
	why  atomic.Pointer[proto.Wait]
	// guard is a Server that never serves. It holds the Config, including the TLS keys, and lets Waiting
	// reuse the access checks for hosts, client certificates and secrets.
	guard   *Server
	metrics http.Handler
	http    *http.Server
	conns   *connSet
	log     *slog.Logger
}

// NewWaiting returns a Waiting for the node at addr. It serves the reason and /metrics to the
// senders that a Server with cfg would let read, except for users, since those are in the tree. Of
// cfg it uses Log, Hosts, Secrets, Keys, ClientKeys and Metrics.
func NewWaiting(addr string, cfg Config) *Waiting {
	cfg.Secrets = cmp.Or(cfg.Secrets, access.Open())
	w := &Waiting{
		addr:  addr,
		guard: &Server{cfg: cfg, users: new(rights.Users), hosts: ownhosts.New(cfg.Hosts...)},
		log:   cmp.Or(cfg.Log, slog.New(slog.DiscardHandler)),
		conns: newConnSet(limitsWithoutNode()),
	}
	w.Show(health.ForOthers(health.ForCluster))
	w.metrics = newMetricsHandler(waitingCollector{w}, cfg.Metrics)

	w.http = w.conns.newServer(http.HandlerFunc(w.answer), w.log)
	w.http.WriteTimeout, w.http.IdleTimeout = readTimeout, time.Second
	return w
}

// answer answers any request while the node has no tree. Except for /livez and /metrics,
// the status is 503. That includes an unknown secret: it may belong to a user in the missing tree, whose
// program has to try again.
func (w *Waiting) answer(out http.ResponseWriter, r *http.Request) {
	refuse := func(text string) {
		if opensPage(r) {
			writeWaitingPage(out, text)
			return
		}
		refuseRequest(out, r, newError(http.StatusServiceUnavailable, proto.Response_READONLY, text))
		discardBody(out, r, time.Now())
	}
	out.Header().Set("Cache-Control", "no-store")

	why := w.why.Load()
	switch path := r.URL.Path; {
	case path == "/livez":
		io.WriteString(out, "ok\n")
	case w.needsPrompt(r):
		out.Header().Set("WWW-Authenticate", basicChallenge)
		http.Error(out, "not ready", http.StatusUnauthorized)
	case !w.reachesLogin(r):
		refuse("not ready")
	case !w.mayRead(r): // The client port tells each client as much.
		switch verdict := verdictWithoutReason(); path {
		case "/":
			refuse(verdictPage(verdict, nil))
		case "/v1/health":
			writeHealth(out, verdict, nil)
		default:
			refuse(proto.DetailNoTree)
		}
	case path == "/metrics":
		w.metrics.ServeHTTP(out, r)
	case path == "/v1/health":
		writeHealth(out, w.assess(), nil)
	case path == "/" && health.NeedsOperator(why.Cause):
		refuse(verdictPage(w.assess(), why.Commands))
	case path == "/" || path == "/readyz" && r.URL.Query().Has("verbose"):
		refuse(w.assess().String())
	default:
		refuse("This node waits for " + why.For)
	}
}

// verdictWithoutReason returns what "doozer status" tells a user whose secret the node cannot check yet.
func verdictWithoutReason() health.Verdict {
	own := health.WaitOfRefusal("this node", proto.ReasonNoTree, proto.DetailNoTree)
	return health.Assess(health.Facts{Waiting: []health.Wait{own}})
}

// reachesLogin reports whether a Server would accept the host name and the client certificate of a request.
func (w *Waiting) reachesLogin(r *http.Request) bool {
	rq, cfg := &request{Server: w.guard, r: r}, &w.guard.cfg
	return rq.isForOwnHost() && (cfg.Keys == nil || !cfg.ClientKeys || cfg.Keys.Client(r.TLS) == nil)
}

// mayRead reports whether a Server would let the sender of a request read.
func (w *Waiting) mayRead(r *http.Request) bool {
	return w.reachesLogin(r) && access.LevelOf((&request{Server: w.guard, r: r}).identify().User()) >= access.Read
}

// needsPrompt reports whether a browser opens the page without a secret that it needs. A browser
// asks its user for one only after status 401.
func (w *Waiting) needsPrompt(r *http.Request) bool {
	return w.guard.cfg.Secrets.Everybody() < access.Read && opensPage(r) &&
		r.Header.Get("Authorization") == "" && (&request{Server: w.guard, r: r}).isForOwnHost()
}

// opensPage reports whether a browser navigates to the page.
func opensPage(r *http.Request) bool {
	return r.URL.Path == "/" && strings.Contains(r.Header.Get("Accept"), "text/html")
}

// waitingScript is part of the document, because the node can stop waiting between two requests.
//
//go:embed static/waiting.js
var waitingScript string

const waitingPage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Doozer is not ready</title>
<pre role="status">%s</pre>
<script type="module">%s</script>
</html>
`

// writeWaitingPage answers with a page that shows a text, and turns into the web UI as soon as that exists. The
// header Refresh would not do: it does not reload an address with a fragment.
func writeWaitingPage(out http.ResponseWriter, text string) {
	for _, header := range pageHeaders() {
		out.Header().Set(header.name, header.value)
	}
	hash := sha256.Sum256([]byte(waitingScript))
	allowed := "script-src 'sha256-" + base64.StdEncoding.EncodeToString(hash[:]) + "'"
	out.Header().Set("Content-Security-Policy", strings.Replace(policy, "script-src 'self'", allowed, 1))
	out.Header().Set("Content-Type", mediaTypes[".html"])
	out.WriteHeader(http.StatusServiceUnavailable)
	fmt.Fprintf(out, waitingPage, html.EscapeString(text), waitingScript)
}

func (w *Waiting) assess() health.Verdict {
	return health.Assess(health.Facts{
		Waiting:      []health.Wait{health.NewWait(w.addr, *w.why.Load())},
		Certificates: w.guard.cfg.Keys.Certificates(w.addr),
		Now:          time.Now(),
	})
}

// waitingCollector has the metrics of a node without a tree.
type waitingCollector struct{ *Waiting }

// Describe sends nothing: each metric brings its description.
func (waitingCollector) Describe(chan<- *prometheus.Desc) {}

// Collect sends the verdict.
func (c waitingCollector) Collect(to chan<- prometheus.Metric) { healthMetrics(to, c.assess()) }

// Show sets why the node waits.
func (w *Waiting) Show(why proto.Wait) { w.why.Store(&why) }

// Serve answers requests on l until l is closed, with TLS if the Config has Keys. It logs no error if ctx
// has ended. Shutdown has to follow.
func (w *Waiting) Serve(ctx context.Context, l net.Listener) {
	if err := w.http.Serve(w.conns.withTLS(l, &w.guard.cfg, w.http)); ctx.Err() == nil && !errors.Is(err, net.ErrClosed) {
		w.log.Error("the HTTP server stopped", "err", err)
	}
}

// Shutdown answers the requests in progress. If ctx ends first, it closes their connections and
// returns the error of ctx.
func (w *Waiting) Shutdown(ctx context.Context) error { return w.conns.shutdown(ctx, w.http) }
