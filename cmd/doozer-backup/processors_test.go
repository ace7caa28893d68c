package main

import (
	"errors"
	"runtime"
	"testing"

	"github.com/bmizerany/assert"
)

// TestProcessors: there is one processor, and all of them while at least one long task runs.
func TestProcessors(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	all := runtime.GOMAXPROCS(0)
	runtime.GOMAXPROCS(all + 1) // as if the CPU limit had been higher at the start
	p := newProcessors()
	assert.Equal(t, 1, runtime.GOMAXPROCS(0))
	failed := errors.New("failed")
	err := p.runLong(func() error {
		assert.Equal(t, all, runtime.GOMAXPROCS(0))
		assert.Equal(t, nil, p.runLong(func() error { return nil }))
		assert.Equal(t, all, runtime.GOMAXPROCS(0))
		return failed
	})

	assert.Equal(t, failed, err)
	assert.Equal(t, 1, runtime.GOMAXPROCS(0))
	p.restore()
	assert.Equal(t, all, runtime.GOMAXPROCS(0))
}

// TestProcessorsOfEnvironment: an operator's choice stays.
func TestProcessorsOfEnvironment(t *testing.T) {
	t.Setenv("GOMAXPROCS", "2")
	had := runtime.GOMAXPROCS(0)
	p := newProcessors()
	assert.Equal(t, nil, p.runLong(func() error { return nil }))
	p.restore()
	assert.Equal(t, had, runtime.GOMAXPROCS(0))
}
