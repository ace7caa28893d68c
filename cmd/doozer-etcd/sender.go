package main

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/rights"
)

// errNotSent has the exact text that makes etcd's Go client retry even a write, at its next endpoint.
// Return it only for a call that has had no effect.
var errNotSent = status.Error(codes.Unavailable, "there is no connection available")

// notAdmittedError returns the error for a call that exceeds the gateway's limits. That is usually
// ErrPortFull, which names the cause. etcd's Go client, recognized by its version header, gets
// errNotSent so that it retries elsewhere, except for reads and watches, which it retries anyway.
func notAdmittedError(ctx context.Context, method string) error {
	isGoClient := len(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataClientAPIVersionKey)) > 0
	if isGoClient && method != pb.KV_Range_FullMethodName && method != pb.Watch_Watch_FullMethodName {
		return errNotSent
	}
	return keyspace.ErrPortFull
}

// sender represents the client of one call. It counts the client's load, and logs the requests that are
// refused.
type sender struct {
	server  *server
	conn    *portConn
	method  string
	user    string
	request any // the request of a unary call; nil for a stream

	reserved int         // the bytes that the call has been charged
	read     *reads.Read // the memory of the call's responses
	json     *jsonCall   // the HTTP request that has made the call, or nil
}

// newSender returns the sender of a call, or nil if its client has gone.
func (s *server) newSender(ctx context.Context, method string) *sender {
	conn, json := s.port.connOf(ctx)
	if conn == nil {
		return nil
	}
	weight := 1
	if json != nil {
		weight = jsonWeight
	}
	return &sender{server: s, conn: conn, method: method, read: conn.reads.NewRead(weight), json: json}
}

// admit attributes an authenticated call to its user, and applies the limits on clients and calls. The
// methods in withoutUser count only against the limit on calls. The caller must call end
// afterwards, even after an error.
func (c *sender) admit(of *services) (err error) {
	if !slices.Contains(withoutUser, c.method) {
		c.user = of.user
		c.server.port.load.SetUser(&c.conn.meter, c.user)
		c.server.port.limits.Ledger.Assign(&c.conn.memory, api.OwnerOf(c.user, c.conn.host))
		err = c.conn.admit()
	}
	if err = errors.Join(err, c.conn.beginCall()); err != nil || !c.conn.admitted.Load() {
		return err
	}
	return c.reserveCall()
}

// end counts the end of a call.
func (c *sender) end() {
	c.read.End()
	c.conn.endCall()
	c.conn.memory.Release(c.reserved)
}

// BeginWatch counts a new watch, or returns an error that matches api.ErrFull. After a success, the
// caller must call EndWatch.
func (c *sender) BeginWatch(requestBytes int) error {
	limits := c.server.port.limits
	if err := limits.AdmitWatch(api.Watcher{}); err != nil {
		return err
	}
	if err := limits.ReserveWatch(&c.conn.memory, watchBytes+requestBytes); err != nil {
		limits.ReleaseWatch()
		return err
	}
	c.conn.meter.Watches.Add(1)
	return nil
}

// EndWatch counts the end of a watch.
func (c *sender) EndWatch(requestBytes int) {
	c.conn.memory.Release(watchBytes + requestBytes)
	c.server.port.limits.ReleaseWatch()
	c.conn.meter.Watches.Add(-1)
}

// NoteError counts and logs the error of a request if it is a refusal or a failed login.
func (c *sender) NoteError(ctx context.Context, request any, err error) {
	if err == nil {
		return
	}
	who := audit.Client{Addr: c.conn.from, Port: load.Etcd, User: c.user}
	login, isLogin := request.(*pb.AuthenticateRequest)
	switch answer := keyspace.GRPCError(err); {
	case isLogin && errors.Is(answer, rpctypes.ErrGRPCAuthFailed):
		who.User = c.server.knownUser(ctx, login.Name)
		c.server.audit.FailedLogin(who)
	case isRefusal(answer):
		why := errors.New(status.Convert(err).Message())
		c.server.audit.Refused(who, c.method, pathIn(c.server.keys.Dir, request), why)
	default:
		return
	}
	c.conn.meter.Refusals.Add(1)
}

