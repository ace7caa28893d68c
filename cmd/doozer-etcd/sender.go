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
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/audit"
	"github.com/ha/doozer/internal/load"
	"github.com/ha/doozer/internal/rights"
)

// errNotSent has a text after which etcd's Go client repeats even a write, at its next endpoint.
// Only a call that has had no effect may get it.
var errNotSent = status.Error(codes.Unavailable, "there is no connection available")

// notAdmittedError returns the answer to a call for which the port has no room. etcd's Go client,
// which sends its version, repeats reads and watches after any text, so these name the cause.
func notAdmittedError(ctx context.Context, method string) error {
	isGoClient := len(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataClientAPIVersionKey)) > 0
	if isGoClient && method != pb.KV_Range_FullMethodName && method != pb.Watch_Watch_FullMethodName {
		return errNotSent
	}
	return keyspace.ErrPortFull
}

// sender is the client of one call. It counts what the client does, and logs its refusals.
type sender struct {
	server  *server
	conn    *portConn
	method  string
	user    string
	request any // of a call that is no stream, once it is decoded
}

// admit counts a call that has passed the login for its user, and applies the limits.
// portConn.endCall has to follow, also after an error.
func (c *sender) admit(of *services) (err error) {
	if !slices.Contains(withoutUser, c.method) {
		c.user = of.user
		c.server.port.load.SetUser(&c.conn.meter, c.user)
		err = c.conn.admit()
	}
	return errors.Join(err, c.conn.beginCall())
}

// BeginWatch counts a watch. The error matches api.ErrFull. Otherwise EndWatch has to follow.
func (c *sender) BeginWatch() error {
	err := c.server.port.limits.AdmitWatch(api.Watcher{})
	if err == nil {
		c.conn.meter.Watches.Add(1)
	}
	return err
}

// EndWatch counts the end of a watch.
func (c *sender) EndWatch() {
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

// isRefusal is api.IsRefusal for an error of gRPC.
func isRefusal(err error) bool {
	switch status.Code(err) {
	case codes.PermissionDenied, codes.Unauthenticated, codes.ResourceExhausted:
		return true
	}
	return errors.Is(err, keyspace.ErrPortFull) || errors.Is(err, rpctypes.ErrGRPCUserEmpty)
}

// knownUser returns name if the cluster has such a user, or else "": see audit.Client. The name is
// not a part of the glob, since the node logs that if it refuses the search.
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

// pathIn returns the file or the glob for the keys of a request, or "". For a transaction, these
// are the first ones.
func pathIn(d keyspace.Dir, request any) string {
	switch q := request.(type) {
	case interface {
		GetKey() []byte
		GetRangeEnd() []byte
	}:
		return shortGlob(d, keyspace.RangeOf(q.GetKey(), q.GetRangeEnd()))
	case interface{ GetKey() []byte }:
		return shortGlob(d, keyspace.RangeOf(q.GetKey(), nil))
	case interface{ GetName() []byte }: // of a lock or an election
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

// shortGlob is glob for a log line. The time of glob grows with the square of a key's length.
func shortGlob(d keyspace.Dir, r keyspace.Range) string {
	const longest = 256
	return d.Glob(keyspace.Range{From: r.From[:min(len(r.From), longest)], To: r.To[:min(len(r.To), longest+1)]})
}

// noteAnswer notes which leases the client has after an answer.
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
	sender  *sender
	hasRead *atomic.Bool // set by the first message
}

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
	s.sender.noteAnswer(m)
	return s.ServerStream.SendMsg(m)
}

// clientWatches is the service Watch for one call of a client.
type clientWatches struct {
	*keyspace.WatchServer
	from *sender
}

func (s clientWatches) Watch(stream pb.Watch_WatchServer) error { return s.ServeStream(stream, s.from) }
