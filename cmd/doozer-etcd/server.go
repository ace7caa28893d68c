package main

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	stdlog "log"
	"log/slog"
	"math"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	_ "google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/test/bufconn"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/logqueue"
	"github.com/ha/doozer/cmd/internal/notify"
	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/supported"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/redact"
)

const (
	minPing    = 5 * time.Second // the minimum interval between a client's pings, as in etcd
	idleWithin = 2 * time.Minute // how long an HTTP connection may wait for the next request
	callBuffer = 64 << 10        // the bytes buffered between the JSON API and the gRPC server

	// connWindow is the fixed HTTP/2 flow-control window of a connection, and the largest that gRPC would
	// choose itself. With a dynamic window, gRPC would send a ping after most requests. The size costs no
	// memory; only the windows of streams do.
	connWindow = 16 << 20

	// callWorkers is the number of goroutines that gRPC reuses for calls. A new goroutine for each call
	// would have to grow its stack first.
	callWorkers = 64
)

// newBufferPool returns a pool for encoded messages with a size for each power of two. gRPC's default
// pool takes and clears 1 MiB for each message above 32 KiB.
func newBufferPool() mem.BufferPool {
	var sizes []int
	for size := 256; size <= keyspace.MaxRequest; size *= 2 {
		sizes = append(sizes, size)
	}
	return mem.NewTieredBufferPool(sizes...)
}

// serve serves etcd's clients until ctx ends.
func serve(ctx context.Context, opt *options, stderr io.Writer) error {
	log := logqueue.NewLog(stderr, "text", slog.LevelInfo)
	if err := secrets.FromFiles(); err != nil {
		return err
	}
	if err := opt.chooseCluster(); err != nil {
		return err
	}
	if err := opt.chooseLogins(); err != nil {
		return err
	}
	if opt.usersOnly && !opt.isUsersOnlySet {
		log.Info("clients have to log in, because doozer-etcd has a secret; -users-only=false lends it to everyone")
	}
	return serveAndTell(ctx, opt, log, func(*server) { go reportReady(ctx, log) })
}

// reportReady tells the service manager that the server serves, and retries until ctx ends.
func reportReady(ctx context.Context, log *slog.Logger) {
	var manager notify.Socket
	err := manager.Tell(notify.Ready)
	if err != nil {
		log.Warn("cannot notify the service manager", "err", err)
	}
	for err != nil && wait.Sleep(ctx, time.Second) {
		err = manager.Tell(notify.Ready)
	}
}

// serveAndTell serves etcd's clients until ctx ends, and calls ready when it begins to serve. Unlike
// serve, it expects the secrets to be loaded already.
func serveAndTell(ctx context.Context, opt *options, log *slog.Logger, ready func(*server)) error {
	l, err := net.Listen("tcp", opt.listen)
	if err != nil {
		return err
	}

	s, err := newServer(ctx, clientListener{l, newProcessors()}, opt, log)
	if err != nil && ctx.Err() != nil {
		return nil // a signal has ended the wait for the cluster
	}
	if err != nil {
		return err
	}

	log.Info("doozer-etcd serves", "addr", l.Addr(), "cluster", s.keys.Client.Addr(), "dir", opt.dir)
	ready(s)

	defer context.AfterFunc(ctx, func() { s.shutdown(endWithin) })()
	s.serve()
	return nil
}

// server serves etcd's clients at one address, by gRPC and by HTTP. It answers health checks from the
// start, and API calls once it has connected to the cluster.
type server struct {
	opt     *options
	log     *slog.Logger
	names   *lookup.Resolver // the DNS resolver for all connections to the cluster
	port    *port
	audit   *audit.Log
	holders *leaseHolders // tracks the clients' leases for the load report; nil in a standalone gateway
	bodies  bodyBudget
	writes  openWrites
	codec   encodedCodec
	serving serving
	conns   *protocolListener
	http    *http.Server
	calls   *bufconn.Listener // the gRPC server's in-memory listener for JSON API calls
	conn    *grpc.ClientConn  // the JSON API's connection to the in-memory listener
	metrics *metrics
	logins  *logins
	memory  *keyspace.FeedMemory  // the memory budget for the watches of all users
	end     context.CancelFunc    // stops background tasks, and closes idle user connections
	running sync.WaitGroup        // counts the Serve goroutines of the HTTP and gRPC servers
	reason  atomic.Pointer[error] // why the cluster has not answered yet, or nil

	isStopping     atomic.Bool        // shutdown has begun
	dismissed      context.Context    // the calls Lock and Campaign wait until this context ends
	dismissWaiters context.CancelFunc // ends dismissed

	// The following fields are set once the gateway has connected to the cluster.
	keys     *keyspace.Store // acts with the gateway's own permissions
	own      *services       // the services for clients that have not logged in
	grpc     *grpc.Server    // serves the connections that speak only gRPC
	webGRPC  *grpc.Server    // serves the calls that arrive through the HTTP server
	shared   *keyspace.Shared
	times    keyspace.Timeline
	majority *majority
	oldNodes oldNodes
	// siblings finds the URLs of other nodes' gateways. It is set only if a node has started this program
	// without -advertise.
	siblings *siblings
}

