package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/verbs"
)

// ErrOtherCluster means that the client has moved to another cluster since a request began, or
// since it received the revision in the request. For example, all nodes were down, and an empty
// cluster was started at their addresses. Or the address list of the client names nodes of two
// clusters. The error also matches [ErrTooLate], or [ErrRevMismatch] for a write. The write was not
// sent.
var ErrOtherCluster = errors.New("the revision is from a cluster that another cluster has replaced")

// otherCluster is an ErrOtherCluster that also matches the refusal in like, such as ErrTooLate.
type otherCluster struct {
	like *Error
	text string // the error message, from cluster.move
}

func (e otherCluster) Error() string   { return e.text }
func (e otherCluster) Unwrap() []error { return []error{ErrOtherCluster, e.like} }

// cluster is the identity of a cluster, and the revisions that the client has seen from it. All
// connections to the cluster share it.
type cluster struct {
	seen  atomic.Int64 // the highest revision in an answer
	shown atomic.Int64 // the highest revision of a file or change seen outside /ctl

	// The next four fields are set before the client uses the cluster. They stay zero for the client's
	// first cluster.
	past     int64        // the highest revision of earlier clusters; 0 if this one started above it
	move     string       // explains to people why the client has moved here
	replaced *cluster     // the previous cluster, if this one has taken its place; nil if Config.OneCluster is set
	undone   ctl.Lossless // the latest recovery that has dropped a change which the client has seen

	mu    sync.Mutex
	id    string // the content of the file ctl.ID; empty if unknown
	first int64  // the revision of ctl.ID; all later changes have higher revisions
	// history describes the clusters that preceded this one. It is read only after a change of clusters,
	// or if Config.OneCluster is set: see readHistory.
	history lineage.History
	line    lineage.Line // the forks, such as forced quorums, that lead to this cluster
}

// setID sets the id of the cluster, if it is unknown.
func (c *cluster) setID(id string, first int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.id == "" {
		c.id, c.first = id, first
	}
}

func (c *cluster) getID() (id string, first int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.id, c.first
}

// isOther reports whether c and than are certainly different clusters: both ids are known and differ.
func (c *cluster) isOther(than *cluster) bool {
	a, _ := c.getID()
	b, _ := than.getID()
	return a != b && a != "" && b != ""
}

func (c *cluster) getHistory() lineage.History {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.history
}

// takePastOf copies what a handshake has read about the predecessors of another cluster.
func (c *cluster) takePastOf(other *cluster) {
	history, line := other.getHistory(), other.tip().Line
	c.mu.Lock()
	defer c.mu.Unlock()
	c.history, c.line = history, line
}

// place returns the cluster's identity, and the highest revision that the client has seen from it.
func (c *cluster) place() lineage.Place {
	c.mu.Lock()
	defer c.mu.Unlock()
	return lineage.Place{ID: c.id, Rev: c.seen.Load(), Earlier: []string{c.history.Root}}
}

// recovers reports whether the cluster has recovered or restored the files of an earlier one.
func (c *cluster) recovers(earlier *cluster) bool { return c.getHistory().Succeeds(earlier.place()) }

// continues reports whether only lossless recoveries lie between an earlier cluster and this one.
func (c *cluster) continues(earlier *cluster) bool {
	return c.getHistory().HasAllWritesOf(earlier.place())
}

// supersedes reports whether c has replaced other through a forced quorum.
func (c *cluster) supersedes(other *cluster) bool {
	return c.isOther(other) && c.tip().Line.Supersedes(other.tip())
}

func (c *cluster) tip() lineage.Tip {
	c.mu.Lock()
	defer c.mu.Unlock()
	return lineage.Tip{Cluster: c.id, Line: c.line}
}

// isOrContinues reports whether the cluster has all acknowledged writes of another one.
func (c *cluster) isOrContinues(other *cluster) bool { return c == other || c.continues(other) }

// hasDropped reports whether a recovery that kept all acknowledged writes has discarded the revision
// rev.
func (c *cluster) hasDropped(rev int64) bool {
	_, ok := c.getHistory().DroppedBy(rev)
	return ok
}

// noteRev notes a revision in an answer.
func (c *cluster) noteRev(rev int64) { raiseTo(&c.seen, rev) }

// noteFile notes that the caller has seen a file, or its deletion, at a revision. A lossless
// recovery keeps all such revisions, except below /ctl.
func (c *cluster) noteFile(path string, rev int64) {
	if strings.HasPrefix(path, "/") && !ctl.Contains(path) { // skips directory entries, whose path is only a name
		raiseTo(&c.shown, rev)
	}
}

func raiseTo(highest *atomic.Int64, rev int64) {
	for old := highest.Load(); rev > old && !highest.CompareAndSwap(old, rev); old = highest.Load() {
	}
}

// isPast reports whether a revision is certainly from an earlier cluster, because this one has not
// reached it.
func (c *cluster) isPast(rev int64) bool { return rev <= c.past && rev > c.seen.Load() }

