package conn

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
)

// dialer carries out the steps of connecting to a node: TCP, TLS, login, and the checks of its cluster.
type dialer struct {
	cfg    Config
	caller *secure.Caller // makes TLS handshakes with the files of cfg.TLS
	file   *followedFile
	names  *lookup.Resolver // nil: Config.DialContext makes the lookups
	nodes  *nodes           // receives the first list of nodes
	isOurs func(*Conn) bool // whether a connection may lead to the client's cluster
	isOver func(*Conn) bool // whether a connection leads to a predecessor of the client's cluster
	wake   chan<- struct{}  // wakes the linkLoop when a connection's state changes

	hasConnected func() bool // see Manager.HasConnected

	secrets *secretSources
	secret  atomic.Pointer[string] // presented with ACCESS; "": none
	cluster atomic.Pointer[string] // the name of the client's cluster; nil: not known yet
}

// clusterFacts is what a node says about its cluster in the handshake.
type clusterFacts struct {
	name  string            // the cluster's name; "" if it could not be read
	nodes map[string]string // the addresses of its nodes, by id; nil if known already, or unreadable
	rev   int64             // nodes is from this revision or a later one

	latency time.Duration // the round-trip time of the request for the name
}

// dialOne connects to addr and completes the handshake, without involving the state machine.
func (d *dialer) dialOne(ctx context.Context, addr string) (*Conn, error) {
	ctx, cancel := withAnswerTimeout(ctx, addr, reconnect.ConnectLimit)
	defer cancel()
	nc, _, err := d.connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	cn, err := d.openConn(ctx, nc, addr)
	if err != nil {
		return nil, err
	}
	if _, _, err := d.handshake(ctx, cn, func() {}); err != nil {
		cn.close(ErrClosed)
		return nil, err
	}
	return cn, nil
}

// connect opens a TCP connection. Success does not prove that the node is alive, because the kernel also
// accepts connections for a stopped process.
func (d *dialer) connect(ctx context.Context, addr string) (nc net.Conn, distance time.Duration, err error) {
	dial, begun := d.dialWithResolver, time.Now()
	if d.names == nil && d.cfg.DialContext != nil {
		dial = d.dialWithDeadline
	}
	if nc, err = dial(ctx, addr); err != nil {
		return nil, 0, err
	}
	wait.NextStep(ctx)
	return nc, distanceOf(nc, addr, time.Since(begun)), nil
}

// dialWithResolver dials addr, and resolves its host name with d.names. It passes that resolver in the
// context, where the Config.DialContext of Doozer's own programs finds it.
func (d *dialer) dialWithResolver(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := withAnswerTimeout(lookup.With(ctx, d.names), addr, reconnect.ConnectLimit)
	defer cancel()
	dial := d.cfg.DialContext
	if dial == nil {
		dial = lookup.Dial
	}
	nc, err := dial(ctx, "tcp", addr)
	return nc, dialError(ctx, err)
}

// dialWithDeadline calls Config.DialContext with a deadline, which a net.Dialer divides among the
// addresses of a name. If the DNS lookup times out, it dials once more, with lookup.Limit as the
// timeout.
func (d *dialer) dialWithDeadline(ctx context.Context, addr string) (net.Conn, error) {
	dial := func(limit time.Duration) (net.Conn, error) {
		ctx, cancel := context.WithTimeoutCause(ctx, limit, noAnswerError(addr, limit))
		defer cancel()
		nc, err := d.cfg.DialContext(ctx, "tcp", addr)
		return nc, dialError(ctx, err)
	}
	nc, err := dial(reconnect.ConnectLimit)
	if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsTimeout && ctx.Err() == nil {
		return dial(lookup.Limit)
	}
	return nc, err
}

