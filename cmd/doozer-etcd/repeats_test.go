package main

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/internal/cli"
)

func TestRepeatedGuardIsRefused(t *testing.T) {
	var out strings.Builder
	status := run(t.Context(), strings.Fields("-check-secrets absent -check-secrets missing"), &out, &out)
	assert.Equal(t, cli.ExitUsage, status)
	assert.T(t, strings.Contains(out.String(), "-check-secrets is given more than once"), out.String())
}
