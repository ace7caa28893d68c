package conn

import (
	"context"
	"log/slog"
	"net"
	"unsafe"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/verbs"
)

// This file has the functions that only the tests of package client call. Those tests drive a whole client, and
// need to steer or observe its connection.

// PinnedOn returns a Manager that has the connection nc and no other, and makes no handshake on it.
func PinnedOn(nc net.Conn) *Manager {
	cm := newManager(Config{Pinned: true, Log: slog.New(slog.DiscardHandler)})
	cn := newConn(nc, "pipe", nil)
	cm.setCurrent(cn)
	cm.running.Go(func() {
		<-cn.ended
		cm.endCalls(cn.endReason())
	})
	return cm
}

// SetNodeAddr sets the address of a node, as if the cluster had listed it.
func (cm *Manager) SetNodeAddr(id, addr string) { cm.nodes.setAddr(id, addr) }

// ReplaceNodes replaces the addresses that the cluster has listed, by id.
func (cm *Manager) ReplaceNodes(found map[string]string) { cm.nodes.replaceFound(found) }

// ReplaceGivenAddrs replaces the addresses of Config.Addrs.
func (cm *Manager) ReplaceGivenAddrs(addrs []string) { cm.nodes.setGiven(addrs) }

// CountNodes returns the number of nodes that the cluster has listed.
func (cm *Manager) CountNodes() int {
	cm.nodes.mu.Lock()
	defer cm.nodes.mu.Unlock()
	return len(cm.nodes.found)
}

// NoteLeaving acts as if the node with that id had announced that it stops.
func (cm *Manager) NoteLeaving(id string) { cm.moveFromLeavingNode(id) }

// TimeQuorumCheck sends the quorum check that a sick node gets, which can become late.
func (cm *Manager) TimeQuorumCheck() { cm.checkQuorum(cm.current.Load(), true) }

// TryMove acts as if the current node had refused a call. It reports whether the client has moved.
func (cm *Manager) TryMove(ctx context.Context) bool {
	next, _ := cm.moveAway(ctx, cm.current.Load(), errs.Readonly)
	return next != nil
}

// SetVerbInfo replaces the properties that the table of verbs has for the request.
func (q *Request) SetVerbInfo(info verbs.Info) { q.info = info }

// Snapshot is the state of a connection at one moment.
type Snapshot struct {
	Addr         string // the address that was dialed
	NodeID       string
	EndReason    error // nil while the connection lives
	OpenRequests int
	LastTag      int32 // tags count up from 1, so this is the number of requests so far
	PendingBytes int   // the size of the output that waits to be written
}

// Inspect returns the state of the connection.
func (c *Conn) Inspect() Snapshot {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Snapshot{c.addr, c.id, c.err, len(c.requests), c.lastTag, c.frames.Pending()}
}

// StreamSnapshot is the state of a stream at one moment.
type StreamSnapshot struct {
	IsOpen     bool  // a node answers the latest request
	Answers    int   // the number of unread answers; those of the last revision count as one
	ValueBytes int   // the size of the values of all unread answers
	Memory     int   // 0 if the queue holds no memory
	NextRev    int64 // for a watch, the revision at which a new request would begin
}

// Inspect returns the state of the stream.
func (s *Stream) Inspect() StreamSnapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	state := StreamSnapshot{
		IsOpen: s.state == streamOpen, Answers: len(s.queue) - s.head, ValueBytes: s.bytes,
		Memory: s.memory + cap(s.queue)*int(unsafe.Sizeof(Reply{})),
	}
	for state.Answers > 1 && s.queue[s.head+state.Answers-2].Has(proto.Response_MORE) {
		state.Answers--
	}
	if watch, ok := s.cursor.(*WatchCursor); ok {
		state.NextRev = watch.From
	}
	return state
}
