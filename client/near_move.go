package client

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ha/doozer/proto"
)

const (
	minProbeInterval = time.Second      // the longest pause before a client at a far node looks for a nearer one
	maxProbeInterval = 30 * time.Second // that pause doubles up to this
	pings            = 3                // for one measurement; the quickest counts, since noise only adds time
)

// seekNearerNode looks for a nearer node than that of cn, in the background. The channel receives a
// connection to it. stop ends the search, and closes a connection that was not received.
//
// A client whose node is within nearMargin does nothing, because no node can beat that one.
func (cm *connManager) seekNearerNode(cn *conn) (nearer <-chan *conn, stop func()) {
	if cn.distance <= nearMargin || cm.cfg.Pinned || cm.cfg.Journal != "" {
		return nil, func() {}
	}
	ctx, cancel := context.WithCancel(cm.ctx)
	found := make(chan *conn)
	cm.running.Go(func() {
		if next := cm.awaitNearerNode(ctx, cn); next != nil {
			select {
			case found <- next:
			case <-ctx.Done():
				next.close(ErrClosed)
			}
		}
	})
	return found, cancel
}

// awaitNearerNode returns a connection to a nearer node than that of cn as soon as there is one. It
// returns nil when ctx ends, or when the node proves to be near.
func (cm *connManager) awaitNearerNode(ctx context.Context, cn *conn) *conn {
	distance := cn.distance
	for pause := minProbeInterval; ; pause = min(2*pause, maxProbeInterval) {
		if !sleep(ctx, jitter(pause)+rand.N(cn.spreadTime()+1)) {
			return nil
		}
		cn.askProgress() // a near node may have started a moment ago, with no earlier history
		if distance = cn.measureDistance(ctx, distance); distance <= nearMargin {
			return nil
		}
		if next := cm.findNearerNode(ctx, cn, distance); next != nil {
			cm.cfg.Log.Info("leaving", "addr", cn.addr, "why", "another node is nearer")
			return next
		}
	}
}

// findNearerNode connects to a node that works and is nearer than that of cn, or returns nil.
func (cm *connManager) findNearerNode(ctx context.Context, cn *conn, distance time.Duration) *conn {
	isFit := func(next *conn) bool {
		return next.id != cn.id && cm.isOurs(next) && cm.nodes.isRegistered(next.id) &&
			next.measureDistance(ctx, distance)+nearMargin < distance && !cn.isInLongRead()
	}
	// The present node comes first, so it wins against all that are equally near.
	addrs := append([]string{cn.addr}, cm.nodes.withoutFailed(cm.nodes.dialOrder(cn))...)
	for len(addrs) > 1 && !cn.isInLongRead() {
		winner, links := cm.dialer.survey(ctx, addrs)
		cm.dialer.dropLinks(links)
		if winner <= 0 {
			break
		}
		if next, err := cm.dialer.dialAny(ctx, addrs[winner:winner+1], isFit); err == nil {
			return next
		}
		addrs = slices.Delete(addrs, winner, winner+1)
	}
	return nil
}

// measureDistance returns the shortest of some round trips to the node, or known if that is less.
func (c *conn) measureDistance(ctx context.Context, known time.Duration) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	for range pings {
		begun := time.Now()
		if r := c.roundTrip(ctx, localCall(proto.Request_REV)); r.err != nil && !isAnswer(r.err) {
			break
		}
		known = min(known, time.Since(begun))
	}
	return known
}

// isInLongRead reports whether the node is sending a list, such as that of Walk, or reading its
// journal. Other nodes may not have that revision, and would begin again. So the client stays.
func (c *conn) isInLongRead() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, open := range c.requests {
		if open.past || open.isStream && !open.follows {
			return true
		}
	}
	return c.dedicated.Load() > 0
}
