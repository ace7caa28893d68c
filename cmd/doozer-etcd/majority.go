package main

import (
	"context"
	"errors"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/sys/wait"
)

// majorityEvery is how often the gateway checks that the cluster has a quorum. Streams that require a
// quorum end after keyspace.MajorityLost without an answer. Both times match etcd's defaults. The check
// is a read, so it keeps an otherwise idle cluster from lowering its heartbeat rate.
const majorityEvery = time.Second

// majority tracks whether the cluster has a quorum. A client can require a quorum for a call, with
// etcd's "require leader" option. Such a call ends when the quorum is lost, so that the client switches
// to another server.
type majority struct {
	mu    sync.Mutex
	there context.Context // canceled with errNoLeader when the quorum is lost
	lost  context.CancelCauseFunc

	// probed, if not nil, gets the error of each probe, and errNoLeader while the quorum is lost.
	probed func(ctx context.Context, probe, lost error)
}

var errNoLeader = rpctypes.ErrGRPCNoLeader

// newMajority starts to monitor the cluster's quorum until ctx ends. It records the revisions that it
// sees in times, and calls probed after each probe.
func newMajority(ctx context.Context, c *client.Client, times *keyspace.Timeline, probed func(context.Context, error, error)) *majority {
	m := &majority{probed: probed}
	m.begin()
	times.NoteQuorum(time.Now()) // the gateway has just opened its keys
	go m.follow(ctx, func(ctx context.Context) error {
		asked := time.Now()
		rev, err := c.Rev(ctx, client.Probe())
		if err == nil {
			times.Note(rev, asked, time.Now())
		} else if errors.Is(err, client.ErrPermission) {
			times.NoteQuorum(time.Now())
		}
		return err
	})
	return m
}

func (m *majority) begin() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.there, m.lost = context.WithCancelCause(context.Background())
}

func (m *majority) current() context.Context {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.there
}

// follow probes the cluster with ask every majorityEvery, and updates m, until ctx ends.
func (m *majority) follow(ctx context.Context, ask func(context.Context) error) {
	for answered := time.Now(); ctx.Err() == nil; wait.Sleep(ctx, majorityEvery) {
		limited, cancel := context.WithTimeout(ctx, keyspace.MajorityLost)
		err := ask(limited)
		cancel()
		switch {
		case err == nil,
			errors.Is(err, client.ErrPermission): // a refused secret does not mean that the quorum is lost
			answered = time.Now()
			if m.current().Err() != nil {
				m.begin()
			}
		case time.Since(answered) >= keyspace.MajorityLost && ctx.Err() == nil:
			m.lost(errNoLeader)
		}
		if m.probed != nil {
			m.probed(ctx, err, context.Cause(m.current()))
		}
	}
}

// localAfter is how long bestView waits for a quorum before it reads the connected node's local state.
const localAfter = time.Second

// bestView returns a view of the latest revision. If no quorum answers soon, the view shows the
// connected node's local state. Operators need the status or a snapshot especially during an outage, and
// etcd provides them then.
func (m *majority) bestView(ctx context.Context, keys *keyspace.Store) (*keyspace.View, error) {
	if m.current().Err() == nil {
		limited, cancel := context.WithTimeout(ctx, localAfter)
		defer cancel()
		if is, err := keys.Latest(limited).State(); err == nil {
			v := keys.Latest(ctx)
			v.Choose(is)
			return v, nil
		}
	}
	v := keys.Local(ctx)
	_, err := v.State()
	v.Opts = append(v.Opts, client.Local())
	return v, err
}

// bestHeader returns a response header with the revision of the latest change of a key. Without a
// quorum, it uses the latest change that the connected node knows.
func (m *majority) bestHeader(ctx context.Context, keys *keyspace.Store) (*pb.ResponseHeader, error) {
	v, err := m.bestView(ctx, keys)
	return v.Header(v.Is.Changed), err
}

// isRequired reports whether a call has etcd's "require leader" option, which here requires a quorum.
func isRequired(ctx context.Context) bool {
	values := metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey)
	return len(values) > 0 && values[0] == rpctypes.MetadataHasLeader
}

// answer runs the handler of a streaming call. If the client requires a quorum, the stream ends with
// errNoLeader when the quorum is lost.
func (m *majority) answer(service any, stream grpc.ServerStream, handle grpc.StreamHandler) error {
	if !isRequired(stream.Context()) {
		return handle(service, stream)
	}
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	stop := context.AfterFunc(m.current(), func() { cancel(errNoLeader) })
	defer stop()
	err := handle(service, &endingStream{stream, ctx})
	if context.Cause(ctx) == errNoLeader {
		return errNoLeader
	}
	return err
}

// endingStream is a gRPC stream whose RecvMsg returns early when ctx ends.
type endingStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context implements grpc.ServerStream.
func (s *endingStream) Context() context.Context { return s.ctx }

// RecvMsg implements grpc.ServerStream.
func (s *endingStream) RecvMsg(m any) error {
	return keyspace.ReceiveUntil(s.ctx, func() error { return s.ServerStream.RecvMsg(m) })
}
