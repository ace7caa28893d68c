package membership

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
)

// A long pause counts little. The clock also advances if every check is late.
func TestClock(t *testing.T) {
	var c AwakeClock
	assert.T(t, c.Advance(1000, 100)) // the first check
	assert.Equal(t, int64(0), c.Now)
	assert.T(t, !c.Advance(1040, 100))
	assert.Equal(t, int64(40), c.Now)
	assert.T(t, c.Advance(1_000_000_000, 100))
	assert.Equal(t, int64(140), c.Now)
	assert.T(t, !c.Advance(999_999_000, 100))
	assert.Equal(t, int64(140), c.Now)
	for i := range int64(10) {
		assert.T(t, c.Advance(2_000_000_000+i*1000, 100))
	}
	assert.Equal(t, int64(1140), c.Now)
}

func TestTurnOf(t *testing.T) {
	info := &consensus.Info{
		Quorum:  2,
		Members: []consensus.MemberInfo{{ID: "a", Links: 1}, {ID: "b", Links: 2}, {ID: "c", Links: 3}},
	}

	for id, want := range map[string]Turn{"b": {Healthy: 2}, "c": {Before: 1, Healthy: 2}} {
		at, ok := TurnOf(id, info)
		assert.Equal(t, want, at, id)
		assert.T(t, ok, id)
		assert.Equal(t, want.Before*25, at.Delay(100), id)
	}

	at, ok := TurnOf("a", info) // it is the first, but not healthy
	assert.T(t, at.First && !ok)
	_, ok = TurnOf("z", info)
	assert.T(t, !ok)
}
