package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/proto"
)

const (
	firstBackoff = 50 * time.Millisecond // after the first round of attempts
	drainLimit   = 10 * time.Second      // for the answers to writes on a replaced connection; nodes take up to 5 s
	stableAfter  = 5 * time.Second       // a connection or loop that lasted this long had no problem
)

// connManager keeps a client connected to its cluster. There is one current connection at a time.
// Calls use it, and wait for the next one when it is lost.
//
// Only the goroutine of run replaces the current connection. A call cannot miss that: it reads
// current, err and changed under mu, and each change of current or err closes that channel under
// mu. While err is set, calls fail instead of waiting:
//
//	nil -> ErrUnreachable   no node answered for Config.GiveUp, or most nodes refused the secret
//	ErrUnreachable -> nil   a node answered, or Access set another secret
//	nil -> ErrLost          the connection of a Pinned client ended, and so does run
//	any -> ErrClosed        Client.Close; final, and run ends
//
// So no call waits once run has ended.
//
// A client can also leave a node that works badly, or that is far: see move and seekNearerNode.
type connManager struct {
	cfg         Config
	dialer      *dialer
	nodes       *nodes
	nameService *nameService // nil: none is configured
	lookingUp   atomic.Bool  // the name service is being asked
	aside       asideConns

	ctx     context.Context // ends with the client
	stop    context.CancelFunc
	running sync.WaitGroup

	current atomic.Pointer[conn]    // the latest connection, even if it has ended; not nil after start
	home    atomic.Pointer[cluster] // the first cluster, or the latest one that has recovered its files
	wake    chan struct{}           // cap 1: pendingMove was set

	callWaits     chan struct{} // cap 1: a call waits for the successor of current; see awaitReconnectJitter
	failedRounds  atomic.Int32  // of reconnect, since the latest connection
	needsProgress atomic.Bool   // WatchPrevious was called, which promises regular events

	mu          sync.Mutex
	err         error         // why calls fail instead of waiting, or nil
	changed     chan struct{} // closed and replaced when current or err changes
	lastFailure error         // of the latest round of attempts; matches ErrUnreachable
	pendingMove *move         // the move that run is to make, or nil
	moveLimiter moveLimiter
}

func newConnManager(cfg Config, addrs []string) *connManager {
	cm := &connManager{
		cfg:         cfg,
		nodes:       newNodes(addrs),
		wake:        make(chan struct{}, 1),
		callWaits:   make(chan struct{}, 1),
		changed:     make(chan struct{}),
		lastFailure: ErrUnreachable,
	}
	cm.ctx, cm.stop = context.WithCancel(context.Background())
	cm.dialer = &dialer{
		cfg: cfg, nodes: cm.nodes,
		isOurs: cm.isOurs, isOver: cm.isOver, isInUse: cm.isInUse, slack: cm.dialSlack, roundTime: cm.roundTime,
	}
	cm.dialer.secret.Store(&cfg.Secret)
	return cm
}

// start sets the first connection, and begins to manage it.
func (cm *connManager) start(cn *conn) {
	cm.current.Store(cn)
	cm.home.Store(cn.cluster)
	cm.running.Go(func() { cm.run(cn) })
}

// close ends the connection and all calls, and waits for the background work.
func (cm *connManager) close() {
	cm.endCalls(ErrClosed)
	cm.stop()
	cm.current.Load().end(ErrClosed)
	cm.running.Wait()
	cm.dialer.stragglers.Wait()
	cm.current.Load().wg.Wait()
}

// startBackground runs f in the background. f must return when the manager's context ends. It
// returns false, and does not run f, if the client is closed.
func (cm *connManager) startBackground(f func()) bool {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if cm.err == ErrClosed {
		return false
	}
	cm.running.Go(f)
	return true
}

// setError sets err, and wakes the calls that wait for a change. mu is held.
func (cm *connManager) setError(err error) {
	cm.err = err
	close(cm.changed)
	cm.changed = make(chan struct{})
}

// endCalls makes calls fail because no other connection will come.
func (cm *connManager) endCalls(why error) {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if cm.err != ErrClosed {
		cm.lastFailure = ErrUnreachable
		cm.setError(why)
	}
}

// joinCluster compares the cluster of a new connection with that of the current one.
func (cm *connManager) joinCluster(cn *conn) {
	old := cm.current.Load()
	if !cn.joinCluster(old.cluster) {
		return
	}

	samePlace := cn.addr == old.addr || cm.nodes.isFound(cn.addr)
	cn.cluster.move = describeMove(old.addr, cn.addr, samePlace)
	if samePlace && !cm.cfg.OneCluster {
		cn.cluster.replaced = old.cluster
	}
	if cn.cluster.recovers(cm.home.Load()) {
		cm.home.Store(cn.cluster)
	}
	cm.nodes.forgetHistory()
	cm.cfg.Log.Warn(clientlog.OtherCluster, "addr", cn.addr, "node", cn.id, "why", cn.cluster.move)
}

