package main

import (
	"io"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// Each step ends, and leaves all files.
func TestRestarts(t *testing.T) {
	t.Parallel()
	dir, packages := t.TempDir(), []string{"./cmd/doozerd", "./cmd/doozer-backup"}
	testenv.TrackSourcesIn(t, "../../..", packages...)
	assert.Equal(t, nil, testenv.BuildProgramsIn("../../..", dir, packages...))

	b := &bench{build: build{doozerd: filepath.Join(dir, "doozerd")}, disk: dir, rounds: 1, progress: io.Discard}
	seconds := make(map[string]float64)
	err := b.timeRestarts(t.Context(), 2*filesPerWrite, func(row string, value float64) { seconds[row] = value })
	assert.Equal(t, nil, err)
	assert.Equal(t, 4, len(seconds), seconds)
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
