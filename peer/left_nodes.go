package peer

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/watchers"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// leftNodes has the addresses of the nodes that have lately lost their registration. Such a node sends its clients
// away only afterwards, and takes no further call. So a list of watchers lacks these clients until they have moved.
type leftNodes struct {
	mu    sync.Mutex
	until map[string]time.Time // the time by which the clients of each node should have moved
}

// followLeavingNodes keeps n.left current until ctx ends.
func (n *node) followLeavingNodes(ctx context.Context) {
	glob := store.MustCompileGlob(ctl.NodeFile("*", ctl.Addr))
	known := n.otherNodeAddrs()
	for ctx.Err() == nil {
		w, err := n.st.Watch(glob, 0)
		if err != nil {
			n.cfg.Log.Error("cannot follow the nodes that leave", "err", err)
			return
		}
		addrs := n.otherNodeAddrs()
		// The members have about equally many clients, so this node's spread is like that of the other one.
		n.left.update(known, addrs, time.Now().Add(watchers.RestartTime+n.Spread()))
		known = addrs
		select {
		case <-w.Ready():
		case <-ctx.Done():
		}
		w.Close()
	}
}

// update notes the addresses that only the earlier list has.
func (l *leftNodes) update(earlier, present []string, until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.until == nil {
		l.until = map[string]time.Time{}
	}
	for _, addr := range earlier {
		l.until[addr] = until
	}
	maps.DeleteFunc(l.until, func(addr string, end time.Time) bool {
		return slices.Contains(present, addr) || time.Now().After(end)
	})
}

// silent returns the nodes whose clients may still be moving.
func (l *leftNodes) silent() (list []*proto.SilentNode) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for addr, end := range l.until {
		if time.Now().Before(end) {
			list = append(list, &proto.SilentNode{Addr: addr, Error: "the node has just left, and its clients may still be moving"})
		}
	}
	return list
}