// readClusterID asks the node for the id of its cluster. It returns an error only if the node does not
// serve clients yet.
func (c *conn) readClusterID(ctx context.Context) error {
	r := c.readLocal(ctx, ctl.ID)
	if r.err == nil && r.rev > 0 {
		c.cluster.setID(string(r.value), r.rev)
	}
	if errors.Is(r.err, ErrReadonly) {
		return r.err
	}
	return nil
}

// readLine reads ctl.Line, which lists the forks (such as forced quorums) that lead to the node's
// cluster. It returns an error only if the node does not answer.
func (c *conn) readLine(ctx context.Context) error {
	r := c.readLocal(ctx, ctl.Line)
	if r.err != nil && !isAnswer(r.err) {
		return r.err
	}
	c.cluster.mu.Lock()
	defer c.cluster.mu.Unlock()
	c.cluster.line = ctl.ParseLine(r.value)
	return nil
}

// readHistory asks the node which clusters came before its own, and which recoveries lost no
// acknowledged write. All clients do that after an outage, so it reads as few files as possible. It
// returns an error only if the node does not answer.
func (c *conn) readHistory(ctx context.Context) error {
	id, first := c.cluster.getID()
	files := map[string]*reply{ctl.ID: {value: []byte(id), rev: first}}
	var asking sync.WaitGroup
	for _, path := range []string{ctl.Origin, ctl.Continues, ctl.Begun, ctl.Restored} {
		r := new(reply)
		files[path] = r
		asking.Go(func() { *r = c.readLocal(ctx, path) })
	}
	err := c.readLine(ctx)
	asking.Wait()
	if err != nil {
		return err
	}
	for _, r := range files {
		if r.err != nil && !isAnswer(r.err) {
			return r.err
		}
	}

	c.cluster.mu.Lock()
	defer c.cluster.mu.Unlock()
	c.cluster.history = lineage.ParseHistory(func(path string) ([]byte, int64) {
		if r := files[path]; r != nil && r.err == nil {
			return r.value, r.rev
		}
		return nil, 0
	})
	return nil
}

// joinCluster replaces c.cluster by before, the cluster of the previous connection, unless their ids
// differ. It returns true if they do. Until it returns, only the reader of the connection may use
// c.cluster.
func (c *conn) joinCluster(before *cluster) (other bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id, first := c.cluster.getID()
	if !c.cluster.isOther(before) {
		before.setID(id, first)
		before.noteRev(c.cluster.seen.Load())
		c.cluster = before
		return false
	}
	if c.cluster.past = max(before.past, before.seen.Load()); c.cluster.past < first {
		c.cluster.past = 0
	}
	undone, _ := c.cluster.getHistory().DroppedBy(before.shown.Load())
	c.cluster.undone = cmp.Or(undone, before.undone)
	return true
}

// describeMove explains to people why the client has moved to a node of another cluster. from and to are
// the old and the new address. samePlace is true if the new address also belonged to the previous
// cluster.
func describeMove(from, to string, samePlace bool) string {
	if samePlace {
		return "another cluster has taken the place of the one at " + to
	}
	return fmt.Sprintf("%s belongs to another cluster than %s: the address list names nodes of two clusters, or a new cluster has replaced the first one",
		to, from)
}

// checkCluster returns an error if the request must not be sent to the cluster in the parameter to: the
// request has a revision from another cluster, or is a write that was meant for another one. The
// parameter from is the cluster that was current when the request was made.
func (q *request) checkCluster(from, to *cluster) error {
	switch rev := q.highestRev(); {
	case q.info.Does == verbs.Follows && to.undone.HasDropped(rev):
		return otherCluster{ErrTooLate, to.move}
	case from == to && !to.isPast(rev):
		return nil
	// A write for a session is safe to send, because an unrelated cluster does not know the session.
	case rev == 0 && (q.repeatable() || q.msg.Session != nil):
		return nil
	case rev == 0 && (to.replaced == from || to.recovers(from)):
		return nil
	case q.info.Does == verbs.Follows && to.continues(from) && !to.hasDropped(q.shown):
		return nil // the node decides whether a watch of this glob can continue
	case q.repeatable():
		return otherCluster{ErrTooLate, to.move}
	case to.continues(from) && to.undone == from.undone && !q.hasRev(to.hasDropped):
		return nil // the files have kept their revisions, so the node can compare them
	}
	return otherCluster{ErrRevMismatch, to.move}
}

// hasRev reports whether the function matches returns true for the request's revision, or for the
// revision of one of its transaction steps.
func (q *request) hasRev(matches func(rev int64) bool) bool {
	return matches(q.msg.GetRev()) ||
		slices.ContainsFunc(q.msg.Steps, func(st *proto.Step) bool { return matches(st.GetRev()) })
}

// highestRev returns the highest revision in the request that the caller must have read before,
// or 0.
func (q *request) highestRev() int64 {
	rev := q.msg.GetRev()
	if q.info.Does == verbs.Follows {
		rev-- // a watch names the revision after the last one that the caller knows
	}
	for _, st := range q.msg.Steps {
		rev = max(rev, st.GetRev())
	}
	return max(rev, 0)
}
