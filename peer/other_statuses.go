package peer

import (
	"context"
	"encoding/json"
	"maps"
	"sync"
	"time"

	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/proto"
)

// This file fetches the state of the other nodes' journals and their mirrors' rejections, only while the HTTP
// port asks for them. A node sends a hello that asks for no link, and then STATUS.

const (
	statusesFresh = 5 * time.Second  // the age at which the other nodes are asked again
	statusesValid = 15 * time.Second // older answers are not shown
)

// briefStatus is a node's answer to STATUS.
type briefStatus struct {
	*proto.OwnJournal                   // nil without a journal
	Rejections        []proto.Rejection `json:"rejections,omitempty"`
}

// otherStatuses caches the statuses of the other nodes.
type otherStatuses struct {
	mu     sync.Mutex
	asked  time.Time
	filled chan struct{}          // closed when the first round after a pause has ended
	byNode map[string]briefStatus // by node id
}

// Journals returns the state of the journals at the other nodes, by node id, as of some seconds ago.
// It never waits, so the first call after a pause returns none.
func (n *node) Journals() map[string]*proto.OwnJournal {
	n.refreshStatuses()
	journals := make(map[string]*proto.OwnJournal)
	for id, status := range n.statuses.all() {
		journals[id] = status.OwnJournal
	}
	return journals
}

// OtherRejections implements api.Node.
func (n *node) OtherRejections(ctx context.Context) (all []proto.Rejection) {
	select {
	case <-n.refreshStatuses():
	case <-ctx.Done():
	}
	for _, status := range n.statuses.all() {
		all = append(all, status.Rejections...)
	}
	return all
}

func (s *otherStatuses) all() map[string]briefStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.byNode)
}

// refreshStatuses drops the statuses that are too old, and starts to ask the other nodes again if that is due. It
// returns otherStatuses.filled.
func (n *node) refreshStatuses() <-chan struct{} {
	known := &n.statuses
	known.mu.Lock()
	defer known.mu.Unlock()
	age := time.Since(known.asked)
	if age <= statusesFresh {
		return known.filled
	}
	done := make(chan struct{})
	if age > statusesValid {
		known.byNode, known.filled = make(map[string]briefStatus), done
	}
	known.asked = time.Now()
	n.life.spawn(func() {
		defer close(done)
		n.collectStatuses()
	})
	return known.filled
}

// collectStatuses stores each status as it arrives, so that a silent node does not delay the others. At the end it
// drops those of the nodes that have not answered.
func (n *node) collectStatuses() {
	known, answered := &n.statuses, make(map[string]bool)
	var asking sync.WaitGroup
	for _, addr := range n.otherNodeAddrs() {
		asking.Go(func() {
			id, status, err := n.askBriefStatus(n.life.ctx, addr)
			if err != nil {
				n.cfg.Log.Debug("cannot get the status of a node", "addr", addr, "err", err)
				return
			}
			known.mu.Lock()
			defer known.mu.Unlock()
			known.byNode[id], answered[id] = status, true
		})
	}
	asking.Wait()

	known.mu.Lock()
	defer known.mu.Unlock()
	maps.DeleteFunc(known.byNode, func(id string, _ briefStatus) bool { return !answered[id] })
}

// askBriefStatus returns the id of the node at addr, and its status.
func (n *node) askBriefStatus(ctx context.Context, addr string) (id string, status briefStatus, err error) {
	ctx, cancel := handshake.WithTimeout(ctx)
	defer cancel()
	mine := n.me.Hello()
	mine.Want = handshake.NoLink
	conn, hello, err := handshake.Dial(ctx, addr, n.me, mine)
	if err != nil {
		return "", status, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	if err := conn.Queue(&proto.Request{Verb: proto.Request_STATUS.Enum()}); err != nil {
		return "", status, err
	}
	conn.Flush()
	var answer proto.Response
	if err := handshake.ReadMessage(conn, &answer); err != nil {
		return "", status, err
	}
	err = json.Unmarshal(answer.Value, &status)
	return hello.Id, status, err
}

// sendBriefStatus answers askBriefStatus.
func (n *node) sendBriefStatus(conn *proto.Conn, req *proto.Request) error {
	status, err := json.Marshal(briefStatus{n.cfg.OwnJournal(), n.limits.Followers.Rejections()})
	if err != nil {
		return err
	}
	return handshake.Respond(conn, req, &proto.Response{Value: status})
}
