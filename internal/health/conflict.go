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
				cure = howToFollow(c.Own, c.Addr)
			}
			if c.Serves && !HearsMajority(n) {
				cure = howToFollow(c.Cluster, n.Addr)
			}
		}
	}
	if clauses == nil {
		return Finding{}
	}
	return Finding{AtRisk, "conflict", "two clusters have met: " + list(clauses, "; "), cure}
}

// howToFollow returns the cure by which the node at addr joins a cluster.
func howToFollow(cluster, addr string) string {
	return "Decide whose data counts. For that of " + cluster + ", type doozerd -follow " + cluster +
		" on the machine of " + addr + ", with the node's settings"
}
