package main

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestRepeatedGuardIsRefused(t *testing.T) {
	for _, args := range []string{
		"-check-secrets absent -check-secrets missing",
		"-check -listen 127.0.0.1:0 -dns 127.0.0.1:0 -dns-dir /a -dns-dir /b",
	} {
		status, errs := exit(t, strings.Fields(args)...)
		assert.NotEqual(t, 0, status, args)
		assert.Equal(t, 1, strings.Count(errs, "is given more than once"), args, errs)
	}
}
