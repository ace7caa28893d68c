package main

import (
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestMain lets the test's binary stand for doozer-bench as a member of etcd and as a worker.
func TestMain(m *testing.M) {
	runHelperProcess()
	os.Exit(m.Run())
}

// tinyJobs returns one small job of each kind.
func tinyJobs(all []everydayJob) (tiny []everydayJob) {
	for _, j := range slices.Backward(all) {
		if !slices.ContainsFunc(tiny, func(other everydayJob) bool { return other.Kind == j.Kind }) {
			j.Programs, j.Files, j.Instances, j.Each = min(j.Programs, 3), min(j.Files, 3), min(j.Instances, 3), min(j.Each, 2)
			j.runs, j.rest = 2, 0
			tiny = append(tiny, j)
		}
	}
	return tiny
}

// Each kind of job runs at both systems in each language, and checks its own result.
func TestEverydayJobsOnClusters(t *testing.T) {
	if testing.Short() || runtime.GOOS != "linux" {
		t.Skip("starts six clusters, and reads Linux's counters")
	}
	testenv.NeedsTool(t, "python3", debianPython, "node", "npm", "tsc", "etcdctl")
	if exec.Command(debianPython, "-c", "import etcd3").Run() != nil {
		testenv.SkipWithout(t, "python3-etcd3")
	}
	dir, packages := t.TempDir(), []string{"./cmd/doozerd", "./cmd/doozer", "./cmd/doozer-backup"}
	testenv.TrackSourcesIn(t, "../..", packages...)
	assert.Equal(t, nil, testenv.BuildProgramsIn("../..", dir, packages...))
	b := &bench{name: doozerColumn, doozerd: dir + "/doozerd", clients: "../../client", disk: dir, rounds: 1, progress: t.Output()}

	for _, e := range everydayTables() {
		t.Run(e.name, func(t *testing.T) {
			got := new(table)
			e.jobs = tinyJobs(e.jobs)
			assert.Equal(t, nil, b.measureEveryday(t.Context(), got, e))
			assert.Equal(t, len(e.titles), len(got.parts))
			for _, part := range got.parts {
				assert.Equal(t, 9*len(e.jobs), len(part.cells))
				for at, values := range part.cells {
					assert.T(t, values[0] > 0, part.columns[0], at, values)
				}
			}
		})
	}
}

// Jobs with the same name would share their cells.
func TestEverydayTablesHaveDistinctRows(t *testing.T) {
	for _, e := range everydayTables() {
		rows := make(map[string]bool)
		for _, j := range e.jobs {
			assert.T(t, !rows[j.row()], e.name, j.row())
			rows[j.row()] = true
		}
	}
}

// The summary has its chosen rows, and each other row in which etcd is faster.
func TestEverydaySummary(t *testing.T) {
	figures := &table{columns: everydayColumns("Go", doozerColumn, etcdColumn)}
	figures.add(fleetChangeJob().row(), 1, 30, 90, 3, 1, 4, 4, 1, 5, 5)
	figures.add("a change reaches 100 watchers", 1, 5, 10, 2, 1, 1, 1, 1, 1, 1)
	figures.add("a read of 100,000 files", 1, 200, 100, 0.5, 1, 1, 1, 1, 1, 1)
	page, readme, _ := publishInCopy(t, everydaySection, &table{parts: []*table{figures}})
	require.Contains(t, page, "| **Go:** a change reaches 1,000 watchers | 30 | 90 | 3 | 4 | 5 |\n")
	require.Contains(t, page, "| a read of 100,000 files | 200 | 100 | **0.5** | 1 | 1 |\n")
	assert.T(t, !strings.Contains(page, "100 watchers"), page)
	require.Contains(t, readme, "1,000 watching programs, with TLS, ms | 30 | 90 |\n")
}
