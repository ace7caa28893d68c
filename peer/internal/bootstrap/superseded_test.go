package bootstrap

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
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

// A node that cannot read this file after an upgrade or a downgrade would serve a superseded cluster.
func TestSupersederKeepsItsReleasedFormat(t *testing.T) {
	const released = "J 70 60 K recovered\nK 900 800 L forced 5000\n"
	line := lineage.Line{
		{From: "J", Last: 70, Durable: 60, To: "K", Kind: ctl.ForkRecovered},
		{From: "K", Last: 900, Durable: 800, To: "L", Kind: ctl.ForkForced, Declared: 5000},
	}
	dir := t.TempDir()
	assert.Equal(t, nil, SaveSuperseder(t.Context(), dir, line))
	text, err := os.ReadFile(filepath.Join(dir, "superseded-by"))
	assert.Equal(t, nil, err)
	assert.Equal(t, released, string(text))

	read, err := readSuperseder(t.Context(), dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, line, read)
}
