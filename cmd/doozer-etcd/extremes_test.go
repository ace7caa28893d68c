package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"math"
	"net"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/ha/doozer/internal/test/extremes"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/internal/text/etcdkey"
	"github.com/ha/doozer/proto/secure/securetest"
)

// This file has the generators of etcd's calls for package extremes, whose comment explains the test.

type source = extremes.Source

// generator draws the requests of a call.
type generator struct {
	kind extremes.Kind
	draw func(*source) proto.Message
}

const (
	grantedLease = 1 << 40 // a lease that the user has from the start
	mostOps      = 128

	// gatewayMemory is the gateway's share of the memory, from which it derives its limits. gatewayLoad is the
	// memory that it takes in addition under load: see doc/limits.md.
	gatewayMemory = 16 << 20
	gatewayLoad   = 16 << 20
)

// generators returns the generator of each call, by its name without the package.
func generators() map[string]generator {
	ordinary := func(draw func(*source) proto.Message) generator { return generator{extremes.Ordinary, draw} }
	leader := func(s *source) *v3electionpb.LeaderKey {
		return &v3electionpb.LeaderKey{Name: drawKey(s), Key: drawKey(s), Rev: s.Rev(), Lease: drawLease(s)}
	}
	// Virtual time stops while a login waits for another one with the same password.
	serial := 0
	unique := func(name []byte) []byte {
		serial++
		return strconv.AppendInt(append(name, '-'), int64(serial), 10)
	}
	all := map[string]generator{
		"KV/Range":       {extremes.Rich, func(s *source) proto.Message { return drawRange(s) }},
		"KV/RangeStream": ordinary(func(s *source) proto.Message { return drawRange(s) }),
		"KV/Put":         {extremes.Filling, func(s *source) proto.Message { return drawPut(s) }},
		"KV/DeleteRange": ordinary(func(s *source) proto.Message { return drawDeletion(s) }),
		"KV/Txn":         {extremes.Filling, func(s *source) proto.Message { return drawTxn(s) }},
		"KV/Compact":     ordinary(func(s *source) proto.Message { return &pb.CompactionRequest{Revision: s.Rev()} }),
		"Watch/Watch":    {extremes.Rich, drawWatch},

		"Lease/LeaseGrant": ordinary(func(s *source) proto.Message {
			return &pb.LeaseGrantRequest{ID: int64(s.Number()), TTL: extremes.OneOf[int64](s, 1, 3600, 9e9)}
		}),
		"Lease/LeaseRevoke":    ordinary(func(s *source) proto.Message { return &pb.LeaseRevokeRequest{ID: drawLease(s)} }),
		"Lease/LeaseKeepAlive": ordinary(func(s *source) proto.Message { return &pb.LeaseKeepAliveRequest{ID: drawLease(s)} }),
		"Lease/LeaseTimeToLive": ordinary(func(s *source) proto.Message {
			return &pb.LeaseTimeToLiveRequest{ID: drawLease(s), Keys: true}
		}),

		"Lock/Lock": ordinary(func(s *source) proto.Message {
			return &v3lockpb.LockRequest{Name: drawKey(s), Lease: drawLease(s)}
		}),
		"Lock/Unlock": ordinary(func(s *source) proto.Message { return &v3lockpb.UnlockRequest{Key: drawKey(s)} }),
		"Election/Campaign": ordinary(func(s *source) proto.Message {
			return &v3electionpb.CampaignRequest{Name: drawKey(s), Lease: drawLease(s), Value: s.Value()}
		}),
		// The next three need the name or the key of a won election, which few shapes have.
		"Election/Proclaim": {extremes.Refused, func(s *source) proto.Message {
			return &v3electionpb.ProclaimRequest{Leader: leader(s), Value: s.Value()}
		}},
		"Election/Leader":  {extremes.Refused, func(s *source) proto.Message { return &v3electionpb.LeaderRequest{Name: drawKey(s)} }},
		"Election/Observe": {extremes.Refused, func(s *source) proto.Message { return &v3electionpb.LeaderRequest{Name: drawKey(s)} }},
		"Election/Resign":  ordinary(func(s *source) proto.Message { return &v3electionpb.ResignRequest{Leader: leader(s)} }),

		"Maintenance/HashKV": {extremes.Refused, func(s *source) proto.Message { return &pb.HashKVRequest{Revision: s.Rev()} }},
		"Auth/Authenticate": ordinary(func(s *source) proto.Message {
			wrong := string(unique([]byte(s.Text(64 << 10))))
			return &pb.AuthenticateRequest{Name: extremes.User, Password: extremes.OneOf(s, extremes.Secret, wrong)}
		}),
	}

	// The other requests are empty, or begin with a name or a number. The gateway skips a field of the wrong type.
	named := func(s *source) proto.Message {
		return &grpc_health_v1.HealthCheckRequest{Service: extremes.OneOf(s, "", s.Text(1<<20))}
	}
	for name := range strings.FieldsSeq(`Cluster/MemberList Maintenance/Status Maintenance/Alarm
		Maintenance/Defragment Auth/AuthStatus Health/Check Health/List Health/Watch`) {
		all[name] = ordinary(named)
	}
	for name := range strings.FieldsSeq(`Cluster/MemberAdd Cluster/MemberRemove Cluster/MemberUpdate Cluster/MemberPromote
		Lease/LeaseLeases Maintenance/Hash Maintenance/Snapshot Maintenance/MoveLeader Maintenance/Downgrade
		Auth/AuthEnable Auth/AuthDisable Auth/UserAdd Auth/UserGet Auth/UserList Auth/UserDelete Auth/UserChangePassword
		Auth/UserGrantRole Auth/UserRevokeRole Auth/RoleAdd Auth/RoleGet Auth/RoleList Auth/RoleDelete
		Auth/RoleGrantPermission Auth/RoleRevokePermission`) {
		all[name] = generator{extremes.Refused, named}
	}
	return all
}

