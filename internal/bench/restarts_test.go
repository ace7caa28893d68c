package main

import (
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// Each step ends, and leaves all files.
func TestRestarts(t *testing.T) {
	t.Parallel()
	dir, packages := t.TempDir(), []string{"./cmd/doozerd", "./cmd/doozer-backup"}
	testenv.TrackSourcesIn(t, "../..", packages...)
	assert.Equal(t, nil, testenv.BuildProgramsIn("../..", dir, packages...))

	b := build{doozerd: filepath.Join(dir, "doozerd")}
	all, err := startSystems(t.Context(), dir, b.journaled(true))
	assert.Equal(t, nil, err)
	defer all.kill()
	const files = 2 * filesPerWrite
	c := doozerRestarter{all[0]}
	assert.Equal(t, nil, c.fill(t.Context(), 0, files))

	seconds := make(map[string]float64)
	add := func(row string, value float64) { seconds[row] = value }
	for _, step := range restartSteps(files) {
		_, err := step.measure(t.Context(), all[0], c, files, add)
		assert.Equal(t, nil, err, step.row)
	}
	assert.Equal(t, 6, len(seconds), seconds)
}

// The bytes of both systems are the sum of the matching lines, and no line is an error.
func TestSumNumbers(t *testing.T) {
	const pattern = `(?m)^received\S* (\S+)$`
	sum, err := sumNumbers(pattern, "received{From=\"a\"} 2\nsent 4\nreceived{From=\"b\"} 1e+06\n")
	assert.Equal(t, nil, err)
	assert.Equal(t, 1_000_002.0, sum)
	_, err = sumNumbers(pattern, "sent 4\n")
	assert.NotEqual(t, nil, err)
}
