package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/meta/watchers"
	"github.com/ha/doozer/internal/text/etcdkey"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file lists the watches of the whole cluster, and forwards mirrors' reports to the nodes of their streams. As
// in load.go, each call has a new connection, and neither the loop nor a link takes part.

var errNoWatchers = errors.New("the node lists no watchers: it is waiting for its cluster, or its release is too old")

// Watchers implements api.Node.
func (n *node) Watchers(request context.Context, q *proto.WatchersQuery) *proto.Watchers {
	ctx, cancel := context.WithCancel(n.life.ctx) // The node's context selects the network to dial on.
	defer cancel()
	defer context.AfterFunc(request, cancel)()

	addrs := n.otherNodeAddrs()
	parts := make([]*proto.Watchers, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		asking.Go(func() {
			var err error
			if parts[i], err = n.callWatchers(ctx, addr, q, nil); err != nil {
				why := strings.TrimPrefix(err.Error(), addr+": ")
				parts[i] = &proto.Watchers{Silent: []*proto.SilentNode{{Addr: addr, Error: strings.ToValidUTF8(why, "?")}}}
			}
		})
	}
	list := n.ownWatchers(ctx, q)
	asking.Wait()

	for _, part := range parts {
		list.Watchers, list.Silent = append(list.Watchers, part.Watchers...), append(list.Silent, part.Silent...)
	}
	list.Watchers, list.Silent = watchers.Merge(list.Watchers), append(list.Silent, n.left.silent()...)
	slices.SortFunc(list.Silent, func(a, b *proto.SilentNode) int { return strings.Compare(a.Addr, b.Addr) })
	return list
}

// ownWatchers returns the watches at all ports of this node.
func (n *node) ownWatchers(ctx context.Context, q *proto.WatchersQuery) *proto.Watchers {
	var etcdRows []*proto.Watcher
	var etcdErr error
	var asking sync.WaitGroup
	asking.Go(func() { etcdRows, etcdErr = n.etcdWatchers(ctx, q.Paths) })
	rows, err := n.limits.Followers.Look(ctx, n.st, q)
	asking.Wait()

	list := &proto.Watchers{Rev: q.Rev, Watchers: append(rows, etcdRows...)}
	for _, err := range []error{err, etcdErr, n.checkKnowsDepartures(q)} {
		if err != nil {
			list.Silent = append(list.Silent, &proto.SilentNode{Addr: n.me.Addr, Error: err.Error()})
		}
	}
	for _, w := range list.Watchers {
		w.Node = n.me.Addr
	}
	return list
}

// etcdWatchers returns the watches of the clients of the node's doozer-etcd. It asks that program only about paths
// with etcd's keys, so that its failure leaves the lists of all other paths complete.
func (n *node) etcdWatchers(ctx context.Context, paths []string) ([]*proto.Watcher, error) {
	paths = slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		return path != "/" && !strings.HasPrefix(path+"/", etcdkey.Dir+"/")
	})
	if n.cfg.EtcdWatches == nil || len(paths) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, handshake.Timeout/2) // The node that has asked this one waits for longer.
	defer cancel()
	rows, err := n.cfg.EtcdWatches(ctx, paths)
	for _, w := range rows {
		w.Port = load.Etcd
	}
	return rows, err
}

var errJustRestarted = errors.New("the node has just restarted, and its former clients may still be looking for a node")

// checkKnowsDepartures returns an error if a query asks for the mirrors that have left, and those of this node's
// predecessor may still be between two nodes. No node lists these, so a wait would end without them.
func (n *node) checkKnowsDepartures(q *proto.WatchersQuery) error {
	if q.GoneMs > 0 && time.Since(n.restartedAt) < watchers.RestartTime {
		return errJustRestarted
	}
	return nil
}

// hasPredecessor reports whether another node is registered with the address of me.
func hasPredecessor(v store.View, me *handshake.Identity) bool {
	for id := range registry.Nodes(v) {
		if id != me.ID && registry.Addr(v, id) == me.Addr {
			return true
		}
	}
	return false
}

// callWatchers sends a query or reports to the node at addr, and returns its answer.
func (n *node) callWatchers(
	ctx context.Context, addr string, q *proto.WatchersQuery, reports []*proto.ForwardedReport,
) (*proto.Watchers, error) {
	begun, hello := time.Now(), n.me.Hello()
	hello.Want, hello.Watchers = handshake.NoLink, true
	conn, _, err := handshake.Dial(ctx, addr, n.me, hello)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	call := &proto.WatchersCall{Reports: reports}
	if q != nil {
		call.Query = &proto.WatchersQuery{Paths: q.Paths, Rev: q.Rev, AskMs: q.AskMs}
		if q.GoneMs > 0 { // The other node counts back from the arrival of the query, which takes less than the dial.
			call.Query.GoneMs = max(q.GoneMs, q.GoneMs+2*time.Since(begun).Milliseconds())
		}
	}
	if err := conn.Queue(call); err != nil {
		return nil, err
	}
	conn.Flush()

	list, err := readWatchers(conn, time.Duration(q.GetAskMs())*time.Millisecond+handshake.Timeout)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = handshake.ErrNoAnswer
	case errors.Is(err, io.EOF):
		err = errNoWatchers
	}
	return list, err
}

