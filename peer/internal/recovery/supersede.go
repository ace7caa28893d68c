package recovery

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// This file has the rules for a forced quorum that supersedes the lost members. See "A declaration"
// in the comment of the package.

// servedLine returns the ancestry in s.Line up to the last cluster that is known to have served.
func (s State) servedLine() lineage.Line {
	last := s.Tip().LastDurable()
	return s.Line[:1+slices.IndexFunc(s.Line, func(f ctl.Fork) bool { return f.To == last.Cluster })]
}

// Supersedes reports whether the cluster of other has to stop because an operator has declared that the
// cluster of s supersedes it. A declaration counts once its cluster has served, so a founding that fails
// stops nothing.
func (s State) Supersedes(other State) bool { return s.servedLine().Supersedes(other.Tip()) }

// Superseder returns the ancestry of the cluster that has most recently superseded s, or nil. It
// considers the clusters of the replying nodes, and the superseding clusters that these nodes remember.
func Superseder(s State, replies ...Reply) (latest lineage.Line) {
	for _, r := range replies {
		for _, line := range []lineage.Line{r.SupersededBy, r.State.servedLine()} {
			if line.Declared() > latest.Declared() && line.Supersedes(s.Tip()) {
				latest = line
			}
		}
	}
	return latest
}

// CheckReversal returns an error if the state s is superseded, unless id (the value of -reverse) names
// the cluster that superseded it last, or a successor of that cluster. So an operator who repeats an old
// command cannot undo a later decision.
func CheckReversal(s State, id string, replies []Reply) error {
	by := Superseder(s, replies...)
	if by == nil {
		return nil
	}
	for _, r := range replies {
		for _, line := range []lineage.Line{r.SupersededBy, r.State.Line} {
			named := line[:1+slices.IndexFunc(line, func(f ctl.Fork) bool { return f.To == id })]
			if named.Declared() == by.Declared() {
				return nil
			}
		}
	}
	return fmt.Errorf("the cluster %s supersedes this one, and may serve clients: to stop it, give -reverse %[1]s", by[len(by)-1].To)
}

// followingSuperseder returns whether the node of r may replace its data by next, the state of a cluster
// that supersedes the node's own, and whether its journal has to start over for that.
func (r Reply) followingSuperseder(next State) Following {
	shared, _ := next.Line.Leaves(r.State.Tip())
	switch {
	case r.State.Rev <= shared && r.State.Tip().CoverageBy(next.Tip()) == lineage.Covered:
		return Freely
	case r.State.LastWrite() <= shared, r.HasChosen(next), r.Journal == "":
		return Discarding
	case r.Decision.Force != nil && next.Lists(r.Journal) && r.State.Tip().CoverageBy(next.Tip()) != lineage.Uncovered:
		// The operator has confirmed this node as a survivor. The node's extra write was already dropped
		// by an earlier recovery or forced quorum.
		return Discarding
	}
	return Refused
}

// LastWrite returns a revision after which the state has no write of a client.
func (s State) LastWrite() int64 {
	if s.Written == 0 {
		return s.Rev
	}
	return min(s.Written, s.Rev)
}

// WrittenIn returns the revision of the latest client write in a tree. If the history has none, it
// returns the revision at which the history begins. It may search the whole history.
func WrittenIn(v store.View) int64 {
	changes, floor := v.ChangedPaths()
	for rev, path := range changes {
		if isClientsData(path) && !isExpiry(v, rev, path) {
			return rev
		}
	}
	return max(floor, 1)
}

// isClientsData reports whether a file is more than the bookkeeping of members and sessions.
func isClientsData(path string) bool {
	top, _ := ctl.CutTop(path)
	return !ctl.Contains(path) || ctl.IsSetting(path) || path == ctl.Durable ||
		!ctl.IsStatusPath(path) && top != ctl.Links && top != ctl.Ended && path != ctl.HadUsers
}

// isExpiry reports whether a member has deleted a file at a revision, since its session or its TTL had
// ended. Such a change has no author, and deletes the file's link, too.
func isExpiry(v store.View, rev int64, path string) bool {
	changes, _, err := v.Changes(rev - 1)
	if err != nil {
		return false
	}
	unlinked := strings.HasPrefix(path, ctl.Unhealthy+"/") // a failed health check's file has no entry in ctl.Links
	for e := range changes {
		if e.Seqn > rev {
			break
		}
		if e.Path == path && (!e.Del || origin.Of(e.Fields).Author != "") {
			return false
		}
		unlinked = unlinked || e.Del && e.Path == ctl.Links+path
	}
	return unlinked
}

// Contests reports whether two nodes are in a conflict that -supersede can settle: their clusters have
// diverged from a common ancestor without a restore, and neither node may follow the other.
func Contests(a, b Reply) bool {
	_, related := lineage.Parting(a.State.Tip(), b.State.Tip())
	return related && InConflict(a, b)
}

// Awaits reports whether the node of r has an operator's order whose result the state s does not show
// yet. It considers only orders that apply even to a working cluster (Decision.Overrule).
func (r Reply) Awaits(s State) bool {
	switch d := r.Decision; {
	case !d.Overrule:
		return false
	case d.Raise != "":
		_, isRecovered := s.Line.ForkFrom(d.Raise)
		return !isRecovered
	case d.Force != nil:
		return s.Line.Declared() < d.Force.Rev
	}
	return !r.HasChosen(s)
}
