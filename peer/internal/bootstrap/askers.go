package bootstrap

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/ha/doozer/proto"
)

// askers are the connections to a node without a tree, the oldest first. After an outage thousands of
// clients redial, and must not prevent the nodes from reaching each other. So at the limit the oldest
// client is disconnected, or else the oldest connection that has sent nothing. Only one goroutine uses
// askers.
type askers []*asker

// asker is an incoming connection to a node without a tree.
type asker struct {
	end   func() // stops the connection's goroutine
	kind  atomic.Int32
	ended chan struct{} // closed when its goroutine ends
}

// The kinds of askers, in the order in which they are disconnected at the limit.
const (
	askerClient = iota - 1
	askerUnknown
	askerNode // never disconnected to make room
)

// noteRequest classifies the connection as a node's or a client's, by the request's verb.
func (a *asker) noteRequest(req *proto.Request) {
	if req.GetVerb() == proto.Request_PEER {
		a.kind.Store(askerNode)
	} else {
		a.kind.Store(askerClient)
	}
}

func (a *asker) hasEnded() bool {
	select {
	case <-a.ended:
		return true
	default:
		return false
	}
}

// admit adds a connection, and closes another if the limit is reached. It returns nil if all existing
// connections belong to nodes.
func (all *askers) admit(end func()) *asker {
	*all = slices.DeleteFunc(*all, (*asker).hasEnded)
	if len(*all) >= maxAsking {
		least := slices.MinFunc(*all, func(a, b *asker) int { return cmp.Compare(a.kind.Load(), b.kind.Load()) })
		if least.kind.Load() == askerNode {
			return nil
		}
		least.end()
		<-least.ended // meanwhile the newer connections can read their first requests
	}
	a := &asker{end: end, ended: make(chan struct{})}
	*all = append(*all, a)
	return a
}
