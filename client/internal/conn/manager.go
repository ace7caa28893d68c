package conn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/proto"
)

// Manager keeps a client connected to its cluster. There is one current connection at a time.
// Calls use it, and wait for the next one when it is lost.
//
// Only the linkLoop replaces or resumes the current connection. A call cannot miss that: it reads
// current, err and changed under mu, and each such change, or a change of err, closes the channel
// changed under mu. While err is set, calls fail instead of waiting:
//
//	nil -> ErrUnreachable   no node answered for Config.GiveUp, or most nodes refused the secret
//	ErrUnreachable -> nil   a node answered, or Access set another secret
//	nil -> ErrLost          the connection of a Pinned client ended
//	any -> ErrClosed        Client.Close; final
type Manager struct {
	cfg    *Config // A pointer keeps the secrets out of the output of %s for a Client.
	dialer *dialer
	nodes  *nodes
	calls  sync.Pool // holds *Call values for reuse

	ctx     context.Context // ends with the client
	stop    context.CancelFunc
	running sync.WaitGroup

	current atomic.Pointer[Conn] // the latest connection, even if it has ended; not nil after start
	second  atomic.Pointer[Conn] // where late calls are repeated, or nil: see reconnect.Repeat
	// home is the client's first cluster, or the latest successor that has recovered that cluster's
	// files. Config.OneCluster allows writes only there.
	home atomic.Pointer[Cluster]

	inbox     chan func(*linkLoop) // functions for the linkLoop to run in its goroutine: see post
	loopEnded chan struct{}        // closed when the linkLoop has ended
	wake      chan struct{}        // cap 1: wakes the linkLoop to read the flags that calls and connections set

	lateSessions  atomic.Int32 // the number of sessions that want another node for a late renewal
	callWaits     atomic.Bool  // a call waits for a connection
	needsProgress atomic.Bool  // WatchPrevious was called, which promises regular events

	startFailed chan struct{} // closed, with mu held, if the first attempt of an opened client to connect fails

	mu          sync.Mutex
	err         error         // why calls fail instead of waiting, or nil
	changed     chan struct{} // closed and replaced when current, second or err changes
	lastFailure error         // the error of the latest round of dials; matches ErrUnreachable
	pendingMove *move         // the move that calls wait for, or nil
}

func newManager(cfg Config) *Manager {
	cm := &Manager{
		cfg:         &cfg,
		nodes:       newNodes(cfg.Addrs),
		loopEnded:   make(chan struct{}),
		wake:        make(chan struct{}, 1),
		inbox:       make(chan func(*linkLoop)),
		changed:     make(chan struct{}),
		startFailed: make(chan struct{}),
		lastFailure: ErrUnreachable,
	}
	cm.ctx, cm.stop = context.WithCancel(context.Background())
	cm.dialer = &dialer{cfg: cfg, nodes: cm.nodes, isOurs: cm.isOurs, isOver: cm.isOver, wake: cm.wake}
	cm.dialer.hasConnected = cm.HasConnected
	cm.dialer.secrets = &secretSources{secretFile: cfg.SecretFile, warn: cfg.Warn}
	cm.dialer.secret.Store(&cfg.Secret)
	return cm
}

// post has the linkLoop call handle. It returns false if ctx or the loop has ended first.
func (cm *Manager) post(ctx context.Context, handle func(*linkLoop)) bool {
	select {
	case cm.inbox <- handle:
		return true
	case <-cm.loopEnded:
	case <-ctx.Done():
	}
	return false
}

// PostEvent gives the state machine an event, unless the connection that it is about has been replaced.
func (cm *Manager) PostEvent(about *Conn, e reconnect.Event) {
	cm.post(cm.ctx, func(lp *linkLoop) {
		if cm.current.Load() == about {
			lp.step(e)
		}
	})
}

// Close ends the connection and all calls, and waits for the background work.
func (cm *Manager) Close() {
	cm.endCalls(ErrClosed)
	cm.stop()
	cm.current.Load().end(ErrClosed)
	cm.running.Wait()
	cm.current.Load().wg.Wait()
}

// Life returns a context that ends when the client is closed.
func (cm *Manager) Life() context.Context { return cm.ctx }

// IsClosed reports whether the program has closed the client.
func (cm *Manager) IsClosed() bool {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	return cm.err == ErrClosed
}

