package bootstrap

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/ha/doozer/proto"
)

// askers are the connections to a node without a tree, the oldest first. After an outage thousands
// of clients redial, and must not keep the nodes from each other. So at the limit the oldest client
// makes room, or else the oldest connection that has sent nothing. Only one goroutine uses askers.
type askers []*asker

// asker is one of these connections.
type asker struct {
	end   func() // makes its goroutine end
	kind  atomic.Int32
	ended chan struct{} // closed when its goroutine ends
}

// The kinds of askers, in the order in which they make room.
const (
	askerClient = iota - 1
	askerUnknown
	askerNode // keeps its place
)

// noteRequest notes what a request shows about its sender.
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

// admit adds a connection. It returns nil if nodes have all places.
func (all *askers) admit(end func()) *asker {
	*all = slices.DeleteFunc(*all, (*asker).hasEnded)
	if len(*all) >= maxAsking {
		least := slices.MinFunc(*all, func(a, b *asker) int { return cmp.Compare(a.kind.Load(), b.kind.Load()) })
		if least.kind.Load() == askerNode {
			return nil
		}
		least.end()
		<-least.ended // meanwhile the newer ones read their first requests
	}
	a := &asker{end: end, ended: make(chan struct{})}
	*all = append(*all, a)
	return a
}
