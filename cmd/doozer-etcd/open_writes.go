package main

import (
	"context"
	"net/netip"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/proto"

	"github.com/ha/doozer/internal/api/load"
)

// These constants limit the bytes of writes in flight. All clients of one user share one connection to
// the cluster, as do all clients without a user. The node is fair between users, but keeps the order
// within a connection. So each client may fill only a part of the shared connection. Its further writes
// wait in the gateway, where they delay neither other clients nor lease renewals.
const (
	openPerAddress = 4 << 20 // the most bytes of writes in flight for one user at one IP address
	openPerConn    = 2 << 20
	smallWrite     = 512 // writes of fewer bytes are not limited
)

// writeSource identifies the owner of a writeBudget: a user at an IP address or, if conn is set, on a
// single connection.
type writeSource struct {
	user string
	host netip.Addr
	conn *portConn
}

// writeBudget limits the bytes of a writeSource's writes in flight.
type writeBudget struct {
	bytes *semaphore.Weighted
	// calls counts the calls that hold or await bytes, and waiting counts the blocked calls.
	// portConn.beginCall bounds both.
	calls, waiting int64
}

// openWrites limits each client's writes in flight. It holds a budget for each client that is writing.
// The zero value is ready for use.
type openWrites struct {
	mu      sync.Mutex
	budgets map[writeSource]*writeBudget
}

// writeSize returns the size of a request that may write values, or 0.
func writeSize(request any) int64 {
	switch q := request.(type) {
	case *pb.PutRequest:
		return int64(len(q.Key) + len(q.Value))
	case *pb.TxnRequest:
		return int64(proto.Size(q))
	}
	return 0
}

// begin waits until the request fits into its client's budgets for writes in flight. The caller must
// call end afterwards, even after an error.
func (w *openWrites) begin(ctx context.Context, from *sender) (end func(), err error) {
	size := min(writeSize(from.request), openPerConn/2)
	if size < smallWrite {
		return func() {}, nil
	}
	endConn, err := w.reserve(ctx, writeSource{from.user, from.conn.host, from.conn}, size, openPerConn)
	if err != nil {
		return endConn, err
	}
	endAddress, err := w.reserve(ctx, writeSource{from.user, from.conn.host, nil}, size, openPerAddress)
	return func() { endAddress(); endConn() }, err
}

// reserve waits until it can take size bytes from the budget of from, whose capacity is limit. The
// caller must call end afterwards, even after an error.
func (w *openWrites) reserve(ctx context.Context, from writeSource, size, limit int64) (end func(), err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.budgets == nil {
		w.budgets = make(map[writeSource]*writeBudget)
	}
	b := w.budgets[from]
	if b == nil {
		b = &writeBudget{bytes: semaphore.NewWeighted(limit)}
		w.budgets[from] = b
	}

	b.calls++
	if !b.bytes.TryAcquire(size) {
		b.waiting++
		w.mu.Unlock()
		err = b.bytes.Acquire(ctx, size)
		w.mu.Lock()
		b.waiting--
	}
	return func() {
		if err == nil {
			b.bytes.Release(size)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		if b.calls--; b.calls == 0 {
			delete(w.budgets, from)
		}
	}, err
}

// rows returns rows of the load report for the clients whose writes are waiting.
func (w *openWrites) rows() (rows []load.Row) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for from, b := range w.budgets {
		if b.waiting > 0 {
			rows = append(rows, load.Row{User: from.user, Addr: from.host.String(), Waiting: b.waiting})
		}
	}
	return rows
}