// StartBackground runs f in the background. f must return when the manager's context ends. It
// returns false, and does not run f, if the client is closed.
func (cm *Manager) StartBackground(f func()) bool {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if cm.err == ErrClosed {
		return false
	}
	cm.running.Go(f)
	return true
}

// setError sets err, and wakes the calls that wait for a change, or for a move. mu is held.
func (cm *Manager) setError(err error) {
	cm.err = err
	cm.endMoveLocked(cm.pendingMove, 0)
	cm.announceChange()
}

// announceChange wakes the calls that wait for a change. mu is held.
func (cm *Manager) announceChange() {
	close(cm.changed)
	cm.changed = make(chan struct{})
}

// setSecond offers late calls a second connection.
func (cm *Manager) setSecond(cn *Conn) {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	cm.second.Store(cn)
	cm.announceChange()
}

// endCalls makes calls fail because no other connection will come.
func (cm *Manager) endCalls(why error) {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if cm.err != ErrClosed {
		cm.lastFailure = ErrUnreachable
		cm.setError(why)
	}
}

// joinCluster checks whether a new connection leads to another cluster than the current one. If so, it
// records how the two are related, and logs the move.
func (cm *Manager) joinCluster(cn *Conn) {
	old := cm.current.Load()
	if !cn.joinCluster(old.Cluster) {
		return
	}

	samePlace := cn.addr == old.addr || cm.nodes.isFound(cn.addr)
	cn.Cluster.move = describeMove(old.addr, cn.addr, samePlace)
	if samePlace && !cm.cfg.OneCluster {
		cn.Cluster.replaced = old.Cluster
	}
	if cn.Cluster.recovers(cm.home.Load()) {
		cm.home.Store(cn.Cluster)
	}
	cm.nodes.forgetHistory()
	if cn.Cluster.Continues(old.Cluster) && cn.Cluster.undone == old.Cluster.undone {
		cm.cfg.Log.Info("the cluster has restarted with all its files", "addr", cn.addr, "node", cn.id)
		return
	}
	cm.cfg.Log.Warn(clientlog.OtherCluster, "addr", cn.addr, "node", cn.id, "why", cn.Cluster.move)
}

// Current returns the latest connection, even if it has ended.
func (cm *Manager) Current() *Conn { return cm.current.Load() }

// RemoteAddr returns the IP address and port of the latest connection, or "" if there has been none.
func (cm *Manager) RemoteAddr() string {
	if !cm.HasConnected() {
		return ""
	}
	return cm.current.Load().frames.RemoteAddr().String()
}

// Cluster returns the cluster of the latest connection.
func (cm *Manager) Cluster() *Cluster { return cm.current.Load().Cluster }

// clusterOf returns the cluster that a request belongs to. cn is the current connection.
func (cm *Manager) clusterOf(q *Request, cn *Conn) *Cluster {
	if cm.cfg.OneCluster && !q.repeatable() {
		return cm.home.Load()
	}
	return cmp.Or(q.From, cn.Cluster)
}

// isOurs reports whether a new connection may lead to the current cluster. That is so if the ids are
// equal or unknown, or if the node's cluster has recovered all acknowledged writes of the current one.
func (cm *Manager) isOurs(cn *Conn) bool {
	cur := cm.current.Load()
	return cur == nil || !cur.Cluster.isOther(cn.Cluster) || cn.Cluster.Continues(cur.Cluster)
}

// isOver reports whether a new connection leads to a predecessor of the current cluster, from before a
// lossless recovery or a forced quorum. The client never goes back there, because that would end its
// watches and show old values.
func (cm *Manager) isOver(cn *Conn) bool {
	cur := cm.current.Load()
	return cur != nil && (cur.Cluster.Continues(cn.Cluster) || cur.Cluster.supersedes(cn.Cluster))
}

