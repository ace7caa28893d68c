package health

import (
	"slices"

	"github.com/ha/doozer/internal/journaling/status"
)

// conflicts returns the finding about nodes that have the data of another cluster.
func (f Facts) conflicts() Finding {
	var clauses []string
	cure := ""
	for _, n := range f.nodes() {
		for _, c := range recoveryOf(n).Conflicts {
			clause := status.DescribeConflict(c)
			if !slices.Contains(clauses, clause) {
				clauses = append(clauses, clause)
			}
			if cure == "" {
				cure = howToFollow("this", c.Own, c.Addr)
			}
			if c.Serves && !HearsMajority(n) {
				cure = howToFollow("the other", c.Cluster, n.Addr)
			}
		}
	}
	if clauses == nil {
		return Finding{}
	}
	return Finding{AtRisk, "conflict", "two clusters have met: " + list(clauses, "; "), cure}
}

// howToFollow returns the cure by which the node at addr joins a cluster. which names that cluster.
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
