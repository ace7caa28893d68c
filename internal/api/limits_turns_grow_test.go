package api

import (
	"net/netip"
	"testing"

	"github.com/bmizerany/assert"
)

func TestTurnGrowsWithoutWaiting(t *testing.T) {
	const share = 1 << 20
	ledger, h := &NewLimits(LimitsConfig{Memory: 4 * share}).Ledger, new(Holder)
	ledger.Assign(h, OwnerOf("user", netip.Addr{}))
	first, ok := h.TryTurn(share / 4)
	assert.T(t, ok)
	second, ok := h.TryTurn(share / 4)
	assert.T(t, ok && first.Grow(share/2))

	_, ok = h.TryTurn(share / 2)
	assert.T(t, !ok && !second.Grow(share), "the share is too small")
	assert.Equal(t, int64(share*3/4), ledger.Used())

	assert.T(t, second.Grow(2*share) && second.Grow(8*share), "one read may be of any size")
	assert.T(t, !first.Grow(2*share), "but not two")
	first.End()
	second.End()
	assert.Equal(t, []any{int64(0), false}, []any{ledger.Used(), first.Grow(1)})
}