// currentCluster returns the cluster of the latest connection.
func (cm *connManager) currentCluster() *cluster { return cm.current.Load().cluster }

// clusterOf returns the cluster that a request belongs to. cn is the current connection.
func (cm *connManager) clusterOf(q *request, cn *conn) *cluster {
	if cm.cfg.OneCluster && !q.repeatable() {
		return cm.home.Load()
	}
	return cmp.Or(q.from, cn.cluster)
}

// isOurs reports whether a new connection may lead to the current cluster: it is false only if the
// ids differ, and the other cluster does not continue this one.
func (cm *connManager) isOurs(cn *conn) bool {
	cur := cm.current.Load()
	return cur == nil || !cur.cluster.isOther(cn.cluster) || cn.cluster.continues(cur.cluster)
}

// isOver reports whether a new connection leads to a cluster that the current one continues. The
// client never goes back there, which would end its watches.
func (cm *connManager) isOver(cn *conn) bool {
	cur := cm.current.Load()
	return cur != nil && cur.cluster.continues(cn.cluster)
}

// isInUse reports whether the current connection leads to addr, and has not ended.
func (cm *connManager) isInUse(addr string) bool {
	cur := cm.current.Load()
	return cur != nil && cur.addr == addr && cur.endReason() == nil
}

// noteFailure keeps the error of a round of attempts, for calls that end while they wait. It
// ignores the error if there is a connection by now.
func (cm *connManager) noteFailure(err error) {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if cn := cm.current.Load(); cn != nil && cn.endReason() == nil {
		return
	}
	if !errors.Is(err, ErrUnreachable) {
		err = fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	cm.lastFailure = err
}

// nextConn waits for a connection other than old, for a request with a verb.
func (cm *connManager) nextConn(ctx context.Context, old *conn, verb proto.Request_Verb) (*conn, error) {
	if verb != proto.Request_WATCH && verb != proto.Request_WAIT {
		cm.skipJitter(old)
	}
	for {
		cm.mu.Lock()
		cn, err, changed := cm.current.Load(), cm.err, cm.changed
		cm.mu.Unlock()
		switch {
		case cn != old:
			return cn, nil
		case err != nil:
			return nil, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %w", cm.latestFailure(), ctx.Err())
		}
	}
}

func (cm *connManager) latestFailure() error {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	return cm.lastFailure
}

// run keeps the client connected until it is closed, or until a Pinned client loses its connection.
func (cm *connManager) run(cn *conn) {
	defer cm.endMove()
	short := 0 // connections in a row that did not last
	for {
		begun := time.Now()
		next := cm.monitor(cn)
		if next == nil {
			cn.wg.Wait()
			cm.nodes.noteFailureOf(cn)
			if cm.ctx.Err() == nil {
				cm.cfg.Log.Warn(clientlog.ConnectionLost, "addr", cn.addr, "err", cn.endReason())
			}
			if time.Since(begun) < stableAfter {
				short++
			} else {
				short = 0
			}
			next = cm.reconnect(cn, short)
		}

		if next == nil {
			return
		}
		if !cm.setCurrent(next) {
			next.close(ErrClosed)
			return
		}
		cm.cfg.Log.Info(clientlog.Connected, "addr", next.addr, "node", next.id)
		cm.retireConn(cn)
		cn = next
	}
}

// monitor checks the health of a connection and makes the requested moves. It returns a better
// connection, or nil when this one has ended.
func (cm *connManager) monitor(cn *conn) (next *conn) {
	ctx, cancel := context.WithCancel(cm.ctx)
	defer cancel()
	var tick <-chan time.Time
	if cm.cfg.Keepalive > 0 {
		tick = time.Tick(max(cm.cfg.Keepalive/perPeriod, 1))
	}

	nearer, stopSeeking := cm.seekNearerNode(cn)
	defer stopSeeking()

	h := connHealth{conns: cm, conn: cn}
	var found chan *conn // the result of the move that is being made
	for {
		select {
		case <-cn.ended:
			if found == nil {
				return nil
			}
			if !cn.isCrowdLeaving(cm.requestedMove()) {
				cancel() // reconnect tries all nodes, and ends the move
			}
			return <-found
		case <-tick:
			h.tick()
		case <-cm.wake:
			if m := cm.requestedMove(); m != nil && found == nil {
				found = make(chan *conn, 1)
				go func() { found <- cm.findBetterNode(ctx, cn, m) }()
			}
		case next := <-nearer:
			if found == nil {
				return next
			}
			cancel()
			if other := <-found; other != nil {
				other.close(ErrClosed)
			}
			return next
		case next := <-found:
			if next != nil {
				return next
			}
			found = nil
			cm.endMove()
		}
	}
}

// reconnect tries all nodes, in rounds, until one answers or the client is closed. A Pinned client
// does not reconnect. short is the number of connections in a row that did not last.
func (cm *connManager) reconnect(old *conn, short int) *conn {
	if cm.cfg.Pinned {
		cm.endCalls(old.endReason())
		return nil
	}
	if cm.cfg.GiveUp > 0 {
		timer := time.AfterFunc(cm.cfg.GiveUp, func() { cm.giveUp(old) })
		defer timer.Stop()
	}

	cm.awaitReconnectJitter(old)
	round := short
	if !cm.nodes.allFailed() {
		round = 0 // other nodes have not failed
		sleep(cm.ctx, rand.N(firstJitter))
	}

	defer cm.failedRounds.Store(0)
	for ; sleep(cm.ctx, backoff(round, cm.cfg.MaxBackoff)); round++ {
		secret := *cm.dialer.secret.Load()
		cn, err := cm.dialer.dialAny(cm.ctx, cm.nodes.dialOrder(nil), nil)
		if err == nil {
			return cn
		}
		if _, ok := errors.AsType[deniedError](err); ok {
			cm.failForSecret(old, secret, err)
		}
		cm.failedRounds.Add(1)
		cm.noteFailure(err)
		cm.findByNameInBackground()
	}
	return nil
}

// retryWithSecret makes calls wait again, and nodes receive another secret, if the last one was
// refused. Otherwise it returns false: there may be a connection by now, or the client may be
// closed.
func (cm *connManager) retryWithSecret(secret string) bool {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if !errors.Is(cm.err, ErrPermission) {
		return false
	}
	cm.dialer.secret.Store(&secret)
	cm.setError(nil)
	return true
}

// rememberSecret sets the secret for all later connections. It reports whether cn, whose node knows
// it already, is still the current one.
func (cm *connManager) rememberSecret(cn *conn, secret string) bool {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	cm.dialer.secret.Store(&secret)
	return cm.current.Load() == cn
}

// setCurrent makes cn the current connection. Its node gets the latest secret first, because Access
// may have set another one since cn was dialed. It returns false if the client is closed.
func (cm *connManager) setCurrent(cn *conn) bool {
	for {
		missing, ok := cm.trySetCurrent(cn)
		if missing == "" {
			return ok
		}
		ctx, cancel := context.WithTimeout(cm.ctx, answerTimeout)
		if err := cn.presentSecret(ctx, missing, missing); err != nil {
			cn.end(lostError(callError(proto.Request_ACCESS, "", err)))
		}
		cancel()
	}
}

// trySetCurrent makes cn the current connection if its node knows the latest secret, or if it has
// ended. Otherwise it returns that secret.
func (cm *connManager) trySetCurrent(cn *conn) (missing string, ok bool) {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if missing := *cm.dialer.secret.Load(); !cn.knowsSecret(missing) && cn.endReason() == nil {
		return missing, false
	}
	if cm.err == ErrClosed {
		return "", false
	}

	cm.joinCluster(cn)
	cm.resetSpread(cn)
	cm.current.Store(cn)
	cm.endMoveLocked(true)
	cm.lastFailure = ErrUnreachable
	cm.setError(nil)
	return "", true
}

// giveUp makes calls fail that have waited for Config.GiveUp, until there is a connection.
func (cm *connManager) giveUp(old *conn) {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	cm.failCalls(old, fmt.Errorf("%w (for %v)", cm.lastFailure, cm.cfg.GiveUp))
}

// failForSecret makes calls fail because nodes refused the secret, unless Access has set another
// one by now.
func (cm *connManager) failForSecret(old *conn, secret string, why error) {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if *cm.dialer.secret.Load() == secret {
		cm.failCalls(old, fmt.Errorf("%w: %w", ErrUnreachable, why))
	}
}

// failCalls makes calls fail until there is a connection, unless old was replaced. mu is held.
func (cm *connManager) failCalls(old *conn, why error) {
	if cm.current.Load() == old && cm.err == nil {
		cm.setError(why)
		cm.endMoveLocked(false)
	}
}

// retireConn closes a replaced connection after the writes on it are answered.
func (cm *connManager) retireConn(cn *conn) {
	if cn.drain() {
		return
	}
	cm.running.Go(func() {
		select {
		case <-cn.ended:
		case <-time.After(drainLimit):
		case <-cm.ctx.Done():
		}
		cn.close(errMoved)
	})
}
