package peer

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/proto"
)

// This file fetches the state of the other nodes' journals, only while the web UI asks for it. A node
// sends a hello that asks for no link, and then STATUS.

const (
	journalsFresh = 5 * time.Second  // the age at which the other nodes are asked again
	journalsValid = 15 * time.Second // older answers are not shown
)

// otherJournals caches the state of the other nodes' journals.
type otherJournals struct {
	mu     sync.Mutex
	asked  time.Time
	byNode map[string]*proto.OwnJournal // by node id; replaced as a whole, and never modified
}

// Journals returns the state of the journals at the other nodes, by node id, as of some seconds ago.
// It never waits, so the first call after a pause returns none. The caller must not change the map.
func (n *node) Journals() map[string]*proto.OwnJournal {
	known := &n.journals
	known.mu.Lock()
	defer known.mu.Unlock()
	age := time.Since(known.asked)
	if age > journalsValid {
		known.byNode = nil
	}
	if age > journalsFresh {
		known.asked = time.Now()
		n.life.spawn(n.refreshJournals)
	}
	return known.byNode
}

func (n *node) refreshJournals() {
	byNode := make(map[string]*proto.OwnJournal)
	var asking sync.WaitGroup
	for _, addr := range n.otherNodeAddrs() {
		asking.Go(func() {
			id, journal, err := n.askJournal(n.life.ctx, addr)
			if err != nil {
				n.cfg.Log.Debug("cannot get the state of a journal", "addr", addr, "err", err)
				return
			}
			n.journals.mu.Lock()
			defer n.journals.mu.Unlock()
			byNode[id] = journal
		})
	}
	asking.Wait()

	n.journals.mu.Lock()
	defer n.journals.mu.Unlock()
	n.journals.byNode = byNode
}

// askJournal returns the id of the node at addr, and the state of its journal, or nil.
func (n *node) askJournal(ctx context.Context, addr string) (id string, journal *proto.OwnJournal, err error) {
	ctx, cancel := handshake.WithTimeout(ctx)
	defer cancel()
	mine := n.me.Hello()
	mine.Want = handshake.NoLink
	conn, hello, err := handshake.Dial(ctx, addr, n.me, mine)
	if err != nil {
		return "", nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	if err := conn.Queue(&proto.Request{Verb: proto.Request_STATUS.Enum()}); err != nil {
		return "", nil, err
	}
	conn.Flush()
	var answer proto.Response
	if err := handshake.ReadMessage(conn, &answer); err != nil {
		return "", nil, err
	}
	err = json.Unmarshal(answer.Value, &journal)
	return hello.Id, journal, err
}

// sendJournal answers askJournal.
func (n *node) sendJournal(conn *proto.Conn, req *proto.Request) error {
	report, err := json.Marshal(n.cfg.OwnJournal())
	if err != nil {
		return err
	}
	return handshake.Respond(conn, req, &proto.Response{Value: report})
}
