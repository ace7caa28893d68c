package main

import (
	"testing"

	"github.com/ha/doozer/internal/test/kit/require"
)

func TestEtcdCallsSummaryHasRatios(t *testing.T) {
	figures := &table{columns: []string{etcdCallsTitle, doozerColumn, etcdColumn, doozerColumn + asUser, etcdColumn + asUser}}
	figures.add("get a key", 1, 0.3, 0.2, 1500, 3000)
	page, _, _ := publishInCopy(t, etcdCallsSection, figures)
	require.Contains(t, page, "| get a key | 1.50 | 0.50 |\n")
}
