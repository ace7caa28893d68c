package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/proto/secure"
)

// busyPause is the time between two rounds of a worker, and between its attempts to connect.
const busyPause = 5 * time.Millisecond

// busyClient is a program that uses all gateways of a cluster without pause, with TLS and as the
// cluster's user. It has etcd's Go client, with a watch and a session, and a client of the JSON API.
type busyClient struct {
	t        *testing.T
	gateways []string
	etcd     *clientv3.Client
	web      *http.Client
	session  *concurrency.Session

	mu       sync.Mutex
	rounds   map[string]int  // the successful rounds of each worker
	failures []error         // the failed calls
	ids      map[uint64]bool // the cluster IDs in all answers
	written  map[int64]bool  // the revisions of the acknowledged writes
	watched  map[int64]int   // how often the watch has reported each revision
	isOld    map[string]bool // by address: the gateway is of the latest release, and has yet to be upgraded
}

// startBusyClient starts the program, which runs until the test ends.
func startBusyClient(t *testing.T, c *testcluster.Cluster) *busyClient {
	ctx, cancel := context.WithCancel(patientContext(t))
	secured := tlsOf(t, secure.Files{CA: c.CA})
	b := &busyClient{
		t: t, gateways: c.PortAddrs("-etcd"), web: newWebClient(secured),
		rounds: make(map[string]int), ids: make(map[uint64]bool), written: make(map[int64]bool), watched: make(map[int64]int),
		isOld: make(map[string]bool),
	}
	name, password, _ := strings.Cut(c.User.Secret, ":")
	var err error
	b.etcd, err = clientv3.New(clientv3.Config{
		Endpoints: b.gateways, TLS: secured, Username: name, Password: password, DialTimeout: patience, Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithStatsHandler(attemptTracer{b})},
	})
	assert.Equal(t, nil, err)
	var running sync.WaitGroup
	t.Cleanup(func() { cancel(); b.etcd.Close(); running.Wait(); b.web.CloseIdleConnections() })

	b.session = newSession(ctx, t, b.etcd)
	_, err = b.etcd.Put(ctx, "/app/held", "", clientv3.WithLease(b.session.Lease()))
	assert.Equal(t, nil, err)
	changes := b.etcd.Watch(ctx, "/app/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	assert.T(t, (<-changes).Created)
	running.Go(func() { b.follow(ctx, changes) })

	token, rootToken := b.logInByJSON(ctx, name, password), b.logInByJSON(ctx, rootUser, c.Admin.Secret)
	workers := map[string]func(context.Context) error{"put": b.put, "swap": b.swap, "lease": b.useLease}
	for i, addr := range b.gateways {
		workers[fmt.Sprint("JSON at gateway ", i)] = func(ctx context.Context) error { return b.putByJSON(ctx, addr, token) }
		// The watches have another user, so that the workers' user is idle at some gateways.
		running.Go(func() { b.holdJSONWatch(ctx, addr, rootToken) })
	}
	for name := range workers {
		b.rounds[name] = 0
	}
	for name, round := range workers {
		running.Go(func() { b.repeat(ctx, name, round) })
	}
	b.awaitWork()
	return b
}

// errNotServing means that a gateway has not taken a call, so that a client can safely try the next one.
var errNotServing = errors.New("the gateway is not serving")

// newWebClient returns an HTTP/1 client whose failures to connect match errNotServing.
func newWebClient(secured *tls.Config) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DialTLSContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := (&tls.Dialer{Config: secured}).DialContext(ctx, network, addr)
			if err != nil {
				return nil, errors.Join(errNotServing, err)
			}
			return conn, nil
		},
	}}
}

// repeat runs the rounds of a worker until ctx ends.
func (b *busyClient) repeat(ctx context.Context, worker string, round func(context.Context) error) {
	for wait.Sleep(ctx, busyPause) {
		var oldFailed atomic.Bool
		err := round(context.WithValue(ctx, oldFailedKey{}, &oldFailed))
		if err != nil && oldFailed.Load() {
			err = fmt.Errorf("%w: %w", errAtOldGateway, err)
		}
		b.mu.Lock()
		if err == nil {
			b.rounds[worker]++
		} else if !errors.Is(err, errNotServing) {
			b.failures = append(b.failures, fmt.Errorf("%s, %s: %w", time.Now().Format(time.StampMilli), worker, err))
		}
		b.mu.Unlock()
	}
}

