package conn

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

// otherCluster is an ErrOtherCluster that also matches the refusal in like, such as ErrTooLate.
type otherCluster struct {
	like error
	text string // the error message, from Cluster.move
}

func (e otherCluster) Error() string   { return e.text }
func (e otherCluster) Unwrap() []error { return []error{ErrOtherCluster, e.like} }

// Cluster is the identity of a cluster, and the revisions that the client has seen from it. All
// connections to the cluster share it.
type Cluster struct {
	seen  atomic.Int64 // the highest revision in an answer
	shown atomic.Int64 // the highest revision of a file or change seen outside /ctl

	// The next four fields are set before the client uses the cluster. They stay zero for the client's
	// first cluster.
	past     int64        // the highest revision of earlier clusters; 0 if this one started above it
	move     string       // explains to people why the client has moved here
	replaced *Cluster     // the previous cluster, if this one has taken its place; nil if Config.OneCluster is set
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
func (c *Cluster) setID(id string, first int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.id == "" {
		c.id, c.first = id, first
	}
}

// ID returns the id of the cluster, or "" if it is unknown, and the revision at which the id was written.
func (c *Cluster) ID() (id string, first int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.id, c.first
}

// isOther reports whether c and than are certainly different clusters: both ids are known and differ.
func (c *Cluster) isOther(than *Cluster) bool {
	a, _ := c.ID()
	b, _ := than.ID()
	return a != b && a != "" && b != ""
}

func (c *Cluster) getHistory() lineage.History {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.history
}

// takePastOf copies what a handshake has read about the predecessors of another cluster.
func (c *Cluster) takePastOf(other *Cluster) {
	history, line := other.getHistory(), other.tip().Line
	c.mu.Lock()
	defer c.mu.Unlock()
	c.history, c.line = history, line
}

// place returns the cluster's identity, and the highest revision that the client has seen from it.
func (c *Cluster) place() lineage.Place {
	c.mu.Lock()
	defer c.mu.Unlock()
	return lineage.Place{ID: c.id, Rev: c.seen.Load(), Earlier: []string{c.history.Root}}
}

// recovers reports whether the cluster has recovered or restored the files of an earlier one.
func (c *Cluster) recovers(earlier *Cluster) bool { return c.getHistory().Succeeds(earlier.place()) }

// Continues reports whether only lossless recoveries lie between an earlier cluster and this one.
func (c *Cluster) Continues(earlier *Cluster) bool {
	return c.getHistory().HasAllWritesOf(earlier.place())
}

// supersedes reports whether c has replaced other through a forced quorum.
func (c *Cluster) supersedes(other *Cluster) bool {
	return c.isOther(other) && c.tip().Line.Supersedes(other.tip())
}

func (c *Cluster) tip() lineage.Tip {
	c.mu.Lock()
	defer c.mu.Unlock()
	return lineage.Tip{Cluster: c.id, Line: c.line}
}

// IsOrContinues reports whether the cluster has all acknowledged writes of another one.
func (c *Cluster) IsOrContinues(other *Cluster) bool { return c == other || c.Continues(other) }

// HasDropped reports whether a recovery that kept all acknowledged writes has discarded the revision
// rev.
func (c *Cluster) HasDropped(rev int64) bool {
	_, ok := c.getHistory().DroppedBy(rev)
	return ok
}

// TooLateError returns the error for a read or a watch at a revision of an earlier cluster.
func (c *Cluster) TooLateError() error { return otherCluster{errs.TooLate, c.move} }

// HighestSeen returns the highest revision in an answer of the cluster.
func (c *Cluster) HighestSeen() int64 { return c.seen.Load() }

// noteRev notes a revision in an answer.
func (c *Cluster) noteRev(rev int64) { raiseTo(&c.seen, rev) }

// NoteFile notes that the caller has seen a file, or its deletion, at a revision. A lossless
// recovery keeps all such revisions, except below /ctl.
func (c *Cluster) NoteFile(path string, rev int64) {
	if strings.HasPrefix(path, "/") && !ctl.Contains(path) { // skips directory entries, whose path is only a name
		raiseTo(&c.shown, rev)
	}
}

func raiseTo(highest *atomic.Int64, rev int64) {
	for old := highest.Load(); rev > old && !highest.CompareAndSwap(old, rev); old = highest.Load() {
	}
}

// IsPast reports whether a revision is certainly from an earlier cluster, because this one has not
// reached it.
func (c *Cluster) IsPast(rev int64) bool { return rev <= c.past && rev > c.seen.Load() }

// noteClusterID takes the id of the node's cluster from a read of ctl.ID. It returns an error only if the node
// does not serve clients yet.
func (c *Conn) noteClusterID(r Reply) error {
	if r.Err == nil && r.Rev > 0 {
		c.Cluster.setID(string(r.Value), r.Rev)
	}
	if errors.Is(r.Err, errs.Readonly) {
		return r.Err
	}
	return nil
}

// noteLine takes a read of ctl.Line, which lists the forks (such as forced quorums) that lead to the node's
// cluster. It returns an error only if the node has not answered.
func (c *Conn) noteLine(r Reply) error {
	if r.Err != nil && !IsAnswer(r.Err) {
		return r.Err
	}
	c.Cluster.mu.Lock()
	defer c.Cluster.mu.Unlock()
	c.Cluster.line = ctl.ParseLine(r.Value)
	return nil
}

// readHistory asks the node which clusters came before its own, and which recoveries lost no
// acknowledged write. All clients do that after an outage, so it reads as few files as possible. It
// returns an error only if the node does not answer.
func (c *Conn) readHistory(ctx context.Context) error {
	id, first := c.Cluster.ID()
	files := map[string]*Reply{ctl.ID: {Value: []byte(id), Rev: first}}
	var asking sync.WaitGroup
	for _, path := range []string{ctl.Origin, ctl.Continues, ctl.Begun, ctl.Restored} {
		r := new(Reply)
		files[path] = r
		asking.Go(func() { *r = c.readLocal(ctx, path) })
	}
	err := c.noteLine(c.readLocal(ctx, ctl.Line))
	asking.Wait()
	if err != nil {
		return err
	}
	for _, r := range files {
		if r.Err != nil && !IsAnswer(r.Err) {
			return r.Err
		}
	}

	c.Cluster.mu.Lock()
	defer c.Cluster.mu.Unlock()
	c.Cluster.history = lineage.ParseHistory(func(path string) ([]byte, int64) {
		if r := files[path]; r != nil && r.Err == nil {
			return r.Value, r.Rev
		}
		return nil, 0
	})
	return nil
}

// joinCluster replaces c.cluster by before, the cluster of the previous connection, unless their ids
// differ. It returns true if they do. Until it returns, only the reader of the connection may use
// c.cluster.
func (c *Conn) joinCluster(before *Cluster) (other bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id, first := c.Cluster.ID()
	if !c.Cluster.isOther(before) {
		before.setID(id, first)
		before.noteRev(c.Cluster.seen.Load())
		c.Cluster = before
		return false
	}
	if c.Cluster.past = max(before.past, before.seen.Load()); c.Cluster.past < first {
		c.Cluster.past = 0
	}
	undone, _ := c.Cluster.getHistory().DroppedBy(before.shown.Load())
	c.Cluster.undone = cmp.Or(undone, before.undone)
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
func (q *Request) checkCluster(from, to *Cluster) error {
	switch rev := q.highestRev(); {
	case q.info.Does == verbs.Follows && to.undone.HasDropped(rev):
		return to.TooLateError()
	case from == to && !to.IsPast(rev):
		return nil
	// A write for a session is safe to send, because an unrelated cluster does not know the session.
	case rev == 0 && (q.repeatable() || q.Msg.Session != nil):
		return nil
	case rev == 0 && (to.replaced == from || to.recovers(from)):
		return nil
	case q.info.Does == verbs.Follows && to.Continues(from) && !to.HasDropped(q.shown):
		return nil // the node decides whether a watch of this glob can continue
	case q.repeatable():
		return to.TooLateError()
	case to.Continues(from) && to.undone == from.undone && !q.hasRev(to.HasDropped):
		return nil // the files have kept their revisions, so the node can compare them
	}
	return otherCluster{errs.RevMismatch, to.move}
}

// hasRev reports whether the function matches returns true for the request's revision, or for the
// revision of one of its transaction steps.
func (q *Request) hasRev(matches func(rev int64) bool) bool {
	return matches(q.Msg.GetRev()) ||
		slices.ContainsFunc(q.Msg.Steps, func(st *proto.Step) bool { return matches(st.GetRev()) })
}

// highestRev returns the highest revision in the request that the caller must have read before,
// or 0.
func (q *Request) highestRev() int64 {
	rev := q.Msg.GetRev()
	if q.info.Does == verbs.Follows {
		rev-- // a watch names the revision after the last one that the caller knows
	}
	for _, st := range q.Msg.Steps {
		rev = max(rev, st.GetRev())
	}
	return max(rev, 0)
}