// keyOf returns the key of a file in the user's directory, or for another path a key that resembles it.
func keyOf(path string) []byte {
	name := strings.TrimPrefix(path, extremes.Dir+"/")
	if key, ok := etcdkey.Decode(name); ok {
		return []byte(key)
	}
	return []byte(name)
}

func drawKey(s *source) []byte { return keyOf(s.Path()) }

func drawLease(s *source) int64 {
	return extremes.OneOf(s, grantedLease, grantedLease, int64(s.Number()))
}

// drawKeys returns a single key, all keys, a prefix, or a range with long bounds.
func drawKeys(s *source) (key, end []byte) {
	switch key = drawKey(s); extremes.OneOf(s, "key", "all", "all", "prefix", "range") {
	case "all":
		return []byte{0}, []byte{0}
	case "prefix":
		return key, append(slices.Clip(key), 0xff)
	case "range":
		return keyOf("0" + s.Bound()), keyOf(s.Bound())
	}
	return key, nil
}

func drawRange(s *source) *pb.RangeRequest {
	q := &pb.RangeRequest{CountOnly: s.OneIn(4), KeysOnly: s.OneIn(4), Serializable: s.OneIn(4)}
	q.Key, q.RangeEnd = drawKeys(s)
	q.Limit = extremes.OneOf[int64](s, 0, 0, 1, math.MaxInt64)
	q.Revision, q.MinModRevision = extremes.OneOf(s, 0, 0, s.Rev()), extremes.OneOf(s, 0, 0, 0, s.Rev())
	if s.OneIn(4) {
		q.SortOrder, q.SortTarget = pb.RangeRequest_DESCEND, extremes.OneOf(s, pb.RangeRequest_KEY, pb.RangeRequest_VALUE)
	}
	return q
}

