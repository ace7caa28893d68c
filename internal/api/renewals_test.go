package api

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/bmizerany/assert"
)

// If a node held renewals back for longer than the libraries expect, they would dial a load balancer too
// seldom to keep their locks.
func TestLibrariesExpectTheRenewalWait(t *testing.T) {
	text, err := os.ReadFile("../../client/testdata/timers.json")
	assert.Equal(t, nil, err)
	var table struct {
		Timers []struct{ TypeScript struct{ RenewalGrid int64 } }
	}
	assert.Equal(t, nil, json.Unmarshal(text, &table))
	var grid int64
	for _, row := range table.Timers {
		grid = max(grid, row.TypeScript.RenewalGrid)
	}
	assert.Equal(t, maxRenewalWait.Milliseconds(), grid)
}
