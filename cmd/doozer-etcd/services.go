package main

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"go.etcd.io/etcd/server/v3/proxy/grpcproxy/adapter"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/sys/wait"
)

// services are etcd's services for clients with the same rights. They share one connection to the
// cluster.
type services struct {
	descriptions []*grpc.ServiceDesc
	byName       map[string]any // the implementation of each service

	user    string // for the load and the audit log; "": none
	watches *watchServer
	etcd    *clientv3.Client // for locks and elections
}

// newServices returns the services that use a connection to the cluster. user is its name, or ""
// without one. The caller must close them.
func (s *server) newServices(c *client.Client, user string) *services {
	if s.opt.durable {
		c = c.Durable()
	}

	keys := &keyStore{client: c, dir: s.keys.dir, cluster: s.keys.cluster, imports: s.keys.imports}
	secret, _ := s.opt.secrets()
	keys.hasRules = user != "" || strings.Contains(secret, ":")
	kv := &kvServer{keyStore: keys, maxOps: cmp.Or(s.opt.maxOps, maxOps)}
	leases := &leaseServer{keyStore: keys, index: &s.index, times: &s.times}
	if user != "" {
		kv.guard = &leaseGuard{name: user, user: leases, all: &leaseServer{keyStore: s.keys, index: &s.index}}
		leases.guard = kv.guard
	}
	watches := &watchServer{
		keyStore:      keys,
		gateway:       s.keys,
		feed:          newFeed(keys, s.memory),
		progressEvery: cmp.Or(s.opt.progressEvery, defaultProgressEvery),
	}
	watches.feed.prepare = s.keys.markDeletions

	of := &services{byName: make(map[string]any), watches: watches, etcd: clientv3.NewCtxClient(context.Background())}
	of.etcd.KV = clientv3.NewKVFromKVClient(adapter.KvServerToKvClient(kv), of.etcd)
	of.etcd.Lease = clientv3.NewLeaseFromLeaseClient(adapter.LeaseServerToLeaseClient(leases), of.etcd, time.Second)
	of.etcd.Watcher = clientv3.NewWatchFromWatchClient(adapter.WatchServerToWatchClient(watches), of.etcd)

	pb.RegisterKVServer(of, kv)
	pb.RegisterWatchServer(of, watches)
	pb.RegisterLeaseServer(of, leases)
	urls := s.opt.urls(s.conns.Addr().String())
	pb.RegisterClusterServer(of, &clusterServer{keyStore: keys, majority: s.majority, urls: urls, siblings: s.siblings})
	pb.RegisterMaintenanceServer(of, &maintenanceServer{keyStore: keys, majority: s.majority})
	pb.RegisterAuthServer(of, &authServer{keyStore: keys, logins: s.logins, required: s.opt.usersOnly})
	// Those for locks and elections are etcd's own, which use the same keys as its client for Go.
	v3lockpb.RegisterLockServer(of, v3lock.NewLockServer(of.etcd))
	v3electionpb.RegisterElectionServer(of, v3election.NewElectionServer(of.etcd))
	grpc_health_v1.RegisterHealthServer(of, health.NewServer())
	return of
}

func (of *services) close() { of.etcd.Close() }

// RegisterService implements grpc.ServiceRegistrar.
func (of *services) RegisterService(d *grpc.ServiceDesc, implementation any) {
	of.descriptions = append(of.descriptions, d)
	of.byName[d.ServiceName] = implementation
}

// register registers a service whose calls go to the implementation that belongs to their client.
func (s *server) register(d *grpc.ServiceDesc) {
	routed := *d
	routed.Methods, routed.Streams = slices.Clone(d.Methods), slices.Clone(d.Streams)
	for i, m := range d.Methods {
		name := "/" + d.ServiceName + "/" + m.MethodName
		routed.Methods[i].Handler = func(
			_ any, ctx context.Context, decode func(any) error, wrap grpc.UnaryServerInterceptor,
		) (answer any, err error) {
			begun := time.Now()
			err = s.call(ctx, name, func(of *services, from *sender) (err error) {
				answer, err = m.Handler(of.byName[d.ServiceName], ctx, func(request any) error {
					from.request = request
					return decode(request)
				}, wrap)
				if err == nil {
					from.noteAnswer(answer)
				}
				return err
			})
			s.metrics.durations.WithLabelValues(name).Observe(time.Since(begun).Seconds())
			return answer, err
		}
	}

	for i, m := range d.Streams {
		name := "/" + d.ServiceName + "/" + m.StreamName
		routed.Streams[i].Handler = func(_ any, stream grpc.ServerStream) error {
			return s.call(stream.Context(), name, func(of *services, from *sender) error {
				service := of.byName[d.ServiceName]
				if service == of.watches {
					service = clientWatches{of.watches, from}
				}
				return s.majority.answer(service, countedStream{stream, from}, m.Handler)
			})
		}
	}

	s.grpc.RegisterService(&routed, nil)
}