// openConn makes the handshake of TLS, if that is on. After an error nc is closed.
func (d *dialer) openConn(ctx context.Context, nc net.Conn, addr string) (_ *Conn, err error) {
	if d.cfg.TLS != (secure.Files{}) {
		if nc, err = d.caller.Call(ctx, nc, addr); err != nil {
			return nil, orCause(ctx, fmt.Errorf("%s: %w", addr, err))
		}
		wait.NextStep(ctx)
	}
	cn := newConn(nc, addr, d.wake)
	cn.secrets, cn.isNode = d.secrets, secure.ReachesNode(nc)
	return cn, nil
}

// askNodeID makes self, the first request of a connection.
func (d *dialer) askNodeID(ctx context.Context, cn *Conn, self *Call) error {
	r := cn.roundTrip(ctx, self)
	if r.Err != nil && !IsAnswer(r.Err) {
		return fmt.Errorf("%w (is that a doozerd?)", orCause(ctx, cn.wrapError(r.Err)))
	}
	if errors.Is(r.Err, errs.Other) { // the node rejects this client: it is full, or requires TLS
		return cn.wrapError(r.Err)
	}

	cn.id, cn.WrongUpTo, cn.Discards = string(r.Value), r.At, r.Changed
	cn.isOld.Store(r.Err == nil && r.Len < proto.APILevel)
	return d.checkJournal(cn, r.Path)
}

// handshake logs in. Unless the client is Pinned, it also asks about the node's cluster and its quorum.
// It can be repeated on a connection that is not in use. It calls identified when the node has told its
// id.
func (d *dialer) handshake(ctx context.Context, cn *Conn, identified func()) (clusterFacts, *quorumProof, error) {
	cn.mu.Lock()
	cn.Cluster = new(Cluster)
	cn.mu.Unlock()
	self, secret := selfCall(d.cfg.Journal), d.secret.Load()
	logsInAtOnce := d.mayLogInAtOnce(cn)
	var refused error
	if logsInAtOnce {
		cn.queueCall(ctx, self)
		refused = d.logIn(ctx, cn, *secret)
		cn.Flush() // there may have been no secret to send
	}
	if err := d.askNodeID(ctx, cn, self); err != nil {
		return clusterFacts{}, nil, err
	}
	identified()

	if !logsInAtOnce {
		secret = d.secret.Load()
		refused = d.logIn(ctx, cn, *secret)
	}
	if refused == nil {
		refused = d.checkAdmitted(ctx, cn)
	}
	if refused != nil {
		return clusterFacts{}, nil, secretError{refused, secret}
	}

	// The questions wait for the login, because the node would log each as a refusal after a wrong secret.
	proof := d.queueProof(cn)
	if d.cfg.Pinned {
		return clusterFacts{}, proof, nil
	}
	about, err := d.askAboutCluster(ctx, cn)
	return about, proof, err
}

// mayLogInAtOnce reports whether a handshake sends the secret without waiting for the node's id, which saves
// a round trip. TLS must have shown that the server is a node, since another server may log what it receives.
// A journal's writer and a client that moves wait, because they may refuse a node by its first answer.
func (d *dialer) mayLogInAtOnce(cn *Conn) bool {
	return cn.isNode && d.cfg.Journal == "" && !d.hasConnected()
}

// logIn presents the secret, if there is one.
func (d *dialer) logIn(ctx context.Context, cn *Conn, secret string) error {
	if secret == "" {
		return nil
	}
	err := d.presentSecret(ctx, cn, secret)
	if err == nil {
		return nil
	}
	if err = CallError(proto.Request_ACCESS, "", err); errors.Is(err, errs.Permission) {
		d.cfg.SecretRefused(err)
	}
	return err
}