func drawPut(s *source) *pb.PutRequest {
	return &pb.PutRequest{Key: drawKey(s), Value: s.Value(), Lease: extremes.OneOf(s, 0, 0, drawLease(s)), PrevKv: s.OneIn(3)}
}

func drawDeletion(s *source) *pb.DeleteRangeRequest {
	key, end := drawKeys(s)
	return &pb.DeleteRangeRequest{Key: key, RangeEnd: end, PrevKv: s.OneIn(2)}
}

// drawTxn returns a move, or a transaction with many comparisons and operations, which can be deeply nested.
func drawTxn(s *source) *pb.TxnRequest {
	put := func(q *pb.PutRequest) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: q}}
	}
	del := func(q *pb.DeleteRangeRequest) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: q}}
	}
	if s.OneIn(4) {
		from, to, value := s.Move()
		return &pb.TxnRequest{Success: []*pb.RequestOp{
			del(&pb.DeleteRangeRequest{Key: keyOf(from)}), put(&pb.PutRequest{Key: keyOf(to), Value: value}),
		}}
	}

	q := new(pb.TxnRequest)
	if s.OneIn(2) {
		s.Repeat(mostOps, func() {
			c := &pb.Compare{Result: pb.Compare_NOT_EQUAL, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: 1}}
			if c.Key, c.RangeEnd = drawKeys(s); s.OneIn(3) {
				c.Target, c.TargetUnion = pb.Compare_VALUE, &pb.Compare_Value{Value: s.Value()}
			}
			q.Compare = append(q.Compare, c)
		})
	}
	for range extremes.OneOf(s, 1, 2) {
		s.Repeat(mostOps/2, func() {
			switch extremes.OneOf(s, "put", "put", "delete", "range") {
			case "put":
				q.Success = append(q.Success, put(drawPut(s)))
			case "delete":
				q.Success = append(q.Success, del(drawDeletion(s)))
			default:
				q.Success = append(q.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: drawRange(s)}})
			}
		})
	}
	for range extremes.OneOf(s, 0, 0, 0, s.Amount(mostOps)) {
		q = &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: q}}}}
	}
	return q
}

func drawWatch(s *source) proto.Message {
	switch extremes.OneOf(s, "cancel", "progress", "", "", "", "", "", "") {
	case "cancel":
		cancel := &pb.WatchCancelRequest{WatchId: int64(s.Number())}
		return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: cancel}}
	case "progress":
		return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: new(pb.WatchProgressRequest)}}
	}
	q := &pb.WatchCreateRequest{PrevKv: s.OneIn(2), Fragment: s.OneIn(4), ProgressNotify: s.OneIn(4)}
	q.Key, q.RangeEnd = drawKeys(s)
	q.StartRevision = extremes.OneOf(s, 0, s.Rev())
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: q}}
}

// virtualGateway is a gateway in front of the cluster of a seed.
type virtualGateway struct {
	*server
	t    *testing.T
	addr string
	tls  *tls.Config // for its clients; nil without TLS
}

// startVirtualGateway starts a gateway that has the given share of the memory.
func startVirtualGateway(t *testing.T, c *extremes.Cluster, memory int, hasTLS bool) *virtualGateway {
	l, err := virtual.Network(t).Listen("127.0.0.1:0")
	assert.Equal(t, nil, err)
	opt := &options{
		cluster: "doozer:?ca=" + c.Nodes[0].Addr + "&sk=" + extremes.AdminSecret, dir: extremes.Dir,
		usersOnly: true, maxOps: mostOps, dial: virtual.Dialer(t),
	}
	g := &virtualGateway{t: t, addr: l.Addr().String()}
	if hasTLS {
		ca := securetest.New(t, "ca")
		opt.server = serverFilesOf(ca.Node(t), "")
		g.tls = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1", CurvePreferences: []tls.CurveID{tls.X25519}}
		g.tls.RootCAs.AppendCertsFromPEM(readFile(t, ca.File()))
	}
	before := debug.SetMemoryLimit(int64(memory)) // as a node does for its gateway
	s, err := newServer(t.Context(), l, opt, slog.New(slog.DiscardHandler))
	debug.SetMemoryLimit(before)
	assert.Equal(t, nil, err)
	var serving sync.WaitGroup
	serving.Go(s.serve)
	t.Cleanup(func() {
		s.stop()
		serving.Wait()
		time.Sleep(time.Second) // the open calls end
		s.logins.endUnused(time.Now().Add(time.Hour))
	})
	g.server, c.OtherMemory = s, memory+gatewayLoad
	return g
}

