package peer

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/text/redact"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// This file lets a node without quorum decide whether to give up its cluster. If other members just fall
// silent, as when a host is lost, nothing proves that a majority has ended. But the remaining nodes may
// need this node and its journal for a recovery. recovery.Choose has the rules.

// maxPresent limits how many nodes without a link a survivor remembers. Further nodes are ignored.
const maxPresent = 64

// survivor decides whether a node that is linked to no majority gives up its cluster. Only the loop
// uses it.
type survivor struct {
	// failedChecks counts the consecutive checks without a sign of quorum, one each upkeepEvery. Unlike a
	// clock, the count stands still while the process is paused.
	failedChecks int
	rev          int64              // the tree's revision at the latest check
	present      map[string]present // nodes that had a handshake without a link, by their journals
	// awaits lists the members for which this node waits, because one of them may have the only copy of a
	// write. It is "" if there are none.
	awaits string
}

// present is a node that had a handshake with this one.
type present struct {
	at    int64
	state recovery.State // the state that the node offers for a recovery
	// mayVote says that the node may be a member that is copying the tree, which could restore the
	// quorum. Its journal is then considered available for a recovery only once a majority of the members
	// has ended.
	mayVote bool
}

// notePresent notes the journal of a node without a link.
func (s *survivor) notePresent(journal string, p present) {
	if _, known := s.present[journal]; journal == "" || !known && len(s.present) >= maxPresent {
		return
	}
	if s.present == nil {
		s.present = make(map[string]present)
	}
	s.present[journal] = p
}

// countCheck records the result of one periodic check for quorum. A new revision also counts as success,
// because some quorum must have agreed on it.
func (s *survivor) countCheck(quorum bool, rev int64) {
	s.failedChecks++
	if quorum || rev != s.rev {
		s.failedChecks, s.rev = 0, rev
	}
}

// hasLostQuorum reports whether this node has seen no sign of a quorum for long.
func (s *survivor) hasLostQuorum(limits recovery.Limits) bool {
	return time.Duration(s.failedChecks)*upkeepEvery >= limits.NoQuorum
}

// checkQuorum runs at each upkeep. It records whether there is a sign of quorum, and forgets the nodes
// whose last handshake is too old.
func (l *loop) checkQuorum() {
	oldest := l.now - int64(l.node.recoveryLimits().Present)
	maps.DeleteFunc(l.survivor.present, func(_ string, p present) bool { return p.at < oldest })
	linked := !l.lacksMajority(func(id consensus.ID) bool { return !l.isLinked(id) })
	l.survivor.countCheck(linked || l.hearsOfQuorum(), l.st.View().Rev())
}

// choose decides whether this node gives up its cluster or waits, once quorum has been lost for long.
// ended says that a majority of the members has certainly ended.
func (l *loop) choose(ended bool) recovery.Choice {
	v := l.st.View()
	var there []recovery.Witness
	for journal, p := range l.survivor.present {
		if ended || !p.mayVote {
			there = append(there, recovery.Witness{Journal: journal, State: p.state})
		}
	}

	info := l.machine.Info()
	applied := make(map[consensus.ID]int64)
	for _, m := range info.Members {
		applied[m.ID] = m.Applied
	}

	for k := range l.allLinks {
		ahead := applied[k.id] > info.Applied
		there = append(there, recovery.Witness{Journal: recovery.JournalOf(v, k.id), Ahead: ahead})
	}
	return recovery.Choose(recovery.ClusterOf(v), recovery.StateOf(v), l.me.Journal, there, ended)
}

// setAwaits notes for which members this node waits, and logs it.
func (l *loop) setAwaits(members []string) {
	awaits := strings.Join(members, ", ")
	if awaits == l.survivor.awaits {
		return
	}
	l.survivor.awaits = awaits
	if awaits == "" {
		l.cfg.Log.Info("no longer waiting for members")
		return
	}
	l.cfg.Log.Warn("waiting for a member that may have the only copy of the latest writes",
		redact.RenameInJSON("members", "awaited", awaits), "what to do", status.HowToContinue)
}

// nameOf returns the address of a node, or its id.
func nameOf(v store.View, id consensus.ID) string {
	if addr := registry.Addr(v, id); addr != "" && addr != ctl.NoAddr {
		return addr
	}
	return id
}

// missingMembers returns the addresses of the members that this node does not hear, and that may
// still run. It returns none if this node is no member, since its restart would not help the
// others.
func (l *loop) missingMembers() (addrs []string) {
	v := l.st.View()
	if !registry.HasSlot(v, l.me.ID) {
		return nil
	}
	for _, id := range l.otherMembers() {
		if !l.isLinked(id) && !l.hasEnded(id) {
			addrs = append(addrs, nameOf(v, id))
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}
