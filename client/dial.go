package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

const (
	answerTimeout = 5 * time.Second        // for one address to accept the connection and answer
	dialStagger   = 250 * time.Millisecond // before the next address is tried in parallel
	minStagger    = 10 * time.Millisecond  // the shortest such time, when many are tried
	slowAnswer    = 500 * time.Millisecond // a cancelled attempt that took this long counts as failed
	quorumWait    = 500 * time.Millisecond // for a node to prove that it reaches a majority
)

// Dial is like the function [Dial], with a configuration.
func (cfg Config) Dial(ctx context.Context, uri string) (*Client, error) {
	u, err := cfg.ParseURI(uri)
	if err != nil {
		return nil, err
	}
	if cfg.noSecret != nil && u.Secret == "" {
		return nil, cfg.noSecret
	}

	cfg = cfg.withDefaults()
	if cfg.SessionLease != 0 {
		if err := proto.CheckSessionLease(cfg.SessionLease); err != nil {
			return nil, err
		}
	}
	if u.TLS != nil {
		cfg.TLS = *u.TLS
	}
	if u.Secret != "" {
		cfg.Secret, cfg.OldSecret = u.Secret, ""
	}

	if err := cfg.TLS.Usable(); err != nil {
		return nil, err
	}
	ns, err := cfg.newNameService(u)
	if err != nil {
		return nil, err
	}

	l := newConnManager(cfg, u.Addrs)
	if l.nameService = ns; ns != nil {
		l.dialer.setCluster(ns.cluster)
	}

	cn, err := l.connectFirst(ctx)
	if err != nil {
		l.stop()
		l.running.Wait()
		l.dialer.stragglers.Wait()
		return nil, err
	}
	return newClient(l, cn), nil
}

// newClient returns the client for a manager and its first connection.
func newClient(l *connManager, cn *conn) *Client {
	c := &Client{conns: l}
	l.start(cn)
	if !l.cfg.Pinned {
		l.running.Go(func() { c.findNodes(l.ctx) })
	}
	return c
}

// connectFirst makes the first connection. With Config.Patient it repeats that until ctx ends.
func (cm *connManager) connectFirst(ctx context.Context) (*conn, error) {
	cn, err := cm.firstRound(ctx)
	for round := 1; err != nil && cm.cfg.Patient; round++ {
		if _, ok := errors.AsType[deniedError](err); ok {
			return nil, err
		}
		if ctx.Err() == nil {
			cm.noteFailure(err)
		}
		if !sleep(ctx, backoff(round, cm.cfg.MaxBackoff)) {
			return nil, fmt.Errorf("%w: %w", cm.latestFailure(), ctx.Err())
		}
		cn, err = cm.nextRound(ctx)
	}
	return cn, err
}

// firstRound makes the first round of attempts. If there is a name service, it is asked first if
// there are no addresses, and otherwise in parallel. A patient client does not wait for its answer
// in the second case.
func (cm *connManager) firstRound(ctx context.Context) (*conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	addrs := cm.nodes.dialOrder(nil)
	switch {
	case cm.nameService == nil:
		return cm.dialer.dialAny(ctx, addrs, nil)
	case len(addrs) > 0 && cm.cfg.Patient:
		return cm.nextRound(ctx)
	case len(addrs) > 0:
		return cm.dialer.dialAmong(ctx, addrs, cm.findByNameMeanwhile(ctx, addrs), nil)
	}

	if err := cm.findByName(ctx); err != nil {
		return nil, err
	}
	return cm.dialer.dialAny(ctx, cm.nodes.dialOrder(nil), nil)
}

// nextRound makes one round of attempts, and asks the name service in parallel for the rounds that
// follow.
func (cm *connManager) nextRound(ctx context.Context) (*conn, error) {
	cm.findByNameInBackground()
	addrs := cm.nodes.dialOrder(nil)
	if len(addrs) == 0 {
		return nil, cm.latestFailure()
	}
	return cm.dialer.dialAny(ctx, addrs, nil)
}

