package main

import (
	"context"
	"errors"
	"math"
	"slices"
	"sort"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
)

// As etcd with its default settings, the program looks for a majority each second, and ends streams
// that require one after 3 s without.
const (
	majorityEvery = time.Second
	majorityLost  = 3 * time.Second
)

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
func newMajority(ctx context.Context, c *client.Client, times *timeline) *majority {
	m := new(majority)
	m.begin()
	go m.follow(ctx, func(ctx context.Context) error {
		asked := time.Now()
		rev, err := c.Rev(ctx)
		if err == nil {
			times.note(rev, asked, time.Now())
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
		limited, cancel := context.WithTimeout(ctx, majorityLost)
		err := ask(limited)
		cancel()
		switch {
		case err == nil,
			errors.Is(err, client.ErrPermission): // then another secret is needed, and no majority is missing
			answered = time.Now()
			if m.current().Err() != nil {
				m.begin()
			}
		case time.Since(answered) >= majorityLost && ctx.Err() == nil:
			m.lost(errNoLeader)
		}
	}
}

// localAfter is how long a call that needs no majority waits for one.
const localAfter = time.Second

// bestView returns a view of the latest revision. If no majority answers soon, it is one of the
// node's own copy: operators ask for the status or a snapshot just then, and etcd answers them.
func (m *majority) bestView(ctx context.Context, keys *keyStore) (*view, error) {
	if m.current().Err() == nil {
		limited, cancel := context.WithTimeout(ctx, localAfter)
		defer cancel()
		if is, err := keys.latest(limited).state(); err == nil {
			v := keys.latest(ctx)
			v.choose(is)
			return v, nil
		}
	}
	v := keys.latest(ctx, client.Local())
	_, err := v.state()
	v.opts = append(v.opts, client.Local())
	return v, err
}

// bestHeader returns the header for bestView.
func (m *majority) bestHeader(ctx context.Context, keys *keyStore) (*pb.ResponseHeader, error) {
	v, err := m.bestView(ctx, keys)
	return keys.header(v.is.Changed), err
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
	return receiveUntil(s.ctx, func() error { return s.ServerStream.RecvMsg(m) })
}

// receiveUntil returns the result of receive, or the cause of ctx if that ends first. Then receive
// continues until the call of its stream ends.
func receiveUntil(ctx context.Context, receive func() error) error {
	received := make(chan error, 1)
	go func() { received <- receive() }()
	select {
	case err := <-received:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// maxMarks limits the memory of a timeline. Beyond it, the older half is less exact.
const maxMarks = 4096

// timeline tells the age of a change by the clock of this machine alone, since those of others may
// be wrong. It remembers when the cluster reached which revision.
type timeline struct {
	mu    sync.Mutex
	marks []mark // their revisions and times rise

	answered time.Time // when the cluster has last answered
	outages  []outage  // the latest maxOutages
}

// outage is a time between two answers of the cluster that is longer than majorityLost.
type outage struct{ from, to time.Time }

const maxOutages = 256

// outageSince returns for how long the cluster has not answered since a time. That includes an
// outage whose end the timeline has not noted yet.
func (t *timeline) outageSince(since time.Time) (total time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.outagesUntil(time.Now()) {
		total += max(min(o.to.Sub(o.from), o.to.Sub(since)), 0)
	}
	return total
}

// outagesUntil returns the outages if the cluster answers at a time. The caller holds t.mu.
func (t *timeline) outagesUntil(answered time.Time) []outage {
	if t.answered.IsZero() || answered.Sub(t.answered) <= majorityLost {
		return t.outages
	}
	return append(t.outages[max(len(t.outages)+1-maxOutages, 0):], outage{t.answered, answered})
}

// mark says when the cluster was at a revision.
type mark struct {
	rev int64

	// The cluster had reached it at the first time, and was not beyond it at the last one, which
	// can be earlier.
	first, last time.Time
}

// note takes an answer of the cluster: its revision, when it was asked for that, and when it
// answered.
func (t *timeline) note(rev int64, asked, answered time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.outages, t.answered = t.outagesUntil(answered), answered
	if n := len(t.marks); n > 0 && rev <= t.marks[n-1].rev {
		if rev == t.marks[n-1].rev {
			t.marks[n-1].last = asked
		}
		return
	}
	if len(t.marks) == maxMarks {
		for i := range maxMarks / 4 {
			t.marks[i] = t.marks[2*i]
		}
		t.marks = slices.Delete(t.marks, maxMarks/4, maxMarks/2)
	}
	t.marks = append(t.marks, mark{rev, answered, asked})
}

// bounds returns the least and the greatest age that a change at a revision can have now.
func (t *timeline) bounds(rev int64, now time.Time) (least, most time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := sort.Search(len(t.marks), func(i int) bool { return t.marks[i].rev >= rev })
	most = math.MaxInt64
	if i < len(t.marks) {
		least = now.Sub(t.marks[i].first)
	}
	if i > 0 {
		most = now.Sub(t.marks[i-1].last)
	}
	return least, most
}