// errAtOldGateway marks the failure of a round in which an old gateway has failed a call. The last error of
// the round can come from any gateway: a repeated revoke, for example, finds no lease.
var errAtOldGateway = errors.New("an old gateway has failed a call")

// The keys of values in a context.
type (
	oldFailedKey struct{} // an *atomic.Bool for each round: an old gateway has failed a call
	sentToOldKey struct{} // an *atomic.Bool for each attempt of a gRPC call: it went to an old gateway
)

// setOld records whether a gateway is of the latest release.
func (b *busyClient) setOld(gateway int, isOld bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isOld[b.gateways[gateway]] = isOld
}

func (b *busyClient) isOldAt(addr string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.isOld[addr]
}

// noteOldFailure records that an old gateway has failed a call in the round of ctx.
func noteOldFailure(ctx context.Context) {
	if failed, ok := ctx.Value(oldFailedKey{}).(*atomic.Bool); ok {
		failed.Store(true)
	}
}

// attemptTracer is a stats.Handler that finds the attempts of gRPC calls that fail at an old gateway.
type attemptTracer struct{ *busyClient }

func (attemptTracer) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context {
	return context.WithValue(ctx, sentToOldKey{}, new(atomic.Bool))
}

func (a attemptTracer) HandleRPC(ctx context.Context, event stats.RPCStats) {
	sentToOld := ctx.Value(sentToOldKey{}).(*atomic.Bool)
	switch event := event.(type) {
	case *stats.OutHeader:
		sentToOld.Store(a.isOldAt(event.RemoteAddr.String()))
	case *stats.End:
		// The client itself cancels the stream of a successful renewal.
		if event.Error != nil && ctx.Err() == nil && sentToOld.Load() {
			noteOldFailure(ctx)
		}
	}
}

func (attemptTracer) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

func (attemptTracer) HandleConn(context.Context, stats.ConnStats) {}

// note records the header of an answer.
func (b *busyClient) note(h *pb.ResponseHeader, isWrite bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ids[h.GetClusterId()] = true
	if isWrite {
		b.written[h.GetRevision()] = true
	}
}

func (b *busyClient) put(ctx context.Context) error {
	a, err := b.etcd.Put(ctx, "/app/put", "", clientv3.WithPrevKV())
	if err == nil {
		b.note(a.Header, true)
	}
	return err
}

// swap reads a key, and writes it unless it has changed.
func (b *busyClient) swap(ctx context.Context) error {
	const key = "/app/swap"
	read, err := b.etcd.Get(ctx, key)
	if err != nil {
		return err
	}
	b.note(read.Header, false)
	var rev int64
	for _, kv := range read.Kvs {
		rev = kv.ModRevision
	}
	a, err := b.etcd.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", rev)).Then(clientv3.OpPut(key, "")).Commit()
	if err != nil {
		return err
	}
	if b.note(a.Header, a.Succeeded); !a.Succeeded {
		return errors.New("the key has changed, although no other worker writes it")
	}
	return nil
}

// useLease grants, renews and revokes a lease.
func (b *busyClient) useLease(ctx context.Context) error {
	lease, err := b.etcd.Grant(ctx, int64(patience.Seconds()))
	if err != nil {
		return err
	}
	b.note(lease.ResponseHeader, false)
	if _, err = b.etcd.KeepAliveOnce(ctx, lease.ID); err == nil {
		_, err = b.etcd.Revoke(ctx, lease.ID)
	}
	return err
}

// follow records the answers of the watch.
func (b *busyClient) follow(ctx context.Context, changes clientv3.WatchChan) {
	var last clientv3.WatchResponse
	for last = range changes {
		if last.Err() != nil {
			continue
		}
		b.note(last.Header, false)
		b.mu.Lock()
		for _, ev := range last.Events {
			b.watched[ev.Kv.ModRevision]++
		}
		b.mu.Unlock()
	}
	if ctx.Err() == nil {
		b.t.Errorf("the watch has ended: %v", last.Err())
	}
}