// dialer connects to nodes.
type dialer struct {
	cfg        Config
	nodes      *nodes               // receives failures, and the first list of nodes
	isOurs     func(*conn) bool     // whether a connection may lead to the client's cluster
	isOver     func(*conn) bool     // whether it leads to a cluster that the client's one continues
	isInUse    func(string) bool    // whether the client's connection leads to an address
	slack      func() time.Duration // how much longer than usual a node may take for a handshake
	roundTime  func() time.Duration // over which attempts that fail are spread
	stragglers sync.WaitGroup       // attempts that are being closed
	budget     dialBudget

	secret  atomic.Pointer[string] // presented with ACCESS; "": none
	cluster atomic.Pointer[string] // the name of the client's cluster; nil: not known yet
}

// dialOne connects to addr and makes the handshake. A connection alone proves nothing, because the
// kernel accepts it even for a stopped process.
func (d *dialer) dialOne(ctx context.Context, addr string) attempt {
	return d.dialOver(ctx, d.beginLink(ctx, addr, nil))
}

// dialOver is dialOne for a link that has begun.
func (d *dialer) dialOver(ctx context.Context, l *link) attempt {
	addr := l.addr
	whole, cancel := withAnswerTimeout(ctx, addr, answerTimeout+2*d.slack())
	defer cancel()
	ctx, cancel = withAnswerTimeout(ctx, addr, answerTimeout) // until the first answer shows that the node runs
	defer cancel()
	nc, err := l.await(ctx)
	if err != nil {
		return attempt{addr: addr, err: orCause(ctx, err)}
	}
	defer func() {
		if ctx.Err() != nil {
			d.budget.spend(time.Now())
		}
	}()

	if d.cfg.TLS != (Files{}) {
		if nc, err = d.cfg.TLS.Call(ctx, nc, addr); err != nil {
			return attempt{addr: addr, err: orCause(ctx, fmt.Errorf("%s: %w", addr, err))}
		}
	}

	cn := newConn(nc, addr)
	cn.distance = l.took
	a := attempt{addr: addr, conn: cn}
	err = d.askNodeID(ctx, cn)
	if err == nil {
		ctx = whole
		err = d.handshake(ctx, &a)
	}
	if err != nil {
		cn.close(ErrClosed)
		return attempt{addr: addr, err: err}
	}
	return a
}

// withAnswerTimeout returns a context that ends when the node at addr has had its time to answer.
func withAnswerTimeout(ctx context.Context, addr string, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, limit, fmt.Errorf("%s: no answer within %v", addr, limit))
}

// askNodeID makes the first request of a connection.
func (d *dialer) askNodeID(ctx context.Context, cn *conn) error {
	r := cn.roundTrip(ctx, selfCall(d.cfg.Journal))
	if r.err != nil && !isAnswer(r.err) {
		return fmt.Errorf("%w (is that a doozerd?)", orCause(ctx, cn.wrapError(r.err)))
	}
	if errors.Is(r.err, ErrOther) { // the node rejects this client: it is full, or requires TLS
		return cn.wrapError(r.err)
	}

	cn.id, cn.wrongUpTo, cn.discards = string(r.value), r.at, r.changed
	return d.checkJournal(cn, r.path)
}

// handshake presents the secret, calls Config.Admit, and asks about the node's cluster and majority.
func (d *dialer) handshake(ctx context.Context, a *attempt) error {
	cn := a.conn
	if secret := *d.secret.Load(); secret != "" {
		if err := d.presentSecret(ctx, cn, secret); err != nil {
			if err = callError(proto.Request_ACCESS, "", err); d.cfg.denied != nil && errors.Is(err, ErrPermission) {
				d.cfg.denied(err)
			}
			return err
		}
	}

	if err := d.checkAdmitted(ctx, cn); err != nil {
		return err
	}
	if d.cfg.Pinned {
		a.quorum = true
		return nil
	}

	proving, cancel := context.WithCancel(ctx)
	defer cancel()
	proof := make(chan reply, 1)
	go func() { proof <- cn.roundTrip(proving, newCall(proto.Request_REV)) }() // saves a round trip
	if err := d.askAboutCluster(ctx, a); err != nil {
		return err
	}
	defer time.AfterFunc(quorumWait+d.slack(), cancel).Stop()

	r := <-proof
	if errors.Is(r.err, ErrLost) {
		return cn.wrapError(r.err)
	}
	a.quorum = r.err == nil
	cn.cutOff.Store(!a.quorum && d.cfg.Keepalive > 0) // without checks it would never be reset
	return nil
}

