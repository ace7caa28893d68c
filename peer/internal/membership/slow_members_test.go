package membership

import (
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
)

// A member that changes often causes a line at its first slow moment, and one when it has been
// quick for a while.
func TestSlowMemberDetector(t *testing.T) {
	d := slowMemberDetector{quickFor: 10}
	for _, c := range []struct {
		now   int64
		slow  string // for each member, whether it is slow
		lines string
	}{
		{0, "--", "[] []"},
		{1, "s-", "[a] []"},
		{5, "s-", "[] []"},
		{6, "--", "[] []"},
		{14, "s-", "[] []"},
		{23, "-s", "[b] []"},
		{24, "-s", "[] [a]"},
		{25, "-s", "[] []"},
		{26, "s", "[a] []"}, // b is no member any more
		{39, "ll", "[] []"}, // fewer than a quorum complain
		{50, "--", "[] [a]"},
	} {
		info := consensus.Info{Now: c.now}
		for i, s := range c.slow {
			info.Members = append(info.Members, consensus.MemberInfo{ID: consensus.ID("ab"[i : i+1]), Slow: s == 's', Late: s == 'l'})
		}
		slow, quick := d.changes(&info)
		ids := []consensus.ID{}
		for _, m := range slow {
			ids = append(ids, m.ID)
		}
		assert.Equal(t, c.lines, fmt.Sprint(ids, quick), c.now)
	}
}
