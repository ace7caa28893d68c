package main

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

func TestRecordCellsKeepsColumnsApart(t *testing.T) {
	from, to := &table{columns: []string{"of", "median", "empty", "median"}}, &table{columns: []string{"of", "old"}}
	from.add("a", 1, 1)
	from.add("a", 1, 3)
	from.add("a", 3, 7)
	from.recordCells(to.column(1))
	assert.T(t, strings.HasSuffix(to.String(), "|\n| a: median | 2 |\n| a: median (column 3) | 7 |\n"), to)
}

// The older build is missing, so each kind of table must fail on its path.
func TestAgainstStartsOlderBuild(t *testing.T) {
	t.Parallel()
	dir, packages := t.TempDir(), []string{"./cmd/doozerd", "./cmd/doozer-backup"}
	testenv.TrackSourcesIn(t, "../..", packages...)
	assert.Equal(t, nil, testenv.BuildProgramsIn("../..", dir, packages...))

	for name, peers := range map[string]bool{"restart100mb": true, "memory": false} {
		b := &bench{only: only{name}, peers: peers, rounds: 1, disk: dir, stdout: io.Discard, progress: io.Discard}
		b.doozerd, b.old.doozerd = filepath.Join(dir, "doozerd"), filepath.Join(dir, "missing")
		err := b.runAgainst(t.Context())
		assert.T(t, err != nil && strings.Contains(err.Error(), b.old.doozerd), name, err)
	}
}