// askAboutCluster asks a node about its cluster, and refuses it if the cluster has another name
// than the client's: another cluster may use an old address by now. If the name cannot be read, the
// node is accepted. The questions are sent in one write, except those about the cluster's history.
func (d *dialer) askAboutCluster(ctx context.Context, cn *Conn) (about clusterFacts, _ error) {
	name, id := cn.queueLocalRead(ctx, ctl.Name), cn.queueLocalRead(ctx, ctl.ID)
	var line *Call
	var list *nodeList
	if !d.nodes.isListed() {
		line, list = cn.queueLocalRead(ctx, ctl.Line), cn.queueNodeList(ctx)
	}
	asked := time.Now()
	cn.Flush()

	r := cn.roundTrip(ctx, name)
	about.latency = time.Since(asked)
	unknown := cn.noteClusterID(cn.roundTrip(ctx, id)) // why the cluster's id or history could not be read
	if list != nil {                                   // a node that does not answer these fails the other questions too
		_ = cn.noteLine(cn.roundTrip(ctx, line))
		about.nodes, about.rev, _ = list.await(ctx)
	}
	if !d.isOurs(cn) || unknown == nil && d.cfg.OneCluster {
		unknown = cn.readHistory(ctx)
	}
	switch {
	case r.Err == nil:
		about.name = string(r.Value)
	case errors.Is(r.Err, errs.Readonly): // the node waits for its cluster, and has no data yet
		return about, cn.wrapError(r.Err)
	case !IsAnswer(r.Err):
		return about, orCause(ctx, cn.wrapError(r.Err))
	}
	if unknown != nil {
		return about, orCause(ctx, cn.wrapError(unknown))
	}
	if d.isOver(cn) {
		return about, fmt.Errorf("%s: the node has missed a recovery of its cluster", cn.addr)
	}

	ours := d.cluster.Load()
	if ours == nil || about.name == "" || *ours == about.name {
		return about, nil
	}
	d.cfg.Log.Warn("a node of another cluster", "addr", cn.addr, "node", cn.id, "cluster", about.name, "not", *ours)
	return about, fmt.Errorf("%s: a node of cluster %q, not %q", cn.addr, about.name, *ours)
}

// askAgainAboutCluster reads the facts about the node's cluster after a login, if the node refused to
// tell the cluster's id before.
func (d *dialer) askAgainAboutCluster(ctx context.Context, cn *Conn) {
	if id, _ := cn.Cluster.ID(); id != "" || d.cfg.Pinned {
		return
	}
	if about, err := d.askAboutCluster(ctx, cn); err == nil {
		d.noteCluster(cn, about)
	}
}

// noteCluster notes what the client's node has said about its cluster on cn.
func (d *dialer) noteCluster(cn *Conn, about clusterFacts) {
	d.setCluster(about.name)
	if d.nodes.setFirstList(about.nodes) && about.name != "" {
		cn.listedRev.Store(about.rev)
	}
}

// setCluster sets the name of the client's cluster. The first name stands.
func (d *dialer) setCluster(cluster string) {
	if cluster != "" {
		d.cluster.CompareAndSwap(nil, &cluster)
	}
}

// checkAdmitted calls Config.Admit for a node.
func (d *dialer) checkAdmitted(ctx context.Context, cn *Conn) error {
	if d.cfg.Admit == nil {
		return nil
	}
	ctx, stop := context.WithTimeout(ctx, reconnect.AttemptLimit) // Admit may read any number of files
	defer stop()
	ctx, cancel := withAnswerTimeout(ctx, cn.addr, reconnect.ConnectLimit)
	defer cancel()
	err := d.cfg.Admit(ctx, func(path string) (value []byte, rev int64, err error) {
		r := cn.readLocal(ctx, path)
		if r.Err != nil {
			return nil, 0, CallError(proto.Request_GET, path, r.Err)
		}
		return r.Value, r.Rev, nil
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
func (c *Conn) wrapError(err error) error { return fmt.Errorf("%s: %w", c.addr, err) }

// readLocal reads a file from the node's own copy. It also asks for a stamp, the token that write ids
// need (see writeID), so that a connection has one after its handshake.
func (c *Conn) readLocal(ctx context.Context, path string) Reply {
	return c.roundTrip(ctx, LocalGet(path).askForStamp())
}

// queueLocalRead queues the request of readLocal: see queueCall.
func (c *Conn) queueLocalRead(ctx context.Context, path string) *Call {
	return c.queueCall(ctx, LocalGet(path).askForStamp())
}
