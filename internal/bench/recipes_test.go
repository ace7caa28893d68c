package main

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// Each program of the table runs, and gives the right results. The queue is short, and a gateway stands for etcd.
func TestRecipes(t *testing.T) {
	if testing.Short() {
		t.Skip("starts two clusters")
	}
	b := newGrowthBench(t)
	b.rounds, b.round, b.clients, b.disk = 1, 200*time.Millisecond, "../../client", t.TempDir()
	got := &table{columns: []string{secureTitle}}
	assert.Equal(t, nil, b.compareRecipes(t.Context(), got, b.gateways(1), []int{300}))
	assert.Equal(t, 2*(4+2), len(got.cells))
	for at, rates := range got.cells {
		assert.T(t, rates[0] > 0, at, rates)
	}
}
