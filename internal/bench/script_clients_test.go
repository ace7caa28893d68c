package main

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
)

// A table with older clients must not reach the appendix, and no other table would use them.
func TestOldClientsOnlyPrintTheirTable(t *testing.T) {
	for _, b := range []*bench{{only: only{clientsTable}, out: realPages().out}, {}, {only: only{clientsTable, "watch"}}} {
		b.oldClients = "old/client"
		_, err := b.selectSections()
		assert.NotEqual(t, nil, err)
		require.Contains(t, err.Error(), "-old-clients needs -only clients")
	}
	sections, err := (&bench{only: only{clientsTable}, oldClients: "old/client"}).selectSections()
	assert.T(t, err == nil && len(sections) == 1, err, sections)
}
