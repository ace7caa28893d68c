package recovery

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestPlanRaise(t *testing.T) {
	for want, change := range map[string]func(r []Reply){
		"3 <nil>":                     func([]Reply) {},
		"2 <nil>":                     func(r []Reply) { r[2] = Reply{} },
		"0 <nil>":                     func(r []Reply) { r[0].RaiseAbove = 0 },
		"needs a quorum":              func(r []Reply) { r[1].RaiseAbove, r[2] = 0, Reply{} },
		"does not serve":              func(r []Reply) { r[0].Quorum = false },
		"the trees differ":            func(r []Reply) { r[2].TreesDiffer = true },
		"in the fast mode":            func(r []Reply) { r[0].State.Fast = true },
		"resolve that conflict first": func(r []Reply) { r[2].State.Root, r[2].State.Cluster = "X", "X" },
	} {
		state := State{Root: "K", Cluster: "K", Rev: 5, Durable: 5, Groups: []JournalGroup{{"a", "b", "c"}}}
		var replies []Reply
		for _, journal := range state.Groups[0] {
			replies = append(replies, Reply{Journal: journal, HasTree: true, Quorum: true, State: state, RaiseAbove: 9})
		}
		change(replies)
		nodes, err := PlanRaise(replies[0], replies)
		assert.T(t, strings.Contains(fmt.Sprint(len(nodes), err), want), want, len(nodes), err)
	}
}