// noteFailure keeps the error of a round of attempts, for calls that end while they wait. It
// ignores the error if there is a connection by now.
func (cm *Manager) noteFailure(err error) {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if cn := cm.current.Load(); cn != nil && cn.Problem() == nil {
		return
	}
	if !errors.Is(err, ErrUnreachable) {
		err = fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	cm.lastFailure = err
	if cm.current.Load().isStandIn() && cm.err != ErrClosed {
		cm.noteFailedStartLocked()
	}
}

// Latest returns the current connection, a channel that is closed when calls have to look
// again, and why calls fail instead of waiting.
func (cm *Manager) Latest() (*Conn, <-chan struct{}, error) {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	return cm.current.Load(), cm.changed, cm.err
}

// NoteWaitingCall tells the state machine that a call waits for a connection.
func (cm *Manager) NoteWaitingCall() {
	cm.callWaits.Store(true)
	notify(cm.wake)
}

// nextConn waits until the connection old is replaced or resumed, and returns the connection to use.
// If isUrgent is set, it tells the state machine that a call is waiting.
func (cm *Manager) nextConn(ctx context.Context, old *Conn, isUrgent bool) (*Conn, error) {
	if isUrgent {
		cm.NoteWaitingCall()
	}
	for {
		cn, changed, err := cm.Latest()
		switch {
		case cn != old || cn.Problem() == nil:
			return cn, nil
		case err != nil:
			return nil, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %w", cm.LatestFailure(), ctx.Err())
		}
	}
}

// LatestFailure returns why the latest round of dials has failed. The error always matches ErrUnreachable.
func (cm *Manager) LatestFailure() error {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	return cm.lastFailure
}

// retryWithSecret replaces a secret that the nodes have refused, and makes calls wait for a connection
// again instead of failing. It returns false, and does nothing, if calls are not failing because of the
// secret: there may be a connection by now, or the client may be closed.
func (cm *Manager) retryWithSecret(secret string) bool {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if !errors.Is(cm.err, errs.Permission) {
		return false
	}
	cm.dialer.replaceSecret(secret)
	cm.setError(nil)
	return true
}

// rememberSecret sets the secret for all later connections. It reports whether cn, whose node knows
// it already, is still the current one.
func (cm *Manager) rememberSecret(cn *Conn, secret string) bool {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	cm.dialer.replaceSecret(secret)
	return cm.current.Load() == cn
}

// setCurrent makes cn the current connection. Its node gets the latest secret first, because Access
// may have set another one since cn was dialed. It returns false if the client is closed.
func (cm *Manager) setCurrent(cn *Conn) bool {
	for {
		missing, ok := cm.trySetCurrent(cn)
		if missing == "" {
			return ok
		}
		ctx, cancel := context.WithTimeout(cm.ctx, reconnect.ConnectLimit)
		if err := cn.presentSecret(ctx, missing, missing); err != nil {
			cn.end(lostError(CallError(proto.Request_ACCESS, "", err)))
		}
		cancel()
	}
}

// trySetCurrent makes cn the current connection, unless the client is closed, or cn is open and has not
// logged in with the latest secret. In the last case it returns that secret.
func (cm *Manager) trySetCurrent(cn *Conn) (missing string, ok bool) {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if missing := *cm.dialer.secret.Load(); !cn.knowsSecret(missing) && cn.endReason() == nil {
		return missing, false
	}
	if cm.err == ErrClosed {
		return "", false
	}

	if old := cm.current.Load(); old == nil {
		cm.home.Store(cn.Cluster)
	} else {
		if old.isStandIn() {
			old.Cluster.takePastOf(cn.Cluster)
		}
		cm.joinCluster(cn)
	}
	cm.current.Store(cn)
	cm.lastFailure = ErrUnreachable
	cm.setError(nil)
	return "", true
}

// resumeCurrent lets calls use the current connection again, which has answered after a silence.
func (cm *Manager) resumeCurrent() {
	cn := cm.current.Load()
	cm.cfg.Log.Info(clientlog.Connected, "addr", cn.addr, "node", cn.id)
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if cm.err != ErrClosed {
		cn.resume()
		cm.lastFailure = ErrUnreachable
		cm.setError(nil)
	}
}

// giveUp runs when the client has had no connection for Config.GiveUp. Waiting calls and new calls
// then fail, until there is a connection again.
func (cm *Manager) giveUp() {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if cm.err == nil {
		cm.setError(fmt.Errorf("%w (for %v)", cm.lastFailure, cm.cfg.GiveUp))
	}
}

// failForSecret makes calls fail because nodes refused the secret, unless Access has set another
// one by now.
func (cm *Manager) failForSecret(why deniedError) {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if refused, _ := errors.AsType[secretError](why); cm.err == nil && refused.secret == cm.dialer.secret.Load() {
		cm.setError(fmt.Errorf("%w: %w", ErrUnreachable, why))
	}
}
