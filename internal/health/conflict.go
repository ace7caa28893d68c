package health

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/proto"
)

// conflicts returns the finding about nodes that have the data of another cluster.
func (f Facts) conflicts() Finding {
	var clauses []string
	cure, sides := "", ""
	var split []proto.Conflict // the conflicts of the first split brain, as one side reports them
	for _, n := range f.nodes() {
		for _, c := range recoveryOf(n).Conflicts {
			clause := status.DescribeConflict(c)
			if !slices.Contains(clauses, clause) {
				clauses = append(clauses, clause)
			}
			if c.Parted > 0 && (split == nil || c.Own == split[0].Own && c.Cluster == split[0].Cluster) {
				split = append(split, c)
			}
			if cure == "" {
				cure = howToFollow("this", c.Own, c.Addr) + ". To keep that of " + c.Cluster +
					", stop the nodes of this cluster, and check that their disks are mounted"
				sides = status.DescribeSides(c)
			}
			if c.Serves && !HearsMajority(n) {
				cure = howToFollow("the other", c.Cluster, n.Addr)
			}
		}
	}
	if clauses == nil {
		return Finding{}
	}
	if split != nil {
		newest := slices.MaxFunc(split, func(a, b proto.Conflict) int { return cmp.Compare(a.Written, b.Written) })
		sides, cure = status.DescribeSides(newest), howToChoose(newest, split)
	}
	return Finding{AtRisk, causeConflict, "two clusters have met: " + list(clauses, "; ") + "; " + sides, cure}
}

// howToChoose returns a command for either side of a split brain. split has the conflicts with the
// nodes of the other side, and c is one of them.
func howToChoose(c proto.Conflict, split []proto.Conflict) string {
	var addrs []string
	for _, other := range split {
		addrs = append(addrs, other.Addr)
	}
	slices.Sort(addrs)

	force := "doozerd -force-quorum -supersede"
	if c.Superseded {
		force += " -reverse " + c.Own
	}
	cure := "Decide which data to keep. To keep that of " + c.Own + ", run doozerd -follow " + c.Own +
		" on the machine of " + strings.Join(slices.Compact(addrs), " and of ") +
		". To keep that of " + c.Cluster + ", run " + force + " on the machine of " + c.Addr +
		", and then doozer status again. Both need the node's settings. A node saves the data that it gives up as a snapshot"
	if c.Superseded && c.Serves {
		return "If " + c.Addr + " keeps serving, it cannot dial this cluster: " +
			"stop it, and start it when that is fixed. " + cure
	}
	return cure
}

// howToFollow returns the advice that makes the node at addr join a cluster. The argument which is
// "this" or "the other", and refers to that cluster in the text.
func howToFollow(which, cluster, addr string) string {
	return "Decide which data to keep. To keep that of " + which + " cluster, run doozerd -follow " + cluster +
		" on the machine of " + addr + ", with the node's settings. It saves its own data as a snapshot"
}

// unlessInConflict returns the cure for a fault of the nodes at addrs. If one is missing because
// of a conflict, the usual cure is wrong: the node runs, and may have the only copy of some data.
func (f Facts) unlessInConflict(addrs []string, cure string) string {
	for _, n := range f.nodes() {
		for _, c := range recoveryOf(n).Conflicts {
			if slices.Contains(addrs, c.Addr) {
				return "Resolve the conflict with " + c.Addr + " first, and do not replace that node"
			}
		}
	}
	return cure
}

// lowRevisions returns a finding if a split brain was resolved, and the abandoned side had used higher
// revisions than this cluster does.
func (f Facts) lowRevisions() Finding {
	if recoveryOf(f.Status).RaiseAbove == 0 || f.conflicts() != (Finding{}) {
		return Finding{}
	}
	return Finding{AtRisk, causeRevisions,
		"new revisions and fencing tokens are below those of the other side of a split brain",
		"Run doozerd -raise-revisions on the machine of one member, with the node's settings. It loses no write, " +
			"but clients wait, which with a large tree can cost them their locks"}
}
