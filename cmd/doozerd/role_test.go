package main

import (
	"testing"

	"github.com/ha/doozer/internal/test/kit/require"
)

func TestLogNamesRole(t *testing.T) {
	first := startNode(t)
	second := startNode(t, "-a", first.addr())
	second.addr() // waits for the line
	require.Contains(t, first.log.String(), " role=member")
	require.Contains(t, second.log.String(), ` role=follower why="no slot is free`)
	require.Contains(t, second.log.String(), "doozer members add")
}
