package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ha/doozer/internal/api/verbs"
	"github.com/ha/doozer/internal/ctl"
)

// otherClusterAnswers is the log message for nodes that belong to another cluster than the previous
// ones.
const otherClusterAnswers = "another cluster answers"

// ErrOtherCluster means that the client has moved to another cluster since a request began, or
// since it received the revision in the request. For example, all nodes were down, and an empty
// cluster was started at their addresses. Or the address list of the client names nodes of two
// clusters. The error also matches [ErrTooLate], or [ErrRevMismatch] for a write. The write was not
// sent.
var ErrOtherCluster = errors.New("another cluster has taken the place of the one that the revision is from")

// otherCluster is ErrOtherCluster that also matches the answer of a node.
type otherCluster struct {
	like *Error
	text string // cluster.move
}

func (e otherCluster) Error() string   { return e.text }
func (e otherCluster) Unwrap() []error { return []error{ErrOtherCluster, e.like} }

// cluster is the identity of a cluster, and the revisions that the client has seen from it. All
// connections to the cluster share it.
type cluster struct {
	seen atomic.Int64 // the highest revision in an answer

	// Set before the client uses the cluster, unless it is the first one.
	past     int64    // the highest revision of earlier clusters; 0 if this one started above it
	move     string   // explains to people why the client has moved here
	replaced *cluster // the previous cluster, if this one has taken its place; nil if Config.OneCluster is set

	mu    sync.Mutex
	id    string // the content of the file ctl.ID; empty if unknown
	first int64  // the revision of that file; later ones are higher
	// the id of the cluster whose files this one has recovered or restored; known only if there is
	// a previous cluster
	origin string
	// the recoveries in a row by which it continues earlier clusters without a loss; known as origin is
	lossless []ctl.Lossless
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

// isOther reports whether the two are certainly different clusters.
func (c *cluster) isOther(than *cluster) bool {
	a, _ := c.getID()
	b, _ := than.getID()
	return a != b && a != "" && b != ""
}

// recovers reports whether the cluster has recovered or restored the files of an earlier one.
func (c *cluster) recovers(earlier *cluster) bool {
	id, _ := earlier.getID()
	c.mu.Lock()
	defer c.mu.Unlock()
	return id != "" && c.origin == id || slices.ContainsFunc(c.lossless, isFrom(id))
}

// continues reports whether only lossless recoveries lie between an earlier cluster and this one,
// and all revisions that the client knows of that one are lower than those of the next.
func (c *cluster) continues(earlier *cluster) bool {
	id, _ := earlier.getID()
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.lossless, isFrom(id))
	return i >= 0 && earlier.seen.Load() <= c.lossless[i].First
}

func isFrom(id string) func(ctl.Lossless) bool {
	return func(r ctl.Lossless) bool { return r.From == id }
}

// isOrContinues reports whether the cluster has all acknowledged writes of another one.
func (c *cluster) isOrContinues(other *cluster) bool { return c == other || c.continues(other) }

// hasDropped reports whether one of the lossless recoveries has dropped a revision. A client sees a
// change at such a revision only after a ctl.DurableOffNow that reached no disk. The nodes cannot
// know of that, so the client has to check it.
func (c *cluster) hasDropped(rev int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.lossless, func(r ctl.Lossless) bool { return rev > r.Last && rev <= r.First })
}

// noteRev notes a revision in an answer.
func (c *cluster) noteRev(rev int64) {
	for old := c.seen.Load(); rev > old && !c.seen.CompareAndSwap(old, rev); old = c.seen.Load() {
	}
}

// isPast reports whether a revision is certainly from an earlier cluster, because this one has not
// reached it.
func (c *cluster) isPast(rev int64) bool { return rev <= c.past && rev > c.seen.Load() }

// readClusterID asks the node for the id of its cluster.
// The error is that of a node that does not serve yet.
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

// readOrigin asks the node whose files its cluster has recovered or restored, and which recoveries
// were lossless. All users may read both. The error says why the node did not answer.
func (c *conn) readOrigin(ctx context.Context) error {
	origin := c.readLocal(ctx, ctl.Origin) // "<id> <revision>"
	id, _, _ := bytes.Cut(origin.value, []byte(" "))
	continues := c.readLocal(ctx, ctl.Continues)

	c.cluster.mu.Lock()
	defer c.cluster.mu.Unlock()
	c.cluster.origin, c.cluster.lossless = string(id), ctl.ParseContinues(continues.value, c.cluster.id)
	if isAnswer(continues.err) {
		return nil
	}
	return continues.err
}

// joinCluster makes the connection share the cluster of the previous one. It returns true if the
// node belongs to another cluster. Until it returns, only the reader of the connection may use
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
	return true
}

// describeMove explains to people why the client has moved to a node of another cluster. samePlace
// is whether nodes of the previous cluster had the address to, as well.
func describeMove(from, to string, samePlace bool) string {
	if samePlace {
		return "another cluster has taken the place of the one at " + to
	}
	return fmt.Sprintf("%s belongs to another cluster than %s: the address list names nodes of two clusters, or a new cluster has replaced the first one",
		to, from)
}

// checkCluster returns an error if the request has a revision from another cluster than to, or is a
// write that must not move there. from is the cluster that was current when the request was made.
func (q *request) checkCluster(from, to *cluster) error {
	switch rev := q.highestRev(); {
	case from == to && !to.isPast(rev):
		return nil
	case rev == 0 && (q.repeatable() || q.msg.Session != nil): // no other cluster knows the session
		return nil
	case rev == 0 && (to.replaced == from || to.recovers(from)):
		return nil
	case q.info.Does == verbs.Follows && to.continues(from) && !to.hasDropped(q.shown):
		return nil // the node decides by the glob
	case q.repeatable():
		return otherCluster{ErrTooLate, to.move}
	}
	return otherCluster{ErrRevMismatch, to.move}
}

// highestRev returns the highest revision in the request that the caller must have read before,
// or 0.
func (q *request) highestRev() int64 {
	rev := q.msg.GetRev()
	if q.info.Does == verbs.Follows {
		rev-- // it requests the changes after the one that the caller knows
	}
	for _, st := range q.msg.Steps {
		rev = max(rev, st.GetRev())
	}
	return max(rev, 0)
}
