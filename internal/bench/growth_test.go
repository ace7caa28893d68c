package main

import (
	"io"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// Each operation runs and gets the right answers. The stores are small: those of the page take
// minutes.
func TestGrowth(t *testing.T) {
	dir := t.TempDir()
	for folder, packages := range map[string][]string{
		"../..":                 {"./cmd/doozerd", "./cmd/doozer", "./cmd/doozer-backup"},
		"../../cmd/doozer-etcd": {"."},
	} {
		testenv.TrackSourcesIn(t, folder, packages...)
		assert.Equal(t, nil, testenv.BuildProgramsIn(folder, dir, packages...))
	}

	b := &bench{rounds: 2, progress: io.Discard}
	b.doozerd, b.doozerEtcd = filepath.Join(dir, "doozerd"), filepath.Join(dir, "doozer-etcd")
	for _, g := range growths() {
		g.usual, g.times = 10, min(g.times, 3)
		prepare := g.prepare
		g.prepare = func(n *growthNode, size int) (operation, error) {
			// A busy machine can stand still for longer than the default lease.
			if _, err := n.Set(n.ctx, ctl.Lease, client.Clobber, []byte("10m")); err != nil {
				return nil, err
			}
			return prepare(n, size)
		}

		t.Run(g.name(), func(t *testing.T) {
			got := &table{columns: []string{"operation", "usual size", "ten times", "ratio"}}
			assert.Equal(t, nil, g.addRow(t.Context(), b, got))

			assert.Equal(t, []goal{{row: g.name(), column: 3, most: g.most}}, got.goals)
			cells := func(column int) []float64 { return got.cells[cell{g.name(), column}] }
			for round := range b.rounds {
				assert.T(t, cells(1)[round] > 0 && cells(3)[round] == cells(2)[round]/cells(1)[round], got)
			}
		})
	}
}
