package recovery

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// This file decides how a cluster gets above the revisions of the other side of a split brain. See
// "Raising the revisions" in the comment of the package.

// maxAbove limits ctl.Above, the revision above which the next recovery has to begin. A higher value is
// ignored, since it could leave that recovery no revisions.
const maxAbove = store.MaxRev / 2

// RaiseAbove returns the revision in ctl.Above if the tree has not reached it, and otherwise 0.
func RaiseAbove(v store.View) int64 {
	text, _ := v.Get(ctl.Above)
	rev, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || rev <= v.Applied() || rev > maxAbove {
		return 0
	}
	return rev
}

// HighestIn returns the highest revision that a tree shows to be used, by its own cluster or by the
// other side of a split brain.
func HighestIn(v store.View) int64 { return max(v.Applied(), RaiseAbove(v)) }

// ServedRev returns the highest revision of s that clients can have seen.
func (s State) ServedRev() int64 {
	if s.isUnstarted() {
		return 0
	}
	return s.Rev
}

// NeedsNote reports whether a revision of another cluster has to be written to ctl.Above, so that the
// next recovery begins above it.
func NeedsNote(v store.View, rev int64) bool { return IsOn(v) && rev > HighestIn(v) && rev <= maxAbove }

// PlanRaise returns the nodes that have to give up their trees, or none if the revisions are high
// enough. It returns an error unless these nodes can recover the cluster at once, and without a loss.
func PlanRaise(own Reply, replies []Reply) (nodes []Reply, err error) {
	rival := slices.IndexFunc(replies, func(r Reply) bool { return r.Journal != "" && InConflict(own, r) })
	witness := slices.IndexFunc(replies, func(r Reply) bool { return r.TreesDiffer && r.State.Cluster == own.State.Cluster })
	switch {
	case !own.Quorum:
		return nil, fmt.Errorf("the node at %s does not serve with quorum: see doozer status", own.Addr)
	case rival >= 0:
		return nil, fmt.Errorf("%s still has the data of another cluster: resolve that conflict first", replies[rival].Addr)
	case own.RaiseAbove == 0:
		return nil, nil
	case witness >= 0:
		return nil, fmt.Errorf("%s reports that the trees differ, and a recovery could spread the wrong one: "+
			"first follow doozer help doc/recover-rare.md#the-trees-differ", replies[witness].Addr)
	case own.State.Fast:
		return nil, errors.New("a recovery can lose writes in the fast mode: first run doozer put " + ctl.Durable + " true")
	}

	var journals []string
	for _, r := range replies {
		if r.RaiseAbove > 0 && r.Journal != "" && r.State.Cluster == own.State.Cluster {
			nodes, journals = append(nodes, r), append(journals, r.Journal)
		}
	}
	if !Suffice(own.State.Groups, journals) {
		return nil, errors.New("this command needs a quorum of reachable members whose release supports it: start or upgrade the others")
	}
	return nodes, nil
}