// newServer returns a server with all services for the clients that connect to l, which it owns. It
// waits for the cluster. Meanwhile it refuses connections by gRPC, so that clients use another
// server.
func newServer(ctx context.Context, l net.Listener, opt *options, log *slog.Logger) (*server, error) {
	cfg, err := opt.server.config(log)
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	if opt.parent != nil {
		cfg = opt.parent.serverTLS(log)
	}
	noteCertificate := func(c *tls.Conn) (err error) {
		portConnOf(c).certified, err = opt.parent.checkClient(c.ConnectionState(), log)
		return err
	}

	port, trail := newPort(l, opt.limits), &audit.Log{Warn: log.Warn}
	s := &server{
		names:  lookup.Of(ctx),
		port:   port,
		audit:  trail,
		bodies: bodyBudget{limit: fitMemory(bodyMemory)},
		codec:  newEncodedCodec(),
		opt:    opt,
		log:    log,
		conns:  splitProtocols(port, cfg, noteCertificate, trail),
		calls:  bufconn.Listen(callBuffer),
		memory: keyspace.NewFeedMemory(fitMemory(keyspace.MaxFeedBytes)),
	}

	s.reason.Store(&errStarting)
	s.serving.grpc, s.serving.watchdog.Memory = health.NewServer(), s.memory
	s.dismissed, s.dismissWaiters = context.WithCancel(context.Background())
	// The end of ctx aborts only the start. A running server still answers calls during its shutdown, and
	// needs its background tasks and the users' connections for them.
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	s.end = end
	defer context.AfterFunc(ctx, end)()
	go port.limitReaders(life, log)
	if opt.parent != nil { // track the load per client only if a parent node can show it
		s.holders = &leaseHolders{byID: make(map[int64]heldLease)}
		go port.load.Run(life)
	}
	if err = s.prepare(life); err == nil {
		err = s.serveMetrics(ctx)
	}
	if err == nil {
		err = s.open(life)
	}
	if err != nil {
		s.end()
		s.conns.Close()
		s.running.Wait()
		return nil, err
	}
	return s, nil
}

// prepare sets up logins and metrics, and starts the HTTP server. It does not need the cluster.
func (s *server) prepare(ctx context.Context) error {
	keys, err := newTokenKeys(s.opt.secrets())
	if err != nil {
		return err
	}

	s.logins = newLogins(ctx, keys, s.connectUser)
	s.conn, err = grpc.NewClient(
		"passthrough:local",
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(
			func(ctx context.Context, _ string) (net.Conn, error) { return s.calls.DialContext(ctx) },
		),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
	)
	if err != nil {
		return err
	}

	api, err := s.newHandler(ctx)
	if err != nil {
		return err
	}

	s.metrics = s.newMetrics()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /version", showVersion)
	s.addHealth(mux)
	if !s.opt.usersOnly {
		mux.Handle("GET /metrics", s.metrics)
	}

	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if _, err := s.client(); err != nil {
			text := "doozer-etcd waits for its cluster: " + cli.OneLine(err)
			writeJSON(w, http.StatusServiceUnavailable, jsonError{text, int32(codes.Unavailable), text})
			return
		}
		api.ServeHTTP(w, r)
	})
	s.http = &http.Server{
		Handler:           s.closeAtShutdown(mux),
		ConnContext:       withPortConn,
		ReadHeaderTimeout: startWithin,
		IdleTimeout:       idleWithin,
		ErrorLog:          stdlog.New(io.Discard, "", 0),
		Protocols:         new(http.Protocols),
		HTTP2:             &http.HTTP2Config{MaxConcurrentStreams: math.MaxInt32},
	}
	s.http.Protocols.SetHTTP1(true)
	s.http.Protocols.SetUnencryptedHTTP2(true)              // s.conns has already terminated TLS
	s.running.Go(func() { _ = s.http.Serve(&s.conns.web) }) // Serve returns when the server is closed
	return nil
}

// open waits for the cluster, and prepares the services.
func (s *server) open(ctx context.Context) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	s.majority = newMajority(ctx, s.keys.Client, &s.times, s.serving.noteProbe)
	if s.opt.parent != nil && s.opt.advertise == "" {
		s.siblings = newSiblings(s.keys.Client, s.opt.clientConfig(nil), s.names)
	}
	go s.keys.KeepDeletions(ctx)
	s.shared = keyspace.NewShared(s.keys, keyspace.Config{
		Memory: s.memory, Times: &s.times, MaxOps: s.opt.maxOps, ProgressEvery: s.opt.progressEvery,
	})
	s.own = s.newServices(keyspace.User{Client: s.keys.Client})
	s.grpc, s.webGRPC = s.newGRPCServer(), s.newGRPCServer()
	s.reason.Store(nil)
	s.conns.usesGRPC.Store(true)
	return nil
}

