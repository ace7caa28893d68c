package conn

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// MaxNodes is the most nodes that a client remembers. It ignores any others.
const MaxNodes = 1024

// nodes holds the addresses of the cluster's nodes, and which revisions they no longer have.
type nodes struct {
	mu           sync.Mutex
	given        []string          // addresses from the caller, the client file or a name service
	found        map[string]string // addresses from the cluster itself, by id
	listed       bool              // the field found has been filled from the cluster
	lookingUp    bool              // a name service is being asked
	reported     bool              // takeAddresses has returned the present addresses
	forgottenRev map[string]int64  // by id: the latest revision that the node no longer has
}

func newNodes(given []string) *nodes {
	return &nodes{
		given:        given,
		found:        make(map[string]string),
		forgottenRev: make(map[string]int64),
	}
}

// replaceFound replaces the addresses from the cluster.
func (n *nodes) replaceFound(found map[string]string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.found, n.listed, n.reported = found, true, false
}

// isFound reports whether the cluster has said that a node is at addr.
func (n *nodes) isFound(addr string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Contains(slices.Collect(maps.Values(n.found)), addr)
}

// isListed reports whether the addresses were read from the cluster.
func (n *nodes) isListed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.listed
}

// setFirstList sets the addresses that a node returned when the client connected, unless there are
// newer ones. It reports whether it has set them.
func (n *nodes) setFirstList(found map[string]string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listed || found == nil {
		return false
	}
	n.found, n.listed, n.reported = found, true, false
	return true
}

// setGiven replaces the addresses from the caller, the client file or a name service.
func (n *nodes) setGiven(addrs []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.given, n.reported = addrs, n.reported && slices.Equal(addrs, n.given)
}

// setAddr sets the address of a node, or removes it if addr is empty.
func (n *nodes) setAddr(id, addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	_, known := n.found[id]
	if addr == "" {
		delete(n.found, id)
	} else if known || len(n.found) < MaxNodes {
		n.found[id] = addr
	}
	n.reported = false
}

// setLookingUp notes whether a name service is being asked, and returns the value before.
func (n *nodes) setLookingUp(is bool) (was bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	was, n.lookingUp, n.reported = n.lookingUp, is, false
	return was
}

// takeAddresses returns the addresses, if they have changed since the last call.
func (n *nodes) takeAddresses() (_ reconnect.Addresses, changed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.reported {
		return reconnect.Addresses{}, false
	}
	n.reported = true
	return reconnect.Addresses{Found: maps.Clone(n.found), Given: n.given, More: n.lookingUp}, true
}

// noteForgotten notes that a node no longer has a revision. It will not have it again.
func (n *nodes) noteForgotten(id string, rev int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.forgottenRev) >= MaxNodes {
		clear(n.forgottenRev)
	}
	n.forgottenRev[id] = max(n.forgottenRev[id], rev)
}

// forgetHistory drops what is known about histories, because another cluster answers now.
func (n *nodes) forgetHistory() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.forgottenRev)
}

// hasForgotten reports whether a node certainly does not have a revision.
func (n *nodes) hasForgotten(id string, rev int64) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return rev > 0 && n.forgottenRev[id] >= rev
}

// allForgot reports whether to stop looking for a node that has rev. That is so if every listed node
// lacks it. If fewAreEnough is set, or no node is listed, it suffices that MaxRefusals nodes lack it.
func (n *nodes) allForgot(rev int64, fewAreEnough bool) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	count := 0
	for _, gone := range n.forgottenRev {
		if gone >= rev {
			count++
		}
	}

	left := len(n.found)
	for id := range n.found {
		if n.forgottenRev[id] >= rev {
			left--
		}
	}
	if len(n.found) == 0 {
		return count >= MaxRefusals
	}
	return left == 0 || fewAreEnough && count >= MaxRefusals
}

const (
	addrGlob   = ctl.Nodes + "/*/" + ctl.Addr
	maxAddr    = 300              // maximum bytes of an address; a host name has at most 253
	findPeriod = 30 * time.Second // the longest pause before findNodes retries
)

// findNodesInBackground starts findNodes, unless the client is Pinned.
func (cm *Manager) findNodesInBackground() {
	if !cm.cfg.Pinned {
		cm.running.Go(func() { cm.findNodes(cm.ctx) })
	}
}

// findNodes keeps the list of nodes up to date until ctx ends.
func (cm *Manager) findNodes(ctx context.Context) {
	for round := 1; ; round++ {
		begun := time.Now()
		err := cm.followNodes(ctx)
		if ctx.Err() != nil {
			return
		}
		if time.Since(begun) > retry.StableAfter {
			round = 1 // reset the backoff, since the attempt worked for a while
		}
		cm.cfg.Log.Debug("looking for the nodes again", "err", err)
		if !retry.Sleep(ctx, retry.Backoff(round, findPeriod)) {
			return
		}
	}
}

