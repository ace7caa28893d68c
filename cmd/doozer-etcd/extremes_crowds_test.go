package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/extremes"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// This file searches for faults that need a crowd: many connections of one user that make the same call at the same
// moment. A seed draws the keys, TLS, and a few crowds. A crowd uses gRPC or JSON, reads at once, slowly or not at all,
// and some or all of its clients can leave together. The test checks:
//
//   - peak: the reachable heap stays within the limits at all times.
//   - progress: the clients that stay and read get their answers, also of locks and elections, and keep their connections.
//   - light: another user is served without delay, and keeps its connection: see extremes_light_test.go.
//   - afterwards: the crowd's own user is served again.

const (
	crowdMemory = 48 << 20  // the gateway's share of the memory
	crowdReads  = 160 << 20 // about the most that a crowd asks for
	keyCost     = 2000      // a key takes about as long as so many bytes of a value
	crowdWindow = 16 << 10  // the size of the network's buffer for a client
	stopped     = -1        // the rate of a client that reads nothing

	sceneTime = 8 * time.Second  // how long a crowd stays at least; a stalled client can be disconnected meanwhile
	stuckTime = 15 * time.Second // a crowd that gets nothing for so long is stuck
)

func pick[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

// crowdPlay is the program of a seed.
type crowdPlay struct {
	t       *testing.T
	rng     *rand.Rand
	gateway *virtualGateway
	heavy   *virtualUser // a further client of the crowd's user

	keys, valueBytes int
	firstRev         int64 // the revision of the first key
	lastLease        int64
}

// crowdCall is a call that a crowd can make.
type crowdCall struct {
	method, route string // its paths in gRPC and in JSON
	isEndless     bool   // the first message counts as its answer
	queues        bool   // it joins the queue of a lock or an election, and needs a lease of its own
	// draw draws a shape. The result returns the request of that shape for a name and a lease.
	draw func(*crowdPlay) (request func(name []byte, lease int64) proto.Message)
}

func crowdCalls() []crowdCall {
	fixed := func(draw func(*crowdPlay) proto.Message) func(*crowdPlay) func([]byte, int64) proto.Message {
		return func(p *crowdPlay) func([]byte, int64) proto.Message {
			q := draw(p)
			return func([]byte, int64) proto.Message { return q }
		}
	}
	named := func(request func([]byte, int64) proto.Message) func(*crowdPlay) func([]byte, int64) proto.Message {
		return func(*crowdPlay) func([]byte, int64) proto.Message { return request }
	}
	ranges := fixed(func(p *crowdPlay) proto.Message { return p.drawRange() })
	leader := named(func(name []byte, _ int64) proto.Message { return &v3electionpb.LeaderRequest{Name: name} })
	return []crowdCall{
		{method: pb.KV_Range_FullMethodName, route: "kv/range", draw: ranges},
		{method: pb.KV_RangeStream_FullMethodName, draw: ranges},
		{method: pb.KV_Txn_FullMethodName, route: "kv/txn", draw: fixed((*crowdPlay).drawTxn)},
		{method: pb.KV_Put_FullMethodName, route: "kv/put", draw: fixed(func(p *crowdPlay) proto.Message {
			return &pb.PutRequest{Key: crowdKey(0), Value: make([]byte, p.valueBytes), PrevKv: true}
		})},
		{method: pb.KV_DeleteRange_FullMethodName, route: "kv/deleterange", draw: fixed(func(p *crowdPlay) proto.Message {
			q := p.drawRange()
			return &pb.DeleteRangeRequest{Key: q.Key, RangeEnd: q.RangeEnd, PrevKv: true}
		})},
		{method: pb.Watch_Watch_FullMethodName, route: "watch", isEndless: true, draw: fixed(func(p *crowdPlay) proto.Message {
			r := p.drawRange()
			q := &pb.WatchCreateRequest{Key: r.Key, RangeEnd: r.RangeEnd, StartRevision: pick(p.rng, 0, p.firstRev), PrevKv: r.KeysOnly}
			return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: q}}
		})},
		{method: pb.Lease_LeaseTimeToLive_FullMethodName, route: "lease/timetolive", draw: fixed(func(*crowdPlay) proto.Message {
			return &pb.LeaseTimeToLiveRequest{ID: grantedLease, Keys: true}
		})},
		{method: v3lockpb.Lock_Lock_FullMethodName, route: "lock/lock", queues: true, draw: named(func(name []byte, lease int64) proto.Message {
			return &v3lockpb.LockRequest{Name: name, Lease: lease}
		})},
		{
			method: v3electionpb.Election_Campaign_FullMethodName, route: "election/campaign", queues: true,
			draw: named(func(name []byte, lease int64) proto.Message {
				return &v3electionpb.CampaignRequest{Name: name, Lease: lease}
			}),
		},
		{method: v3electionpb.Election_Observe_FullMethodName, route: "election/observe", isEndless: true, draw: leader},
		{method: v3electionpb.Election_Leader_FullMethodName, route: "election/leader", draw: leader},
	}
}

