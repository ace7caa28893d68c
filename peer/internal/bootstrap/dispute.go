package bootstrap

import (
	"slices"
	"time"

	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// disputeTime is how long a node whose tree differs from another node's waits to compare it with further
// nodes, in addition to some handshakes. The cluster lacks its vote meanwhile, and a recovered cluster
// gives up after recovery.Limits.FirstCommit.
const disputeTime = 5 * time.Second

// dispute has the nodes whose trees differ from this node's. Either side can be the wrong one.
type dispute struct {
	against []string  // the addresses of the nodes whose trees differ
	members []string  // the addresses of the members in this node's tree
	since   time.Time // when the first difference was found
	upTo    int64     // the highest revision at which a difference was found
}

// note adds the node at addr, whose tree at a revision does not follow from own.
func (d *dispute) note(addr string, rev int64, own store.View) {
	if !d.isOpen() {
		d.since = time.Now()
		for _, id := range registry.Members(own) {
			d.members = append(d.members, registry.Addr(own, id))
		}
	}
	if !d.has(addr) {
		d.against = append(d.against, addr)
	}
	d.upTo = max(d.upTo, rev)
}

func (d *dispute) isOpen() bool { return d.against != nil }

func (d *dispute) has(addr string) bool { return slices.Contains(d.against, addr) }

// isOutvoted reports whether a majority of the members, and at least two, have a tree that differs from
// this node's. Only the members' registered addresses count: any other address leads to a copy of a
// member's tree, or to that member itself.
func (d *dispute) isOutvoted() bool {
	votes := 0
	for _, addr := range d.against {
		if slices.Contains(d.members, addr) {
			votes++
		}
	}
	return votes >= max(2, len(d.members)/2+1)
}

// isLost reports whether the node has to give up its tree, because it is outvoted or has waited long
// enough. handshake is the duration of a handshake.
func (d *dispute) isLost(handshake time.Duration) bool {
	return d.isOutvoted() || time.Since(d.since) >= opinionTime(handshake)
}

// opinionTime returns how long a node waits for a tree to compare its own with.
func opinionTime(handshake time.Duration) time.Duration { return disputeTime + 4*handshake }
