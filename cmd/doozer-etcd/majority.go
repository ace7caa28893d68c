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

// As etcd with its default settings, the program looks for a majority each second, and ends streams
// that require one after keyspace.MajorityLost without.
const majorityEvery = time.Second

// majority knows whether a majority of the cluster answers. Clients can require that for a call;
// etcd calls it a leader. Such a call ends when the majority is lost, and the client changes to
// another server.
type majority struct {
	mu    sync.Mutex
	there context.Context // ends with errNoLeader when the majority is lost
	lost  context.CancelCauseFunc
}

var errNoLeader = rpctypes.ErrGRPCNoLeader

// newMajority follows the state of a cluster until ctx ends, and notes its revisions in times.
func newMajority(ctx context.Context, c *client.Client, times *keyspace.Timeline) *majority {
	m := new(majority)
	m.begin()
	go m.follow(ctx, func(ctx context.Context) error {
		asked := time.Now()
		rev, err := c.Rev(ctx, client.Probe())
		if err == nil {
			times.Note(rev, asked, time.Now())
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

// follow asks the cluster again and again until ctx ends.
func (m *majority) follow(ctx context.Context, ask func(context.Context) error) {
	for answered := time.Now(); ctx.Err() == nil; wait.Sleep(ctx, majorityEvery) {
		limited, cancel := context.WithTimeout(ctx, keyspace.MajorityLost)
		err := ask(limited)
		cancel()
		switch {
		case err == nil,
			errors.Is(err, client.ErrPermission): // then another secret is needed, and no majority is missing
			answered = time.Now()
			if m.current().Err() != nil {
				m.begin()
			}
		case time.Since(answered) >= keyspace.MajorityLost && ctx.Err() == nil:
			m.lost(errNoLeader)
		}
	}
}

// localAfter is how long a call that needs no majority waits for one.
const localAfter = time.Second

// bestView returns a view of the latest revision. If no majority answers soon, it is one of the
// node's own copy: operators ask for the status or a snapshot just then, and etcd answers them.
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
	v := keys.Latest(ctx, client.Local())
	_, err := v.State()
	v.Opts = append(v.Opts, client.Local())
	return v, err
}

// bestHeader returns the header for bestView.
func (m *majority) bestHeader(ctx context.Context, keys *keyspace.Store) (*pb.ResponseHeader, error) {
	v, err := m.bestView(ctx, keys)
	return keys.Header(v.Is.Changed), err
}

// isRequired reports whether a client requires a majority for a call.
func isRequired(ctx context.Context) bool {
	values := metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey)
	return len(values) > 0 && values[0] == rpctypes.MetadataHasLeader
}

// answer lets a service answer a call with a stream. If its client requires a majority, it also
// ends when that is lost.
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

// endingStream is a stream that ends with a context.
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