// newGRPCServer returns a gRPC server with all services.
func (s *server) newGRPCServer() *grpc.Server {
	g := grpc.NewServer(
		grpc.ForceServerCodecV2(s.codec),
		grpc.MaxRecvMsgSize(keyspace.MaxRequest),
		grpc.StaticConnWindowSize(connWindow),
		grpc.StaticStreamWindowSize(keyspace.MaxRequest),
		grpc.NumStreamWorkers(callWorkers),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minPing}),
		grpc.UnknownServiceHandler(s.answerUnknown))

	for _, d := range s.own.descriptions {
		s.register(g, d)
	}
	return g
}

// serve serves all connections until shutdown or stop.
func (s *server) serve() {
	defer s.keys.Client.Close()
	defer s.stop()
	// Serve returns after stop or shutdown.
	s.running.Go(func() { _ = s.grpc.Serve(countedListener{&s.conns.grpc, s.metrics.conns}) })
	s.running.Go(func() { _ = s.webGRPC.Serve(countedListener{s.calls, s.metrics.conns}) })
	s.running.Wait()
}

const (
	noticeAfter = 3 * time.Second // how long to wait for the cluster before logging a warning
	noticeEvery = time.Minute     // the longest interval between warnings while the cluster is unreachable
)

var errStarting = errors.New("doozer-etcd has just started, and is still connecting to its cluster")

// client returns the connection to the cluster, or an error that says why there is none yet: the
// program can start before its cluster.
func (s *server) client() (*client.Client, error) {
	if reason := s.reason.Load(); reason != nil {
		return nil, *reason
	}
	return s.keys.Client, nil
}

// rev returns the revision of the cluster. Without the option client.Local, a quorum has to answer. It
// fails at a node whose release is not supported, so that the health checks fail there.
func (s *server) rev(ctx context.Context, opts ...client.ReadOption) (int64, error) {
	c, err := s.client()
	if err != nil {
		return 0, err
	}
	if err := s.oldNodes.check(ctx, c); err != nil {
		return 0, err
	}
	return c.Rev(ctx, opts...)
}

// notice logs why the gateway is still waiting for its cluster, and stores the reason for health checks
// and HTTP errors.
func (s *server) notice(text string, reason error) {
	s.reason.Store(&reason)
	s.log.Warn(text, "addr", redact.Address(s.opt.cluster), "reason", cli.OneLine(reason))
}

// connect connects to the cluster, and prepares it for keys. It waits until a node with a quorum
// answers, and meanwhile logs repeatedly why it is waiting. It returns permanent errors at once.
func (s *server) connect(ctx context.Context) error {
	s.log.Info("doozer-etcd connects to its cluster", "addr", redact.Address(s.opt.cluster))
	c, err := s.dial(ctx)
	if err != nil {
		return err
	}

	s.keys = &keyspace.Store{Client: c, Dir: keyspace.Dir(s.opt.dir)}
	open := func() error {
		if err := s.keys.Open(ctx); err != nil {
			return err
		}
		return s.oldNodes.follow(ctx, c)
	}
	err = open()
	for ctx.Err() == nil && keyspace.IsTemporary(err) && !errors.Is(err, client.ErrPermission) {
		s.notice("the cluster has no quorum yet", err)
		wait.Sleep(ctx, noticeAfter)
		err = open()
	}
	if err != nil {
		c.Close()
	}
	return err
}

// dial waits until a node of a supported release answers, and logs at growing intervals why none does.
func (s *server) dial(ctx context.Context) (*client.Client, error) {
	for within := noticeAfter; ; within = min(3*within, noticeEvery) {
		limited, cancel := context.WithTimeout(ctx, within)
		c, err := s.dialSupported(limited)
		cancel()
		switch {
		case ctx.Err() != nil:
			return c, err
		case errors.As(err, new(*supported.TooOldError)):
			s.notice("the node is too old for this gateway", err)
			wait.Sleep(ctx, noticeAfter)
		case errors.Is(err, context.DeadlineExceeded), keyspace.IsTemporary(err) && !errors.Is(err, client.ErrPermission):
			s.notice("the cluster is not reachable yet", err)
			wait.Sleep(ctx, time.Second) // a full node refuses at once
		default:
			return c, err
		}
	}
}

// dialSupported connects to the cluster, and fails if the node's release is not supported.
func (s *server) dialSupported(ctx context.Context) (*client.Client, error) {
	c, err := s.opt.clientConfig(s.log).Dial(ctx, s.opt.cluster)
	if err != nil {
		return nil, err
	}
	if err := checkNode(ctx, c); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}