// call lets the services for a client answer a call, and counts it. It returns the error that
// etcd's clients expect.
func (s *server) call(ctx context.Context, name string, answer func(*services, *sender) error) error {
	from := &sender{server: s, conn: s.port.connOf(ctx), method: name}
	if from.conn == nil {
		return rpctypes.ErrGRPCCanceled
	}
	of, done, err := s.servicesFor(ctx, name, from.conn.certified)
	var full, explained error
	if err == nil {
		full = from.admit(of)
		defer from.conn.endCall()
	}
	from.conn.meter.Requests.Add(1)

	switch {
	case err != nil:
		if err = grpcError(err); tokenOf(ctx) == "" {
			explained = from.conn.certified.explain(err)
		}
	case full != nil:
		err = done(notAdmittedError(ctx, name))
	case isRequired(ctx) && s.majority.current().Err() != nil:
		err = done(errNoLeader)
	default:
		err = done(grpcError(answer(of, from)))
	}
	from.noteError(ctx, from.request, cmp.Or(full, explained, err)) // full names the limit
	if status.Code(err) == codes.Unimplemented && !errors.As(err, new(adviceError)) {
		err = unimplemented(name)
	}
	s.metrics.calls.WithLabelValues(name, status.Code(err).String()).Inc()
	return err
}

// answerUnknown answers calls of services that are not registered. Clients can make up any name, so
// these calls are counted as one method.
func (s *server) answerUnknown(_ any, stream grpc.ServerStream) error {
	name, _ := grpc.MethodFromServerStream(stream)
	s.metrics.calls.WithLabelValues("unknown", codes.Unimplemented.String()).Inc()
	return unimplemented(name)
}

// unimplemented returns an error that says why a call is not implemented.
func unimplemented(call string) error {
	reason := "doozer-etcd does not know this call"
	switch {
	case strings.HasPrefix(call, "/etcdserverpb.Cluster/"):
		reason = `the members of a Doozer cluster are managed by "doozer members"`
	case strings.HasPrefix(call, "/etcdserverpb.Maintenance/MoveLeader"):
		reason = "a Doozer cluster has no leader"
	case strings.HasPrefix(call, "/etcdserverpb.Maintenance/"):
		reason = `a Doozer cluster is maintained by "doozer" and "doozer-backup"`
	}
	return status.Errorf(codes.Unimplemented, "%s: %s", call, reason)
}

// countedListener counts the open connections that it has accepted.
type countedListener struct {
	net.Listener
	open prometheus.Gauge
}

// Accept implements net.Listener.
func (l countedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.open.Inc()
	return &countedConn{conn, sync.OnceFunc(l.open.Dec)}, nil
}

type countedConn struct {
	net.Conn
	closed func()
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}

// pastError returns the error of a read at a revision that the client has chosen. The nodes no
// longer have all revisions.
func pastError(err error) error {
	if errors.Is(err, client.ErrTooLate) {
		return rpctypes.ErrGRPCCompacted
	}
	return err
}

// grpcError returns the error that etcd's clients expect for an error of the cluster. It returns
// errors of gRPC unchanged.
func grpcError(err error) error {
	if _, ok := status.FromError(err); ok {
		return err
	}
	for _, e := range answers {
		if errors.Is(err, e.cause) {
			return e.answer
		}
	}

	switch {
	case errors.Is(err, client.ErrBadPath):
		return status.Errorf(codes.InvalidArgument, "the key is too long: %v", err)
	case isTemporary(err), errors.Is(err, client.ErrTooLate): // the latest revision is gone: clients can repeat this
		return status.Errorf(codes.Unavailable, "%v", err)
	}
	return status.Errorf(codes.Unknown, "%v", err)
}

// answers are the errors of etcd for those of the cluster.
var answers = []struct{ cause, answer error }{
	{context.Canceled, rpctypes.ErrGRPCCanceled},
	{context.DeadlineExceeded, rpctypes.ErrGRPCDeadlineExceeded},
	{client.ErrPermission, rpctypes.ErrGRPCPermissionDenied},
	{api.ErrFull, errPortFull},
	{client.ErrQuota, rpctypes.ErrGRPCNoSpace},
	{client.ErrValueTooLarge, rpctypes.ErrGRPCRequestTooLarge},
	{client.ErrOutcomeUnknown, rpctypes.ErrGRPCTimeoutDueToConnectionLost},
}

// The reads for the answer to a request that was applied are repeated for this time, and with this
// pause.
const (
	answerWithin = 10 * time.Second
	answerPause  = 50 * time.Millisecond
)

// readAfter reads what the answer to a request needs that was applied at revision rev, and repeats
// that after temporary errors. Clients repeat requests that fail with Unavailable. Therefore no
// error here has that code, and each begins with a text that says what was applied.
func readAfter(ctx context.Context, applied string, rev int64, read func() error) error {
	for end := time.Now().Add(answerWithin); ; {
		err := read()
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case status.Code(grpcError(err)) != codes.Unavailable, time.Now().After(end):
			return status.Errorf(codes.Unknown, applied+": %v", rev, err)
		}
		wait.Sleep(ctx, answerPause)
	}
}