// dial connects to the gateway. If window is not 0, the network buffers only so many bytes for the client.
func (g *virtualGateway) dial(window int) (net.Conn, error) {
	nc, err := virtual.Network(g.t).Dial(g.t.Context(), g.addr)
	if err == nil && window > 0 {
		err = nc.(interface{ SetReadBuffer(int) error }).SetReadBuffer(window)
	}
	if err != nil || g.tls == nil {
		return nc, err
	}
	conn := abruptTLS{tls.Client(nc, g.tls)}
	if err := conn.HandshakeContext(g.t.Context()); err != nil {
		return nil, errors.Join(err, nc.Close())
	}
	return conn, nil
}

// abruptTLS closes without an alert, which would wait for a gateway that does not read.
type abruptTLS struct{ *tls.Conn }

func (c abruptTLS) Close() error { return c.NetConn().Close() }

// virtualUser is a client of gRPC that has logged in.
type virtualUser struct {
	*grpc.ClientConn
	token string
	ctx   context.Context // has the token
	dials atomic.Int64
}

func (g *virtualGateway) logIn(name string) *virtualUser {
	u := new(virtualUser)
	var err error
	u.ClientConn, err = grpc.NewClient("passthrough:"+g.addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			u.dials.Add(1)
			return g.dial(0)
		}))
	assert.Equal(g.t, nil, err)
	g.t.Cleanup(func() { u.Close() })
	login, err := pb.NewAuthClient(u).Authenticate(g.t.Context(), &pb.AuthenticateRequest{Name: name, Password: extremes.Secret})
	assert.Equal(g.t, nil, err)
	u.token, u.ctx = login.Token, metadata.AppendToOutgoingContext(g.t.Context(), "token", login.Token)
	return u
}

func (u *virtualUser) grant(id int64) error {
	_, err := pb.NewLeaseClient(u).LeaseGrant(u.ctx, &pb.LeaseGrantRequest{ID: id, TTL: 3600})
	return err
}

// extremeCalls starts a gateway in front of a cluster, and returns its calls. It fails the test if one has no
// generator.
func extremeCalls(t *testing.T, c *extremes.Cluster) (calls []extremes.Call) {
	s := startVirtualGateway(t, c, gatewayMemory, false)
	user := s.logIn(extremes.User)
	assert.Equal(t, nil, errors.Join(user.grant(grantedLease), user.Close()))

	all := generators()
	add := func(service, method string, isStream bool) {
		name := service[strings.LastIndex(service, ".")+1:] + "/" + method
		g, ok := all[name]
		if !ok {
			t.Fatalf("the call %s needs a row in generators", name)
		}
		calls = append(calls, extremes.Call{Name: name, Kind: g.kind, Dial: func(answers *extremes.Answers) (extremes.Conn, error) {
			nc, err := s.dial(0)
			if err != nil {
				return nil, err
			}
			conn := &callConn{Conn: nc, path: "/" + service + "/" + method, token: user.token, isStream: isStream, draw: g.draw}
			return conn, conn.begin(answers)
		}})
	}
	for _, d := range s.own.descriptions {
		for _, m := range d.Methods {
			add(d.ServiceName, m.MethodName, false)
		}
		for _, m := range d.Streams {
			add(d.ServiceName, m.StreamName, m.ClientStreams)
		}
	}
	return calls
}

