package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/ha/doozer/proto"
)

// maxLagTime is how long a healthy node may lack a change. Its own requests time out by then.
const maxLagTime = 5 * time.Second

// MaxLag is how many revisions a healthy node may be behind another node. This limit covers nodes that
// have just learned of their lag, and so cannot report it as a time yet.
const MaxLag = 100_000

// describeLag says how far a node is behind, or returns "" if it keeps up.
func describeLag(st *proto.Status, newest int64) string {
	switch {
	case newest-st.Applied > MaxLag:
		return fmt.Sprintf("%d revisions behind", newest-st.Applied)
	case st.LagMS > maxLagTime.Milliseconds():
		return fmt.Sprintf("%d s behind", st.LagMS/1000)
	}
	return ""
}

// laggingNodes finds the nodes that stay behind, by their own reports or those of the members.
func (f Facts) laggingNodes() Finding {
	newest, speeds := NewestRev(f.Status), Speeds(f.nodes()...)
	late := f.members(func(m proto.MemberStatus) bool {
		return speeds[m.ID].Behind || IsHeard(m) && newest-m.Applied > MaxLag
	})
	for _, n := range f.nodes() {
		if own := name(n.Addr, n.ID); describeLag(n, newest) != "" && !slices.Contains(late, own) {
			late = append(late, own)
		}
	}
	if late == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeLag, subject(late, "is", "are") + " far behind the others",
		"Check the machine's CPU, memory and network"}
}
