// Package compare finds nodes whose trees differ, as after a bug or a memory error. It stops no node,
// since a wrong finding would then cause an outage. It reports the difference, and an odd node (see
// below) withholds snapshots for a limited time: see Comparer.Withholds.
//
// A member leads a round if it has taken part in none for some time. That time grows with its position
// among the members, so usually the first one leads all rounds. It calls each linked node, outside of
// the loop and the links (exchange.go):
//
//	leader  a revision that it has applied
//	node    the digest of its tree at that revision (digest.go)
//	leader  the digests of all nodes, from which each one draws the same verdict (verdict.go)
//
// A node that cannot show that revision of that cluster closes the connection. A missing answer is never
// a difference.
//
// A node or tree is odd if its digest differs from the digest of a quorum. In a tie, trees differ, but
// no digest has a quorum.
package compare

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

const (
	minPeriod = 15 * time.Second // minimum time between the starts of two rounds
	// firstPeriod replaces minPeriod before a node's first round, so that the tree with which the node
	// began is checked soon.
	firstPeriod = 2 * time.Second
	callWork    = time.Millisecond // the CPU time of a handshake
	maxDigests  = 3                // limit on concurrent digests for other leaders; more are refused

	// lastResort is how long a node whose tree differs from the majority's refuses to send it to another
	// node: see Withholds.
	lastResort = 10 * time.Second
	maxAskers  = 1024 // above this size, Comparer.askers is cleared
)

// Comparer is one node's part in the comparisons. Any goroutine may use it.
type Comparer struct {
	me      *handshake.Identity
	st      *store.Store
	log     *slog.Logger
	first   int64         // the revision with which the node began
	digests chan struct{} // semaphore for the digests that other leaders request

	mu    sync.Mutex
	found proto.TreeStatus // the findings so far; its slices are replaced, never modified
	// tied is the revision at which the current tie began, if there is one. In a tie, the trees differ
	// and none has a majority.
	tied   int64
	latest time.Time     // when this node's latest round began; at first, when New was called
	period time.Duration // minimum time from the start of the latest round to the next
	// askers holds, by node id, when a node first asked for this node's tree while that differed from the
	// majority's.
	askers map[string]time.Time
}

// New returns the Comparer of a node that has just got its tree.
func New(me *handshake.Identity, st *store.Store, log *slog.Logger) *Comparer {
	return &Comparer{
		me: me, st: st, log: log, first: st.View().Applied(), digests: make(chan struct{}, maxDigests),
		latest: time.Now(), period: firstPeriod, askers: make(map[string]time.Time),
	}
}

// Run leads rounds when they are due, until ctx ends. It also logs an error if consensus has received
// two different values for one log entry.
func (c *Comparer) Run(ctx context.Context, cluster func(context.Context) (membership.Cluster, bool)) {
	for contradicted := false; wait.Tick(ctx, time.Second); {
		now, ok := cluster(ctx)
		if !ok {
			return
		}
		if now.Contradictions > 0 && !contradicted {
			contradicted = true
			c.log.Error("received two values for one log entry; report a bug", "applied", now.Applied)
		}

		position := slices.Index(registry.Members(now.View), c.me.ID)
		work := workFor(now.View.Totals()) + time.Duration(len(now.Linked))*callWork
		if position >= 0 && len(now.Linked) > 0 && c.isDue(position, work) {
			c.leadRound(ctx, now.View, now.Linked)
		}
	}
}

func (c *Comparer) isDue(position int, work time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	period := max(c.period, work*roundRatio)
	return time.Since(c.latest) >= period+time.Duration(position)*period/10
}

// noteStart postpones this node's next round.
func (c *Comparer) noteStart() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latest, c.period = time.Now(), minPeriod
}

// noteRound takes the result of a round, and logs what has changed.
func (c *Comparer) noteRound(r round) {
	c.mu.Lock()
	before := c.statusLocked()
	next := judge(before, r)
	c.found = next
	if !isTie(before) {
		c.tied = r.Rev
	}
	c.mu.Unlock()

	switch {
	case slices.Equal(before.Odd, next.Odd) && slices.Equal(before.Disputed, next.Disputed):
	case next.Odd == nil && next.Disputed == nil:
		c.log.Info("the trees agree again", "rev", r.Rev)
	default:
		c.log.Error("the trees of the nodes differ", "rev", r.Rev, "odd", next.Odd, "digests", r.Votes)
	}
}

// answerWith returns this node's answer with a digest.
func (c *Comparer) answerWith(digest uint32) answer {
	c.mu.Lock()
	defer c.mu.Unlock()
	a := answer{Digest: digest, Began: c.first}
	if isTie(c.statusLocked()) {
		a.Tied = c.tied
	}
	return a
}

func isTie(s proto.TreeStatus) bool { return len(s.Disputed) > 1 && s.Odd == nil }

// Status returns the findings of the rounds so far. The caller must not change the lists.
func (c *Comparer) Status() proto.TreeStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.statusLocked()
}

func (c *Comparer) statusLocked() proto.TreeStatus {
	v := c.st.View()
	c.found = forget(c.found, func(n proto.NodeName) bool { return registry.Addr(v, n.ID) == "" })
	return c.found
}

// Withholds reports whether this node should refuse its tree to the node asker for now, because the tree
// differs from the majority's. Copies of a wrong tree could outvote the right one, so the asker first
// gets time to find another source.
func (c *Comparer) Withholds(asker string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	isOdd := c.found.IsOdd(c.me.ID)
	if !isOdd || len(c.askers) > maxAskers {
		clear(c.askers)
		return isOdd
	}
	if _, known := c.askers[asker]; !known {
		c.askers[asker] = time.Now()
	}
	return time.Since(c.askers[asker]) < lastResort
}
