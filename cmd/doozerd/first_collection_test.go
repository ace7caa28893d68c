package main

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func gcPercent() uint64 {
	s := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

func TestPostponeCollection(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	runtime.GC() // none is under way, and earlier nodes have resumed

	t.Setenv("GOGC", "50")
	debug.SetGCPercent(50)
	postponeCollection()()
	assert.Equal(t, uint64(50), gcPercent())

	t.Setenv("GOGC", "")
	postponeCollection()()
	assert.Equal(t, uint64(usualGCPercent), gcPercent())

	debug.SetGCPercent(50)
	postponeCollection() // a node that never gets a tree
	for end := time.Now().Add(time.Minute); gcPercent() != usualGCPercent; runtime.GC() {
		assert.T(t, time.Now().Before(end), "a collection does not end the effect")
	}
}
