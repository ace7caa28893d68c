package web

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/api/tally"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/meta/lockqueue"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/ownhosts"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/store"
)

// These limits apply to each request. A stream or a large answer lifts readTimeout and writeTimeout, and
// sets its own deadline for each write.
const (
	readTimeout    = 10 * time.Second
	writeTimeout   = 30 * time.Second
	idleTimeout    = time.Minute
	maxHeaderBytes = 16 << 10
)

// Config configures a Server.
type Config struct {
	Store *store.Store // the node's store; required
	Node  api.Node     // required
	Name  string       // the cluster's name, for the page's bar
	ID    string       // the node's id, for the page's bar and the header Doozer-Node
	Log   *slog.Logger // nil: nothing is logged
	Past  *past.Reader // answers reads with the URL parameter "at"; nil: from the history of the store alone

	// Warn logs a line that any client can cause, so it should drop some when there are many. nil:
	// Log.Warn.
	Warn func(msg string, args ...any)

	Counts *tally.Counters // the node's counters; nil: new ones

	// Profile enables the program's profiles under /debug/pprof, for this machine only.
	Profile bool

	// Hosts are the names, without a port, at which browsers may open the page, in addition to IP
	// addresses, localhost, this machine's host name and the names in the certificate of Keys.
	Hosts []string

	// Secrets decides which clients may read, and so see the page, and which may write; nil: all.
	Secrets *access.Secrets

	// Keys makes Serve use TLS; nil: plain HTTP. With TLS, a client that uses plain HTTP gets an
	// error that says so.
	Keys *secure.Keys

	// ClientKeys requires a client certificate for everything but /livez, and /readyz without ?verbose.
	// It has no effect without Keys.
	ClientKeys bool

	// Metrics are shown under /metrics in addition to those of the node.
	Metrics []prometheus.Collector
}

// Server serves the page. Its methods may be called from any goroutine.
type Server struct {
	cfg      Config
	hosts    ownhosts.Set
	stats    sampler
	began    time.Time
	epoch    string // distinguishes the event ids of this server from those of others
	limits   *api.Limits
	conns    *connSet
	audit    *audit.Log
	users    *rights.Users
	durable  *durable.Tracker // nil: writes cannot be durable
	mux      http.ServeMux
	patterns []string // the routes of mux, which a test compares with the documentation
	http     *http.Server
	forced   atomic.Pointer[forcedValue]

	openPlans openPlans
	bodyTurns bodyTurns

	lockWaiters lockqueue.Waiters
	snapshots   sync.Map // from *rights.User, which is replaced with its rules, to *sessionSnapshot

	firstLinks  health.FirstLinks
	firstMemory health.FirstMemory

	// All streams share these fields.
	buffers   bufferPool
	encoded   encodedChanges
	diskWaits diskWaits
	shared    sharedStreams

	serving    context.Context // ends with Shutdown, and ends every stream
	endStreams func()          // cancels the context serving
}

// New returns a Server. It fails if cfg has no store or no node.
func New(cfg Config) (*Server, error) {
	if cfg.Store == nil || cfg.Node == nil {
		return nil, errors.New("web: Store and Node are required")
	}
	cfg.Secrets = cmp.Or(cfg.Secrets, access.Open())
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	cfg.Past = cmp.Or(cfg.Past, past.New(cfg.Store, nil))
	cfg.Counts = cmp.Or(cfg.Counts, new(tally.Counters))
	if cfg.Warn == nil {
		cfg.Warn = cfg.Log.Warn
	}

	s := &Server{
		cfg:     cfg,
		hosts:   ownhosts.New(cfg.Hosts...),
		epoch:   rand.Text()[:8],
		began:   time.Now(),
		limits:  cfg.Node.Limits(),
		durable: cfg.Node.Durable(),
		audit:   cfg.Node.Audit(),
		users:   cfg.Node.Users(),
	}
	s.conns = newConnSet(s.limits)
	s.conns.load, s.conns.audit = &cfg.Counts.HTTP, s.audit
	s.serving, s.endStreams = context.WithCancel(context.Background())

	s.addRoutes()
	s.http = s.conns.newServer(s.completeAnswers(s.handlerOf((*request).route)), cfg.Log)
	return s, nil
}

// ServeHTTP answers one request, for use inside another server. Streams lift that server's read and
// write timeouts.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.http.Handler.ServeHTTP(w, r)
}

// Serve accepts connections on l until Shutdown, and then returns http.ErrServerClosed. Any other
// error is the reason why it stopped. It closes l.
func (s *Server) Serve(l net.Listener) error {
	var sampling sync.WaitGroup
	defer sampling.Wait()
	ctx, end := context.WithCancel(s.serving)
	defer end()

	sampling.Go(func() { s.stats.run(ctx, s.cfg.Counts) })
	sampling.Go(func() { s.limitMemory(ctx) })

	l = s.conns.withTLS(l, &s.cfg, s.http)
	l = onceListener{l, sync.OnceValue(l.Close)} // http.Server closes it too
	stop := context.AfterFunc(s.serving, func() { l.Close() })
	defer stop()
	err := s.http.Serve(l)
	if s.serving.Err() != nil {
		return http.ErrServerClosed
	}
	return err
}

// limitMemory periodically disconnects slow readers that hold too much memory, and expires the cache of
// encoded changes, until ctx ends.
func (s *Server) limitMemory(ctx context.Context) {
	age := time.Tick(sendTimeout)
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait.UntilTick(time.Now(), memoryCheck)):
			s.reportReaders()
		case <-age:
			s.encoded.age()
		}
	}
}

// onceListener is a listener that is closed only once.
type onceListener struct {
	net.Listener
	close func() error
}

// Close implements net.Listener.
func (l onceListener) Close() error { return l.close() }

// Shutdown stops accepting connections, ends all streams, and waits for requests in progress. If
// ctx ends first, it closes their connections and returns the error of ctx.
func (s *Server) Shutdown(ctx context.Context) error {
	s.endStreams()
	return s.conns.shutdown(ctx, s.http)
}
