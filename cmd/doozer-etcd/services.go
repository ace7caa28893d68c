package main

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
)

// services are etcd's services for clients with the same permissions. They share one connection to the
// cluster.
type services struct {
	descriptions []*grpc.ServiceDesc
	byName       map[string]any // the implementation of each service

	client  *client.Client
	user    string // the user's name for the load report and the audit log, or ""
	watches *keyspace.WatchServer
	etcd    *clientv3.Client // an in-process etcd client for the lock and election services
}

// newServices returns the services that use a connection to the cluster. The caller must close them.
func (s *server) newServices(u keyspace.User) *services {
	if s.opt.durable {
		u.Client = u.Client.Durable()
	}
	secret, _ := s.opt.secrets()
	u.HasRules = u.Name != "" || strings.Contains(secret, ":")
	forKeys := s.shared.NewServices(u)
	keys, kv, leases, watches := forKeys.Store, forKeys.KV, forKeys.Leases, forKeys.Watches

	of := &services{
		byName: make(map[string]any), client: u.Client, watches: watches, etcd: newWaitersClient(forKeys),
	}

	pb.RegisterKVServer(of, kv)
	pb.RegisterWatchServer(of, watches)
	pb.RegisterLeaseServer(of, leases)
	urls := s.opt.urls(s.conns.Addr().String())
	pb.RegisterClusterServer(of, &clusterServer{Store: keys, majority: s.majority, urls: urls, siblings: s.siblings})
	pb.RegisterMaintenanceServer(of, &maintenanceServer{Store: keys, majority: s.majority})
	pb.RegisterAuthServer(of, &authServer{Store: keys, logins: s.logins, required: s.opt.usersOnly})
	// The lock and election services are etcd's own implementations, so they use the same keys as etcd's
	// Go client.
	waiting := waiters{of.etcd, s.dismissed}
	v3lockpb.RegisterLockServer(of, lockServer{v3lock.NewLockServer(of.etcd), waiting})
	v3electionpb.RegisterElectionServer(of, electionServer{v3election.NewElectionServer(of.etcd), waiting, watches})
	grpc_health_v1.RegisterHealthServer(of, s.serving.grpc)
	return of
}

func (of *services) close() { of.etcd.Close() }

// RegisterService implements grpc.ServiceRegistrar.
func (of *services) RegisterService(d *grpc.ServiceDesc, implementation any) {
	of.descriptions = append(of.descriptions, d)
	of.byName[d.ServiceName] = implementation
}

// register adds a service to a gRPC server. Each call is routed to the instance of the service that
// has the calling user's permissions.
func (s *server) register(g *grpc.Server, d *grpc.ServiceDesc) {
	routed := *d
	routed.Methods, routed.Streams = slices.Clone(d.Methods), slices.Clone(d.Streams)
	for i, m := range d.Methods {
		name := "/" + d.ServiceName + "/" + m.MethodName
		routed.Methods[i].Handler = func(
			_ any, ctx context.Context, decode func(any) error, wrap grpc.UnaryServerInterceptor,
		) (answer any, err error) {
			begun := time.Now()
			err = s.call(ctx, name, func(of *services, from *sender) (err error) {
				endWrite := func() {}
				defer func() { endWrite() }()
				answer, err = m.Handler(of.byName[d.ServiceName], reads.With(ctx, from.read), func(request any) (err error) {
					from.request = request
					if err = decode(request); err == nil {
						endWrite, err = s.writes.begin(ctx, from)
					}
					return err
				}, wrap)
				if err == nil {
					answer, err = from.encode(answer)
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
			var hasRead atomic.Bool
			err := s.call(stream.Context(), name, func(of *services, from *sender) error {
				service := of.byName[d.ServiceName]
				if service == of.watches {
					service = clientWatches{of.watches, from}
				}
				return s.majority.answer(service, countedStream{stream, reads.With(stream.Context(), from.read), from, &hasRead}, m.Handler)
			})
			if name == pb.Watch_Watch_FullMethodName && needsLogin(err) && !hasRead.Load() {
				return s.refuseWatches(stream, err)
			}
			return err
		}
	}

	g.RegisterService(&routed, nil)
}

// call authenticates a call of the gRPC method name, applies the limits, and runs answer with the user's
// services. It updates the metrics and the audit log, and returns the error in the form that etcd's
// clients expect.
func (s *server) call(ctx context.Context, name string, answer func(*services, *sender) error) error {
	from := s.newSender(ctx, name)
	if from == nil {
		return rpctypes.ErrGRPCCanceled
	}
	of, done, err := s.servicesFor(ctx, name, from.conn.certified)
	var full, explained error
	if err == nil {
		full = from.admit(of)
		defer from.end()
	}
	from.conn.meter.Requests.Add(1)

	switch {
	case err != nil:
		if err = keyspace.GRPCError(err); tokenOf(ctx) == "" {
			explained = from.conn.certified.explain(err)
		}
	case full != nil:
		err = done(notAdmittedError(ctx, name))
	case isRequired(ctx) && s.majority.current().Err() != nil:
		err = done(errNoLeader)
	default:
		if err = s.oldNodes.check(ctx, of.client); err == nil {
			err = answer(of, from)
		}
		err = done(keyspace.GRPCError(err))
	}
	// Log the most specific error. For example, the error in "full" says which limit was reached, and err
	// does not.
	from.NoteError(ctx, from.request, cmp.Or(full, explained, err))
	if status.Code(err) == codes.Unimplemented && !errors.As(err, new(adviceError)) {
		err = unimplemented(name)
	}
	s.metrics.calls.WithLabelValues(name, status.Code(err).String()).Inc()
	return err
}

// needsLogin reports whether a call has failed because it lacks a valid token.
func needsLogin(err error) bool {
	return errors.Is(err, rpctypes.ErrGRPCInvalidAuthToken) || errors.Is(err, rpctypes.ErrGRPCUserEmpty)
}

// refuseWatches refuses each watch of a stream, as etcd does. Some clients take a failed stream for
// a lost connection, and retry silently with the same token.
func (s *server) refuseWatches(stream grpc.ServerStream, why error) error {
	from := s.newSender(stream.Context(), "")
	if from == nil {
		return why
	}
	defer from.end()
	if from.conn.beginCall() != nil {
		return why
	}
	return s.keys.RefuseWatches(countedStream{stream, stream.Context(), from, new(atomic.Bool)}, why)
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
