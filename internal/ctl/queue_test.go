package ctl

import (
	"slices"
	"testing"

	"github.com/bmizerany/assert"
)

func TestLimitOfPlace(t *testing.T) {
	for value, want := range map[string]int{
		string(PlaceValue("s", 1)): 1, string(PlaceValue("s", 3)): 3, string(PlaceValue("s", MaxHolders)): MaxHolders,
		"": 1, "db1 holders=3": 1, "s holders=0": 1, "s holders=-2": 1, "s holders=501": 1, "s holders=3 x": 1,
	} {
		assert.Equal(t, want, NewPlace("/l/s-http", []byte(value), 7).Limit, value)
	}
}

// In each queue of up to six places with any limits, the holders are the first ones. They agree on
// a limit, and do not exceed it. The blockers of a waiter alone keep it waiting.
func TestRuleOfQueues(t *testing.T) {
	var extend func(queue []Place)
	extend = func(queue []Place) {
		ahead := slices.Clone(queue)
		slices.Reverse(ahead)
		for limit := 1; limit <= 3 && len(queue) < 6; limit++ {
			p := Place{Token: int64(len(queue) + 1), Limit: limit}
			longer, blockers := append(slices.Clip(queue), p), p.Blockers(ahead)
			holds := len(longer) <= limit && !slices.ContainsFunc(queue, func(q Place) bool { return q.Limit != limit })
			assert.Equal(t, holds, blockers == nil, longer)
			assert.Equal(t, holds, CountHolders(longer) == len(longer), longer)
			assert.Equal(t, blockers, p.Blockers(blockers), longer)
			extend(longer)
		}
	}
	extend(nil)
}
