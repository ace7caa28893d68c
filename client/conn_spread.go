package client

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/ha/doozer/proto"
)

// The clients of a node that ends must not all arrive at the other nodes together: see
// server.Server.Spread. The node says over which time they spread, and each client waits for a
// random part of it. A call ends that pause, unless it only waits for changes. So the pause delays
// no read, no write and no renewal of a session, and these come at their own times anyway.

const (
	firstJitter = 25 * time.Millisecond  // the spread after a loss, for all clients and calls
	leaveSpread = 100 * time.Millisecond // the least spread when a node is about to stop
	maxSpread   = 6 * time.Second        // whatever a node says

	maxDialSlack   = 1500 * time.Millisecond
	maxOutageSlack = 4 * time.Second // below the default lease, for which nodes wait after an outage
)

// noteSpread notes the spread in a node's answer to PROGRESS.
func (c *conn) noteSpread(millis int32) {
	c.spread.Store(int64(min(time.Duration(max(millis, 0))*time.Millisecond, maxSpread)))
}

// refreshSpread asks a node with many clients for its present spread. In a rolling restart the node
// has just taken over the clients of another one, so its latest answer is too short.
func (c *conn) refreshSpread(ctx context.Context) {
	if c.spreadTime() == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.spreadTime())
	defer cancel()
	if r := c.roundTrip(ctx, newCall(proto.Request_PROGRESS)); r.err == nil {
		c.noteSpread(r.len)
	}
}

// spreadTime returns the spread that the node has named. It is 0 unless the node has many clients.
func (c *conn) spreadTime() time.Duration { return time.Duration(c.spread.Load()) }

// dialSlack returns how much longer than usual an attempt to connect may take before the client
// tries the next address. While thousands of clients move, all nodes answer late, and a second
// attempt of each client would double their load.
//
// After an outage the clients of all nodes connect together, so they wait longer still.
func (cm *connManager) dialSlack() time.Duration {
	cn := cm.current.Load()
	switch {
	case cn == nil:
		return 0
	case cm.failedRounds.Load() > 0:
		return min(2*cn.spreadTime(), maxOutageSlack)
	}
	return min(cn.spreadTime()/2, maxDialSlack)
}

// roundTime returns the time over which a round spreads its attempts. It grows during an outage, so
// that many clients leave the nodes time to start, and return at a rate that these can serve.
func (cm *connManager) roundTime() time.Duration {
	return 3 * backoff(int(cm.failedRounds.Load()), min(cm.dialSlack()/2, cm.cfg.MaxBackoff))
}

// pauseBeforeLeaving returns how long the client stays at a node that is about to stop. The node
// serves it meanwhile.
func (c *conn) pauseBeforeLeaving() time.Duration {
	return rand.N(leaveSpread + c.spreadTime())
}

// isCrowdLeaving reports whether a move leaves a node with many clients that is about to stop. The
// client finishes such a move even if it is slow, because it would only have to dial again.
func (c *conn) isCrowdLeaving(m *move) bool { return m != nil && m.urgent && c.spreadTime() > 0 }

// awaitReconnectJitter waits for a random part of the spread of a lost connection, or until a call
// waits for the next one.
func (cm *connManager) awaitReconnectJitter(lost *conn) {
	spread := min(lost.spreadTime(), cm.cfg.MaxBackoff)
	if cm.cfg.GiveUp > 0 {
		spread = min(spread, cm.cfg.GiveUp/4) // watches must not give up for this pause
	}
	if spread <= 0 {
		return
	}
	select {
	case <-time.After(rand.N(spread)):
	case <-cm.callWaits:
	case <-cm.ctx.Done():
	}
}

// skipJitter ends the pause of awaitReconnectJitter after the loss of a connection, also if it has
// not begun yet.
func (cm *connManager) skipJitter(lost *conn) {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if cm.current.Load() == lost {
		notify(cm.callWaits)
	}
}

// resetSpread prepares the pause after the loss of next, which is about to become the current
// connection. Until its node names a spread, that of the node before counts, because the other
// clients of that node are moving, too. mu is held.
func (cm *connManager) resetSpread(next *conn) {
	next.spread.Store(cm.current.Load().spread.Load())
	select {
	case <-cm.callWaits:
	default:
	}
}