func crowdKey(i int) []byte { return fmt.Appendf(nil, "key-%06d", i) }

func (p *crowdPlay) drawRange() *pb.RangeRequest {
	q := &pb.RangeRequest{Key: crowdKey(0), KeysOnly: p.rng.IntN(5) == 0, Serializable: p.rng.IntN(4) == 0}
	if keys := pick(p.rng, 1, p.keys/10, p.keys, p.keys); keys > 1 {
		q.RangeEnd = crowdKey(keys)
	}
	if p.rng.IntN(4) == 0 {
		q.SortOrder, q.SortTarget = pb.RangeRequest_DESCEND, pick(p.rng, pb.RangeRequest_KEY, pb.RangeRequest_MOD)
	}
	return q
}

func (p *crowdPlay) drawTxn() proto.Message {
	read := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: p.drawRange()}}
	q := &pb.TxnRequest{Success: slices.Repeat([]*pb.RequestOp{read}, pick(p.rng, 1, 2))}
	if p.rng.IntN(2) == 0 {
		q.Success = append(q.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("mark")}}})
	}
	return q
}

// startCrowdPlay starts the gateway of a seed, and adds the light user.
func startCrowdPlay(t *testing.T, c *extremes.Cluster, seed uint64) *crowdPlay {
	admin, err := client.Config{Secret: extremes.AdminSecret, DialContext: virtual.Dialer(t)}.Dial(t.Context(), c.Nodes[0].Addr)
	assert.Equal(t, nil, err)
	defer admin.Close()
	secret, err := rights.NewSecret("1", extremes.Secret)
	assert.Equal(t, nil, err)
	_, err = admin.Commit(t.Context(), new(client.Txn).Del("/ctl/quota"+extremes.Dir, client.Clobber).
		Set(rights.FilePath(lightUser), client.Clobber, []byte(secret.String()+"\nwrite "+extremes.Dir+"/**\n")))
	assert.Equal(t, nil, err)

	p := &crowdPlay{t: t, rng: rand.New(rand.NewPCG(seed, 2)), lastLease: grantedLease}
	p.gateway = startVirtualGateway(t, c, crowdMemory, p.rng.IntN(3) == 0)
	p.heavy = p.gateway.logIn(extremes.User)
	assert.Equal(t, nil, p.heavy.grant(grantedLease))
	p.valueBytes = pick(p.rng, 10, 1000, 20_000, 400_000)
	p.keys = max(pick(p.rng, 200_000, 1_000_000, 2_000_000)/(keyCost+p.valueBytes), 1)
	return p
}

