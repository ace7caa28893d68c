package main

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"
)

// A node that hung in its error message would not be restarted after the repair of its settings.
func TestWrongFlagsWithBlockedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unread, log := io.Pipe()
		defer unread.Close()
		assert.Equal(t, 2, run(t.Context(), []string{"-fill", "soon"}, io.Discard, log))
	})
}