// readWatchers reads the parts of a list. Each has to arrive within the time limit.
func readWatchers(conn *proto.Conn, limit time.Duration) (*proto.Watchers, error) {
	list := new(proto.Watchers)
	for {
		var part proto.Response
		if err := conn.SetReadDeadline(time.Now().Add(limit)); err != nil {
			return nil, err
		}
		if err := handshake.ReadMessage(conn, &part); err != nil {
			return nil, err
		}
		if part.GetFlags()&int32(proto.Response_DONE) != 0 {
			return list, nil
		}
		if err := list.UnmarshalVT(part.Value); err != nil {
			return nil, fmt.Errorf("the list of watchers: %w", err)
		}
	}
}

// watchersSendTime is how long another node may take to receive a list of watchers.
const watchersSendTime = time.Minute

// answerWatchers answers callWatchers.
func (n *node) answerWatchers(conn *proto.Conn, req *proto.Request) {
	ctx, cancel := context.WithTimeout(n.life.ctx, watchersSendTime)
	defer cancel()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	var call proto.WatchersCall
	err := handshake.ReadMessage(conn, &call)
	if err == nil {
		n.limits.Followers.Deliver(call.Reports)
	}
	if err == nil && call.Query != nil {
		// The caller sends nothing further, and closes the connection when its client has left. That client's turn is
		// then free, so the work here has to end too.
		var reading sync.WaitGroup
		defer reading.Wait()
		defer conn.Close()
		reading.Go(func() {
			_, _ = handshake.ReadFrame(conn)
			cancel()
		})
		err = api.SendWatchers(n.ownWatchers(ctx, call.Query), func(part []byte) error {
			if err := conn.Queue(&proto.Response{Value: part}); err != nil {
				return err
			}
			return conn.Drain()
		})
	}
	if err == nil {
		err = handshake.Respond(conn, req, new(proto.Response))
	}
	if err != nil {
		n.cfg.Log.Debug("cannot list the watchers", "to", conn.RemoteAddr(), "err", err)
	}
}

// maxForwardedBytes limits the reports that wait for one node. They have to fit into a frame.
const maxForwardedBytes = proto.MaxFrame / 2

var errReportsWait = errors.New("too many reports wait for that node")

// reportQueues has the reports that wait for other nodes. At most one call to each node is open. The reports that
// arrive meanwhile share the next one, so a fleet behind a proxy causes few connections.
type reportQueues struct {
	mu   sync.Mutex
	next map[string]*reportBatch // has a key for each address with an open call; the value may be nil
}

// reportBatch is the reports of one call.
type reportBatch struct {
	reports []*proto.ForwardedReport
	bytes   int
	done    chan struct{} // closed when err is set
	err     error
}

// ForwardReports implements api.Node.
func (n *node) ForwardReports(ctx context.Context, id string, reports []*proto.ForwardedReport) error {
	addr := registry.Addr(n.st.View(), id)
	if addr == "" {
		return nil // The node has left the cluster, so its streams have ended.
	}
	batch, isFirst, err := n.reports.add(addr, reports)
	if err != nil {
		return err
	}
	if isFirst {
		go func() {
			for b := n.reports.take(addr); b != nil; b = n.reports.take(addr) {
				_, b.err = n.callWatchers(n.life.ctx, addr, nil, b.reports)
				close(b.done)
			}
		}()
	}
	select {
	case <-batch.done:
		return batch.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// add adds reports to the next batch for an address. If isFirst is true, the caller has to send the batches.
func (q *reportQueues) add(addr string, reports []*proto.ForwardedReport) (b *reportBatch, isFirst bool, err error) {
	size := (&proto.WatchersCall{Reports: reports}).SizeVT()
	q.mu.Lock()
	defer q.mu.Unlock()
	b, isOpen := q.next[addr]
	if b == nil {
		b = &reportBatch{done: make(chan struct{})}
	} else if b.bytes+size > maxForwardedBytes {
		return nil, false, errReportsWait
	}
	if q.next == nil {
		q.next = map[string]*reportBatch{}
	}
	b.reports, b.bytes, q.next[addr] = append(b.reports, reports...), b.bytes+size, b
	return b, !isOpen, nil
}

// take removes the next batch for an address, and returns it. After nil, the caller sends no further batches.
func (q *reportQueues) take(addr string) *reportBatch {
	q.mu.Lock()
	defer q.mu.Unlock()
	b := q.next[addr]
	if q.next[addr] = nil; b == nil {
		delete(q.next, addr)
	}
	return b
}