// isRefusal reports whether a gRPC error is due to authentication, permissions, a quota or a limit. It
// corresponds to api.IsRefusal.
func isRefusal(err error) bool {
	switch status.Code(err) {
	case codes.PermissionDenied, codes.Unauthenticated, codes.ResourceExhausted:
		return true
	}
	return errors.Is(err, keyspace.ErrPortFull) || errors.Is(err, rpctypes.ErrGRPCUserEmpty)
}

// knownUser returns name if it is rootUser or the cluster has such a user, or else "". An unknown name
// might be a secret, and must not be logged: see audit.Client. The name also stays out of the search's
// glob, which the node logs if it refuses the search.
func (s *server) knownUser(ctx context.Context, name string) string {
	if name == "" || name == rootUser {
		return name
	}
	search := client.Search{Glob: rights.FilePath("*"), From: name, Limit: 1, NoValues: true}
	page, err := s.keys.Client.Search(ctx, search, client.Local())
	if err != nil || len(page.Files) == 0 || page.Files[0].Path != rights.FilePath(name) {
		return ""
	}
	return name
}

// pathIn returns the path or glob of the keys that a request names, for the audit log, or "". For a
// transaction it uses the first comparison or operation.
func pathIn(d keyspace.Dir, request any) string {
	switch q := request.(type) {
	case interface {
		GetKey() []byte
		GetRangeEnd() []byte
	}:
		return shortGlob(d, keyspace.RangeOf(q.GetKey(), q.GetRangeEnd()))
	case interface{ GetKey() []byte }:
		return shortGlob(d, keyspace.RangeOf(q.GetKey(), nil))
	case interface{ GetName() []byte }: // the name of a lock or an election
		return shortGlob(d, keyspace.RangeOf(q.GetName(), nil))
	case *pb.RequestOp_RequestRange:
		return pathIn(d, q.RequestRange)
	case *pb.RequestOp_RequestPut:
		return pathIn(d, q.RequestPut)
	case *pb.RequestOp_RequestDeleteRange:
		return pathIn(d, q.RequestDeleteRange)
	case *pb.RequestOp_RequestTxn:
		return pathIn(d, q.RequestTxn)
	case *pb.TxnRequest:
		if len(q.GetCompare()) > 0 {
			return pathIn(d, q.Compare[0])
		}
		ops := slices.Concat(q.GetSuccess(), q.GetFailure())
		if len(ops) > 0 {
			return pathIn(d, ops[0].GetRequest())
		}
	}
	return ""
}

// shortGlob returns the glob of a key range for a log line. It truncates long keys, since the time of
// Dir.Glob is quadratic in a key's length.
func shortGlob(d keyspace.Dir, r keyspace.Range) string {
	const longest = 256
	return d.Glob(keyspace.Range{From: r.From[:min(len(r.From), longest)], To: r.To[:min(len(r.To), longest+1)]})
}

// noteAnswer records, for the load report, the lease that a response has granted to the client, renewed
// or revoked.
func (c *sender) noteAnswer(answer any) {
	holder := leaseHolder{c.user, c.conn.host}
	switch a := answer.(type) {
	case *pb.LeaseGrantResponse:
		c.server.holders.note(a.ID, holder, a.TTL)
	case *pb.LeaseKeepAliveResponse:
		c.server.holders.note(a.ID, holder, a.TTL)
	case *pb.LeaseRevokeResponse:
		q, _ := c.request.(*pb.LeaseRevokeRequest)
		c.server.holders.note(q.GetID(), holder, 0)
	}
}

// countedStream counts each message of a client as a request.
type countedStream struct {
	grpc.ServerStream
	ctx     context.Context
	sender  *sender
	hasRead *atomic.Bool // set once a message has been received
}

// Context implements grpc.ServerStream.
func (s countedStream) Context() context.Context { return s.ctx }

// RecvMsg implements grpc.ServerStream.
func (s countedStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if err == nil {
		s.hasRead.Store(true)
		s.sender.conn.meter.Requests.Add(1)
	}
	return err
}

// SendMsg implements grpc.ServerStream.
func (s countedStream) SendMsg(m any) error {
	encoded, err := s.sender.encode(m)
	if err != nil {
		return err
	}
	defer s.sender.read.AwaitClient().Release()
	return s.ServerStream.SendMsg(encoded)
}

// clientWatches implements the Watch service for one stream, and attributes the stream's watches to its
// client.
type clientWatches struct {
	*keyspace.WatchServer
	from *sender
}

func (s clientWatches) Watch(stream pb.Watch_WatchServer) error { return s.ServeStream(stream, s.from) }