// callJSON sends a call to the JSON API, and returns the whole answer.
func (b *busyClient) callJSON(ctx context.Context, addr, token, path, body string) ([]byte, error) {
	q, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+addr+"/v3/"+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	q.Header.Set("Authorization", token)
	resp, err := b.web.Do(q)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	switch {
	case strings.Contains(string(text), "doozer-etcd waits for its cluster"):
		return nil, errNotServing
	case resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("%s: %s", resp.Status, text)
	}
	return text, err
}

// logInByJSON returns a token.
func (b *busyClient) logInByJSON(ctx context.Context, name, password string) string {
	text, err := b.callJSON(ctx, b.gateways[0], "", "auth/authenticate", fmt.Sprintf(`{"name":%q,"password":%q}`, name, password))
	assert.Equal(b.t, nil, err)
	var answer struct{ Token string }
	assert.Equal(b.t, nil, json.Unmarshal(text, &answer))
	return answer.Token
}

func (b *busyClient) putByJSON(ctx context.Context, addr, token string) error {
	isOld := b.isOldAt(addr)
	text, err := b.callJSON(ctx, addr, token, "kv/put", encodeKeys(`{"key":"</app/json>"}`))
	if err != nil {
		if isOld {
			noteOldFailure(ctx)
		}
		return err
	}
	a := new(pb.PutResponse)
	if err = protojson.Unmarshal(text, a); err == nil {
		b.note(a.Header, true)
	}
	return err
}

// holdJSONWatch keeps a watch open at a gateway, as Patroni does. Each stop of the gateway ends the watch.
func (b *busyClient) holdJSONWatch(ctx context.Context, addr, token string) {
	for wait.Sleep(ctx, 10*busyPause) {
		_, _ = b.callJSON(ctx, addr, token, "watch", encodeKeys(`{"create_request":{"key":"</quiet>"}}`))
	}
}

// awaitWork waits until each worker has made further rounds. That takes answers from all gateways.
func (b *busyClient) awaitWork() {
	b.t.Helper()
	b.mu.Lock()
	for worker := range b.rounds {
		b.rounds[worker] = 0
	}
	b.mu.Unlock()
	poll.Limit(patience).UntilNil(b.t, "all workers make progress", func() error {
		b.mu.Lock()
		defer b.mu.Unlock()
		for worker, rounds := range b.rounds {
			if rounds < 10 {
				return fmt.Errorf("%s has made %d rounds: %w", worker, rounds, errors.Join(b.failures...))
			}
		}
		return nil
	})
}

// checkAfter waits until the program works again after an event. It checks that the program has only
// ever seen one cluster ID, that the watch has reported each write once, and that the session lives. It
// returns the calls that have failed since the last check.
func (b *busyClient) checkAfter(event string) (failures []error) {
	b.t.Helper()
	b.awaitWork()
	b.mu.Lock()
	written := b.written
	b.written = make(map[int64]bool)
	b.mu.Unlock()

	ctx := patientContext(b.t)
	last, err := b.etcd.Put(ctx, "/app/last", "")
	assert.Equal(b.t, nil, err, event)
	held, err := b.etcd.Get(ctx, "/app/held")
	assert.T(b.t, err == nil && held.Count == 1, event, err)
	assert.Equal(b.t, nil, b.session.Ctx().Err(), event)
	poll.Limit(patience).Until(b.t, "the watch has caught up", func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		return b.watched[last.Header.Revision] > 0 || b.t.Failed()
	})

	b.mu.Lock()
	defer b.mu.Unlock()
	for rev := range written {
		assert.Equal(b.t, 1, b.watched[rev], event, rev)
	}
	assert.T(b.t, len(b.ids) == 1 && !b.ids[0], event, b.ids)
	failures, b.failures = b.failures, nil
	b.t.Logf("%s: %d writes, %d failed calls", event, len(written), len(failures))
	if len(failures) > 0 {
		b.t.Log("the first:", failures[0])
	}
	return failures
}
