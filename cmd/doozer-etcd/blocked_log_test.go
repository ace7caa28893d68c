package main

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"
)

// Neither the warning about a repeated flag nor the final error waits for the log.
func TestWrongFlagsWithBlockedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unread, log := io.Pipe()
		defer unread.Close()
		assert.Equal(t, 64, run(t.Context(), []string{"-check-secrets", "a", "-check-secrets", "b", "-unknown"}, io.Discard, log))
	})
}
