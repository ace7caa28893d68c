package main

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// TestProcessors measures a load that changes, in parts of a processor.
func TestProcessors(t *testing.T) {
	const calmMeasurements = int(calmTime / measureEvery)
	in := 1
	p := &processors{use: func(all bool) { in = map[bool]int{false: 1, true: 8}[all] }}
	var now, cpu time.Duration
	run := func(load float64, measurements int) int {
		for range measurements {
			now += measureEvery
			cpu += time.Duration(load * float64(measureEvery))
			p.adapt(now, cpu)
		}
		return in
	}

	assert.Equal(t, 1, run(0.7, 100))
	assert.Equal(t, 8, run(0.9, 1))
	assert.Equal(t, 8, run(0.7, 100), "between both limits nothing changes")
	assert.Equal(t, 8, run(0.1, calmMeasurements-1))
	assert.Equal(t, 8, run(3, 1))
	assert.Equal(t, 8, run(0.1, calmMeasurements-1), "the high load counts from its end")
	assert.Equal(t, 1, run(0.1, 1))
	assert.Equal(t, 8, run(1, 1))
	now += time.Hour // an idle program measures nothing
	assert.Equal(t, 1, run(0.1, 1), "idle time counts as calm")
	(*processors)(nil).measure()
}