// updateNodes ensures that the client has a recent list of nodes, and returns its cluster and revision. A
// node that lags behind is good enough.
func (cm *Manager) updateNodes(ctx context.Context) (from *Cluster, rev int64, err error) {
	cn := cm.current.Load()
	if cn.isStandIn() {
		if cn, err = cm.nextConn(ctx, cn, true); err != nil {
			return nil, 0, err
		}
	}
	if rev := cn.listedRev.Swap(0); rev > 0 {
		return cn.Cluster, rev, nil
	}

	// Read the cluster's name again: the client may have lacked permission during the handshake.
	name, err := cm.Do(ctx, LocalGet(ctl.Name))
	if err != nil {
		return nil, 0, err
	}
	cm.dialer.setCluster(string(name.Value))

	cn = cm.current.Load()
	list := cn.queueNodeList(ctx)
	cn.Flush()
	found, rev, err := list.await(ctx)
	if err == nil {
		cm.nodes.replaceFound(found)
	}
	return cn.Cluster, rev, err
}

// followNodes updates the list of nodes, and follows its changes.
func (cm *Manager) followNodes(ctx context.Context) error {
	from, rev, err := cm.updateNodes(ctx)
	if err != nil {
		return err
	}
	w, err := cm.NewStream(ctx, from, &WatchCursor{Glob: addrGlob, From: rev + 1, NoMove: true, Unlisted: true})
	if err != nil {
		return err
	}
	defer w.Close()
	for {
		ev, err := w.Next()
		if err != nil {
			return err
		}
		id, addr := nodeID(ev.Path), nodeAddr(ev.Value)
		cm.nodes.setAddr(id, addr)
		if addr == "" || cm.usesLeavingNode(ctx, id) {
			cm.moveFromLeavingNode(id)
		}
	}
}

// usesLeavingNode reports whether the client is connected to the node id, and that node is about to
// stop. A stopping node that remains a member does not delete its address from the list of nodes. It
// writes the address again when its clients are to move.
func (cm *Manager) usesLeavingNode(ctx context.Context, id string) bool {
	cn := cm.current.Load()
	if cn.id != id {
		return false
	}
	r := cn.readLocal(ctx, ctl.NodeFile(id, ctl.Leaving))
	return r.Err == nil && r.Rev > 0
}

// nodeList is a request for the addresses of all nodes, and collects its answers.
type nodeList struct {
	conn  *Conn
	now   *Call // asks for the node's revision before the list
	tag   int32
	found map[string]string
	end   chan error // cap 1: receives the result after the last answer
}

// queueNodeList queues the requests for the list of nodes. The caller must flush c, and then call await.
func (c *Conn) queueNodeList(ctx context.Context) *nodeList {
	l := &nodeList{conn: c, found: make(map[string]string), end: make(chan error, 1)}
	l.now = c.queueCall(ctx, localCall(proto.Request_REV))
	q := &localCall(proto.Request_WALK).Request
	q.SetPath(addrGlob)
	q.SetOffset(0)
	q.Limit, q.heldOn = MaxNodes, c
	var err error
	if l.tag, err = c.sendRequest(ctx, q, l, true); err != nil {
		l.end <- err
	}
	return l
}

// await returns the addresses by id. They are from revision rev or a later one.
func (l *nodeList) await(ctx context.Context) (found map[string]string, rev int64, err error) {
	now := l.conn.roundTripOnce(ctx, l.now) // a repetition could name a revision after that of the list
	select {
	case err = <-l.end:
	case <-ctx.Done():
		l.conn.cancelRequest(l.tag, l)
		err = ctx.Err()
	}
	if err = cmp.Or(err, now.Err); err != nil {
		return nil, 0, err
	}
	return l.found, now.Rev, nil
}

// takeReply implements sink.
func (l *nodeList) takeReply(r Reply) {
	if addr := nodeAddr(r.Value); r.Err == nil && addr != "" {
		l.found[nodeID(r.Path)] = addr
	}
	if r.Err != nil || r.Has(proto.Response_DONE) {
		l.end <- r.Err
	}
}

// nodeID returns the id in a path that matches addrGlob.
func nodeID(path string) string {
	id, _ := ctl.CutNodeFile(path)
	return id
}

// nodeAddr returns the address in a node's file, or "" if it is invalid.
func nodeAddr(value []byte) string {
	if len(value) > maxAddr || !IsHostPort(string(value)) {
		return ""
	}
	return string(value)
}

// IsHostPort reports whether an address has both a host and a port.
func IsHostPort(addr string) bool {
	host, port, err := net.SplitHostPort(addr)
	return err == nil && host != "" && port != ""
}
