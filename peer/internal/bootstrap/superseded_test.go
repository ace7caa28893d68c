package bootstrap

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/lineage"
)

func TestReversalReplacesSuperseder(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	line := func(to string, declared int64) lineage.Line {
		return lineage.Line{{From: "K", Last: 1, To: to, Kind: ctl.ForkForced, Declared: declared}}
	}
	expect := func(declared int64, err error) {
		t.Helper()
		assert.Equal(t, nil, err)
		saved, err := readSuperseder(ctx, dir)
		assert.Equal(t, nil, err)
		assert.Equal(t, declared, saved.Declared())
	}
	expect(0, RefreshSuperseder(ctx, dir, line("E", 5)))
	expect(10, SaveSuperseder(ctx, dir, line("F", 10)))
	expect(10, RefreshSuperseder(ctx, dir, line("E", 5)))
	expect(20, RefreshSuperseder(ctx, dir, line("G", 20)))
	expect(20, SaveSuperseder(ctx, dir, line("F", 10)))
}