// askAboutCluster asks a node about its cluster, and refuses it if the cluster has another name
// than the client's: another cluster may use an old address by now. If the name cannot be read, the
// node is accepted. All questions are sent at once.
func (d *dialer) askAboutCluster(ctx context.Context, a *attempt) error {
	cn := a.conn
	var asking sync.WaitGroup
	var unknown error // without these answers, the client would mistake the cluster
	asking.Go(func() {
		unknown = cn.readClusterID(ctx)
		if !d.isOurs(cn) || unknown == nil && d.cfg.OneCluster {
			unknown = cn.readHistory(ctx)
		}
	})

	if !d.nodes.isListed() {
		asking.Go(func() {
			if found, err := cn.listNodes(ctx); err == nil {
				a.nodes = found
			}
		})
	}

	r := cn.readLocal(ctx, ctl.Name)
	asking.Wait()
	switch {
	case r.err == nil:
		a.cluster = string(r.value)
	case errors.Is(r.err, ErrReadonly): // the node waits for its cluster, and has no data yet
		return cn.wrapError(r.err)
	case !isAnswer(r.err):
		return orCause(ctx, cn.wrapError(r.err))
	}
	if unknown != nil {
		return orCause(ctx, cn.wrapError(unknown))
	}
	if d.isOver(cn) {
		return fmt.Errorf("%s: the node has missed a recovery of its cluster", cn.addr)
	}

	ours := d.cluster.Load()
	if ours == nil || a.cluster == "" || *ours == a.cluster {
		return nil
	}
	d.cfg.Log.Warn("a node of another cluster", "addr", cn.addr, "node", cn.id, "cluster", a.cluster, "not", *ours)
	return fmt.Errorf("%s: a node of cluster %q, not %q", cn.addr, a.cluster, *ours)
}

// askAgainAboutCluster is askAboutCluster for a node that refused to answer before it knew the
// secret.
func (d *dialer) askAgainAboutCluster(ctx context.Context, cn *conn) {
	a := attempt{conn: cn}
	if id, _ := cn.cluster.getID(); id == "" && !d.cfg.Pinned && d.askAboutCluster(ctx, &a) == nil {
		d.chooseAttempt(a)
	}
}

// setCluster sets the name of the client's cluster. The first name stands.
func (d *dialer) setCluster(cluster string) {
	if cluster != "" {
		d.cluster.CompareAndSwap(nil, &cluster)
	}
}

// notAdmittedError is an error of Config.Admit, or of a node that has another journal than the
// client.
type notAdmittedError struct{ error }

func (e notAdmittedError) Unwrap() error { return e.error }

// checkAdmitted calls Config.Admit for a node.
func (d *dialer) checkAdmitted(ctx context.Context, cn *conn) error {
	if d.cfg.Admit == nil {
		return nil
	}
	err := d.cfg.Admit(ctx, func(path string) (value []byte, rev int64, err error) {
		r := cn.readLocal(ctx, path)
		if r.err != nil {
			return nil, 0, callError(proto.Request_GET, path, r.err)
		}
		return r.value, r.rev, nil
	})
	if err == nil {
		return nil
	}
	if ctx.Err() == nil {
		d.cfg.Log.Warn("a node is not admitted", "addr", cn.addr, "node", cn.id, "why", err)
	}
	return notAdmittedError{cn.wrapError(err)}
}

// wrapError adds the address of the node to an error.
func (c *conn) wrapError(err error) error { return fmt.Errorf("%s: %w", c.addr, err) }

// readLocal reads a file from the node's own copy.
func (c *conn) readLocal(ctx context.Context, path string) reply {
	return c.roundTrip(ctx, localGet(path))
}

// orCause returns the reason for the end of ctx, or err if ctx has not ended.
func orCause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