// writeKeys writes all keys, with one lease.
func (p *crowdPlay) writeKeys() {
	q, value := new(pb.TxnRequest), make([]byte, p.valueBytes)
	for i := range p.keys {
		put := &pb.PutRequest{Key: crowdKey(i), Value: value, Lease: grantedLease}
		q.Success = append(q.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		if n := len(q.Success); n == 100 || n*p.valueBytes > 200_000 || i == p.keys-1 {
			answer, err := pb.NewKVClient(p.heavy).Txn(p.heavy.ctx, q)
			assert.Equal(p.t, nil, err)
			if q.Success = nil; n == i+1 {
				p.firstRev = answer.Header.Revision
			}
		}
	}
}

func (p *crowdPlay) newLease() int64 {
	p.lastLease++
	assert.Equal(p.t, nil, p.heavy.grant(p.lastLease))
	return p.lastLease
}

// crowd is many connections that make the same call.
type crowd struct {
	*crowdPlay
	call    crowdCall
	request func(name []byte, lease int64) proto.Message

	isJSON         bool
	width, perConn int
	names          int // the number of locks or elections
	rate           int // the bytes that a client reads in a second; 0: no limit
	leaving        int // how many clients leave together
	rewrites       bool

	members  []*member
	running  sync.WaitGroup
	received atomic.Int64 // the bytes that all clients have read
	failure  atomic.Pointer[error]
}

// member is one client of a crowd.
type member struct {
	net.Conn
	leases  []int64 // of its calls, if they queue
	open    atomic.Int64
	hasLeft atomic.Bool
}

func (p *crowdPlay) drawCrowd() *crowd {
	cr := &crowd{crowdPlay: p, call: pick(p.rng, crowdCalls()...)}
	cr.request, cr.isJSON = cr.call.draw(p), cr.call.route != "" && p.rng.IntN(3) == 0
	cr.width, cr.perConn = pick(p.rng, 5, 30, 100, 200), pick(p.rng, 1, 1, 4)
	calls := crowdReads / (p.keys * (keyCost + p.valueBytes))
	if cr.isJSON {
		cr.perConn, calls = 1, calls/2
	}
	cr.width = min(cr.width, calls)
	cr.perConn = max(min(cr.perConn, min(calls, 200)/cr.width), 1)
	cr.names, cr.rewrites = pick(p.rng, 1, 5), p.rng.IntN(2) == 0
	cr.rate = pick(p.rng, 0, 0, 0, 50<<10, stopped)
	cr.leaving = pick(p.rng, 0, cr.width/2, cr.width)
	return cr
}

func (cr *crowd) String() string {
	return fmt.Sprintf("%s {%.200v}, %d times on each of %d connections, of which %d leave "+
		"(JSON %t, TLS %t, %d names, rate %d, rewrites %t), with %d keys of %d bytes",
		cr.call.method, cr.request(nil, 0), cr.perConn, cr.width, cr.leaving,
		cr.isJSON, cr.gateway.tls != nil, cr.names, cr.rate, cr.rewrites, cr.keys, cr.valueBytes)
}

func (cr *crowd) name(i int) []byte { return fmt.Appendf(nil, "queue-%d", i%cr.names) }

// run plays the crowd's scene. Each lock and election has a holder at first, which releases it after the clients have left.
func (cr *crowd) run() error {
	defer cr.close()
	holder := cr.newLease()
	if err := cr.lead(holder, 0); err != nil {
		return err
	}
	if err := cr.start(); err != nil {
		return err
	}

	time.Sleep(time.Second)
	for n := 1; cr.rewrites && n <= 2; n++ {
		cr.writeKeys()
		if err := cr.lead(holder, n); err != nil {
			return err
		}
	}
	cr.leave(cr.members[:cr.leaving])
	if cr.call.queues {
		cr.revoke(holder)
	} else {
		defer cr.revoke(holder)
	}
	return cr.awaitAnswers()
}

// start connects all clients, and then lets them make their calls.
func (cr *crowd) start() error {
	for range cr.width {
		conn, err := cr.gateway.dial(crowdWindow)
		if err != nil {
			return err
		}
		m := &member{Conn: conn, leases: make([]int64, cr.perConn)}
		for i := range m.leases {
			if cr.call.queues {
				m.leases[i] = cr.newLease()
			}
		}
		cr.members = append(cr.members, m)
	}
	for i, m := range cr.members {
		m.open.Store(int64(cr.perConn))
		cr.running.Go(func() { cr.serve(m, cr.name(i)) })
	}
	return nil
}

// lead makes a lease the holder of each name, with a new value.
func (cr *crowd) lead(lease int64, n int) error {
	for i := range cr.names {
		q := &pb.PutRequest{Key: fmt.Appendf(cr.name(i), "/%x", lease), Value: make([]byte, cr.valueBytes+n), Lease: lease}
		if _, err := pb.NewKVClient(cr.heavy).Put(cr.heavy.ctx, q); err != nil {
			return fmt.Errorf("progress: a write of the crowd's user: %w", err)
		}
	}
	return nil
}

// leave closes connections together. As the manual advises, it then revokes the leases of the cancelled calls.
func (cr *crowd) leave(members []*member) {
	for _, m := range members {
		m.hasLeft.Store(true)
		m.Close()
	}
	time.Sleep(100 * time.Millisecond)
	for _, m := range members {
		cr.revoke(m.leases...)
	}
}

func (cr *crowd) revoke(leases ...int64) {
	for _, id := range leases {
		if id != 0 {
			_, _ = pb.NewLeaseClient(cr.heavy).LeaseRevoke(cr.heavy.ctx, &pb.LeaseRevokeRequest{ID: id}) // it can be gone already
		}
	}
}

func (cr *crowd) close() {
	cr.leave(cr.members[min(cr.leaving, len(cr.members)):])
	cr.running.Wait()
}

// awaitAnswers waits until the clients that read have all their answers. For slow ones, steady progress suffices.
func (cr *crowd) awaitAnswers() error {
	begun, progressed, received := time.Now(), time.Now(), int64(0)
	for ; ; time.Sleep(250 * time.Millisecond) {
		open := int64(0)
		for _, m := range cr.members[cr.leaving:] {
			open += m.open.Load()
		}
		if now := cr.received.Load(); now > received {
			progressed, received = time.Now(), now
		}
		switch failure := cr.failure.Load(); {
		case failure != nil:
			return fmt.Errorf("progress: %w", *failure)
		case cr.rate == 0 && open == 0, cr.leaving == cr.width:
			return nil
		case cr.rate != 0 && time.Since(begun) > sceneTime && (cr.rate == stopped || open == 0 || time.Since(progressed) < time.Second):
			return nil
		case time.Since(progressed) > stuckTime:
			return fmt.Errorf("progress: %d calls have no answer, and nothing has arrived for %v", open, stuckTime)
		}
	}
}

// serve makes the calls of one client, and reads their answers.
func (cr *crowd) serve(m *member, name []byte) {
	call := cr.callByGRPC
	if cr.isJSON {
		call = cr.callByJSON
	}
	if err := call(m, name); err != nil && !m.hasLeft.Load() {
		cr.failure.CompareAndSwap(nil, &err)
	}
}

// noteAnswer ends the call with the given index. A client that has got a lock releases it.
func (cr *crowd) noteAnswer(m *member, call int, refusal string) error {
	m.open.Add(-1)
	cr.revoke(m.leases[call])
	// The manual allows these errors: the cluster has a short history, and the user can have rules that deny some keys.
	allowed := []string{"the data for its response cannot be read", client.ErrTooLate.Error()}
	if cr.call.method == pb.KV_DeleteRange_FullMethodName {
		allowed = append(allowed, "permission denied")
	}
	if refusal != "" && !slices.ContainsFunc(allowed, func(text string) bool { return strings.Contains(refusal, text) }) {
		return fmt.Errorf("a call has failed: %s", refusal)
	}
	return nil
}

func (cr *crowd) callByGRPC(m *member, name []byte) error {
	c := &callConn{Conn: m.Conn, path: cr.call.method, token: cr.heavy.token, isStream: cr.call.method == pb.Watch_Watch_FullMethodName}
	err := c.writePreface(&pacedReader{crowd: cr, conn: m}, true)
	for _, lease := range m.leases {
		if err == nil {
			_, err = c.sendRequest(cr.request(name, lease), true)
		}
	}
	c.frames.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	isAnswered := make([]bool, cr.perConn)
	for err == nil && cr.rate != stopped {
		var f http2.Frame
		if f, err = c.frames.ReadFrame(); err != nil {
			return fmt.Errorf("a client that reads has lost its connection: %w", err)
		}
		refusal, isAnswer := "", cr.call.isEndless && f.Header().Type == http2.FrameData
		if headers, ok := f.(*http2.MetaHeadersFrame); ok && headers.StreamEnded() {
			isAnswer = true
			for _, field := range headers.Fields {
				if field.Name == "grpc-message" {
					refusal = field.Value
				}
			}
		}
		if call := int(f.Header().StreamID / 2); isAnswer && !isAnswered[call] {
			isAnswered[call], err = true, cr.noteAnswer(m, call, refusal)
		}
	}
	return err
}

func (cr *crowd) callByJSON(m *member, name []byte) error {
	body, err := protojson.Marshal(cr.request(name, m.leases[0]))
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(m, "POST /v3/%s HTTP/1.1\r\nHost: localhost\r\nAuthorization: %s\r\nContent-Length: %d\r\n\r\n%s",
		cr.call.route, cr.heavy.token, len(body), body)
	if err != nil || cr.rate == stopped {
		return err
	}
	answer, err := http.ReadResponse(bufio.NewReader(&pacedReader{crowd: cr, conn: m}), nil)
	switch {
	case err != nil:
		return fmt.Errorf("a client has lost its connection: %w", err)
	case answer.StatusCode != http.StatusOK:
		refusal, _ := io.ReadAll(answer.Body) // the status is enough to fail
		return cr.noteAnswer(m, 0, answer.Status+string(refusal))
	case cr.call.isEndless:
		m.open.Add(-1)
	}
	if _, err := io.Copy(io.Discard, answer.Body); err != nil {
		return fmt.Errorf("a client that reads has lost its connection: %w", err)
	}
	if cr.call.isEndless {
		return nil
	}
	return cr.noteAnswer(m, 0, "")
}

// pacedReader reads at the rate of a crowd.
type pacedReader struct {
	crowd *crowd
	conn  net.Conn
}

func (r *pacedReader) Read(p []byte) (int, error) {
	n, err := r.conn.Read(p)
	r.crowd.received.Add(int64(n))
	if rate := r.crowd.rate; rate > 0 {
		time.Sleep(time.Duration(n) * time.Second / time.Duration(rate))
	}
	return n, err
}

// checkCrowd runs a crowd next to the light user, and returns all violations of the properties.
func checkCrowd(c *extremes.Cluster, cr *crowd, light *virtualUser) error {
	cr.writeKeys()
	conns := 3 * cr.width // A client of this file has larger buffers than those of package extremes.
	var crowdErr, lightErr error
	peakErr := c.CheckPeak(conns, func() {
		ctx, stop := context.WithCancel(light.ctx)
		var working sync.WaitGroup
		working.Go(func() { lightErr = light.work(ctx, "light") })
		crowdErr = cr.run()
		stop()
		working.Wait()
	})
	if lightErr != nil {
		lightErr = fmt.Errorf("light: %w", lightErr)
	}
	time.Sleep(time.Second) // the gateway notices the closed connections
	afterErr := cr.heavy.runErrands("heavy")
	if afterErr == nil {
		afterErr = cr.readAll()
	}
	if afterErr != nil {
		afterErr = fmt.Errorf("afterwards: %w", afterErr)
	}
	return errors.Join(peakErr, crowdErr, lightErr, afterErr)
}

// readAll reads all keys, which takes a turn unless they are few.
func (p *crowdPlay) readAll() error {
	ctx, cancel := context.WithTimeout(p.heavy.ctx, lightDelay)
	defer cancel()
	q := &pb.RangeRequest{Key: []byte("key-"), RangeEnd: []byte(clientv3.GetPrefixRangeEnd("key-"))}
	_, err := pb.NewKVClient(p.heavy).Range(ctx, q)
	return err
}

// This test is not parallel, because it measures the whole process.
func TestExtremeCallsOfCrowds(t *testing.T) {
	testenv.SkipIfRace(t)
	testenv.SkipIfShort(t)
	modeltest.Run(t, 1, func(t *testing.T, seed uint64) {
		virtual.Run(t, func(t *testing.T) {
			c := extremes.Start(t, seed+1) // the cluster of seed 0 is among the slowest
			p := startCrowdPlay(t, c, seed)
			light := p.gateway.logIn(lightUser)
			p.writeKeys()
			for range 3 {
				cr := p.drawCrowd()
				t.Log(cr)
				if err := checkCrowd(c, cr, light); err != nil {
					t.Fatal(err)
				}
			}
		})
	})
}
