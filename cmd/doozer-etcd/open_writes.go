package main

import (
	"context"
	"net/netip"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/proto"

	"github.com/ha/doozer/internal/load"
)

// Each user has one connection to the cluster, and so have all clients without a user. The node lets
// users take turns, but keeps the order within a connection. So each client here gets only a part of
// that connection, and its further writes wait where they delay no other client, and no renewal.
const (
	openPerAddress = 4 << 20 // bytes of one user's writes
	openPerConn    = 2 << 20
	smallWrite     = 512 // smaller ones never wait
)

// writeSource is a user at an address, or on one connection from there.
type writeSource struct {
	user string
	host netip.Addr
	conn *portConn
}

// writeBudget limits the open bytes of a writeSource.
type writeBudget struct {
	bytes          *semaphore.Weighted
	calls, waiting int64 // portConn.beginCall limits them
}

// openWrites has the budgets that are in use. The zero value is ready for use.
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

// begin waits until a client's request may go to the cluster. end has to follow, also after an error.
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

// reserve is begin for one budget.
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

// rows returns the clients whose writes wait.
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