// callConn sends the requests of one call by HTTP/2. Unlike gRPC's client, it keeps nothing for an open call,
// so the heap shows the memory of the gateway.
type callConn struct {
	net.Conn
	path, token string
	isStream    bool // the call takes several requests
	draw        func(*source) proto.Message

	out      bytes.Buffer
	frames   *http2.Framer
	stream   uint32 // the latest stream
	streamed int    // the bytes that were sent in it
}

// begin sends the preface. Without answers, the client leaves its small flow-control windows as they are, so
// the gateway cannot send.
func (c *callConn) begin(answers *extremes.Answers) error {
	err := c.writePreface(c.Conn, answers != nil)
	go func() {
		for f, err := c.frames.ReadFrame(); err == nil; f, err = c.frames.ReadFrame() {
			if kind := f.Header().Type; answers != nil && kind <= http2.FrameHeaders {
				answers.Note(kind == http2.FrameData, int(f.Header().Length)) // an error has only headers
			}
		}
	}()
	return err
}

// writePreface queues the preface, and makes the framer read from in.
func (c *callConn) writePreface(in io.Reader, hasLargeWindows bool) error {
	c.out.WriteString(http2.ClientPreface)
	c.frames = http2.NewFramer(&c.out, in)
	if !hasLargeWindows {
		return c.frames.WriteSettings()
	}
	return errors.Join(c.frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30}),
		c.frames.WriteWindowUpdate(0, 1<<30))
}

// Send implements extremes.Conn.
func (c *callConn) Send(_ string, s *source) (int, error) {
	q := c.draw(s)
	return c.sendRequest(q, !c.isStream || s.OneIn(4))
}

// sendRequest sends a request in a new call, or in the latest one if that has room.
func (c *callConn) sendRequest(q proto.Message, isNewCall bool) (int, error) {
	const frameSize = 16 << 10
	message, err := proto.MarshalOptions{}.MarshalAppend(make([]byte, 5), q)
	if err != nil {
		return 0, err
	}
	binary.BigEndian.PutUint32(message[1:], uint32(len(message)-5))
	if c.streamed += len(message); isNewCall || c.stream == 0 || c.streamed > 1<<20 {
		c.streamed, err = len(message), c.beginStream()
	}
	for rest := message; len(rest) > 0 && err == nil; rest = rest[min(frameSize, len(rest)):] {
		err = c.frames.WriteData(c.stream, !c.isStream && len(rest) <= frameSize, rest[:min(frameSize, len(rest))])
	}
	if err != nil {
		return 0, err
	}
	defer func() { c.out = bytes.Buffer{} }()
	return extremes.Write(c.Conn, c.out.Bytes())
}

func (c *callConn) beginStream() error {
	c.stream = (c.stream + 1) | 1
	var block bytes.Buffer
	fields := hpack.NewEncoder(&block)
	for field := range slices.Chunk([]string{
		":method", "POST", ":scheme", "http", ":path", c.path, ":authority", "localhost",
		"content-type", "application/grpc", "te", "trailers", "token", c.token,
	}, 2) {
		if err := fields.WriteField(hpack.HeaderField{Name: field[0], Value: field[1], Sensitive: true}); err != nil {
			return err
		}
	}
	return c.frames.WriteHeaders(http2.HeadersFrameParam{StreamID: c.stream, BlockFragment: block.Bytes(), EndHeaders: true})
}

// This test and the next one are not parallel, because they measure the whole process.
func TestExtremeCalls(t *testing.T) {
	testenv.SkipIfRace(t)
	modeltest.Run(t, 3, func(t *testing.T, seed uint64) {
		virtual.Run(t, func(t *testing.T) {
			c := extremes.Start(t, seed)
			c.ChecksPeak = true
			c.Run(extremeCalls(t, c))
		})
	})
}

func TestGeneratedCallsAreAccepted(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := extremes.Start(t, 0)
		c.CheckAccepted(extremeCalls(t, c))
	})
}
