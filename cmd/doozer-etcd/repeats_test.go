package main

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestRepeatedGuardWarns(t *testing.T) {
	var out strings.Builder
	run(t.Context(), strings.Fields("-check-secrets absent -check-secrets missing"), &out, &out)
	assert.T(t, strings.Contains(out.String(), "-check-secrets is given more than once"), out.String())
}
