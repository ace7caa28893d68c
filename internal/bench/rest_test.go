package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// restTestTable returns figures in which Python meets its goal for the servers, and misses the other.
func restTestTable() *table {
	costs := &table{columns: []string{restTitle, doozerColumn, etcdColumn}, goals: restGoals()}
	before := restSample{servers: resourceUse{time.Hour, 1e9}, programs: resourceUse{cpu: time.Minute}, packets: 7, written: 3}
	after := func(servers, programs time.Duration) restSample {
		return restSample{before.at.Add(20 * time.Second), resourceUse{time.Hour + servers, 1e9 + 400_000},
			resourceUse{cpu: time.Minute + programs}, 2007, 100_003}
	}
	restAlone.addFigures(costs.column(1), before, after(600*ms, 0), 90e6)
	restAlone.addFigures(costs.column(2), before, after(time.Second, 0), 55e6)
	restTypeScript.addFigures(costs.column(2), before, after(3*time.Second, 2*time.Second), 130e6)
	restPython.addFigures(costs.column(1), before, after(1500*ms, 4*time.Second), 140e6)
	return costs
}

func TestRestTableComparesPythonWithTypeScript(t *testing.T) {
	verdicts := restTestTable().checkGoals()
	for _, want := range []string{
		"goal met: alone: servers, millicores, Doozer / etcd: at most 0.7, and it is 0.6\n",
		"goal met: 200 programs in Python: servers, millicores, Doozer / etcd (" +
			restTypeScript.row(serversCPUFigure) + "): at most 1, and it is 0.5\n",
		"goal MISSED: 200 programs in Python: programs, millicores, Doozer / etcd (" +
			restTypeScript.row(programsCPUFigure) + "): at most 1.5, and it is 2\n",
	} {
		require.Contains(t, verdicts, want)
	}
}

// The work of a grandchild counts, and the clock has finer steps than ticks.
func TestUsageIncludesDescendants(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has the counters")
	}
	const worker = `i=0; while [ $i -lt 30000 ]; do i=$((i+1)); done; echo $$; read line`
	cmd := exec.Command("sh", "-c", `sh -c 'sh -c "$0"; :' "$0"; :`, worker)
	input, err := cmd.StdinPipe()
	assert.Equal(t, nil, err)
	p, err := testcluster.Start("sh", cmd)
	assert.Equal(t, nil, err)
	defer p.Kill()
	assert.Equal(t, nil, await(t.Context(), p, "it has worked", func() bool { return p.Stdout.String() != "" }))

	grandchild := testcluster.Children(testcluster.Children(cmd.Process.Pid)[0])[0]
	worked, err := readCPUClock(grandchild)
	assert.Equal(t, nil, err)
	used, err := readUsage(p)
	assert.Equal(t, nil, err)
	assert.T(t, worked%(10*ms) != 0 && used.cpu > worked, worked, used)

	input.Close()
	<-p.Ended()
	_, err = readUsage(p)
	assert.NotEqual(t, nil, err)
}

func writeDevice(t *testing.T, counters string) string {
	device := filepath.Join(t.TempDir(), "stat")
	assert.Equal(t, nil, os.WriteFile(device, []byte(counters), 0o600))
	return device
}

// A missing counter is an error, because a zero would meet the goal.
func TestWrittenBytes(t *testing.T) {
	written, err := readWritten(writeDevice(t, "  10 20 30 40 50 60 70 80 0 90 100\n"))
	assert.Equal(t, nil, err)
	assert.Equal(t, uint64(70*512), written)
	_, err = readWritten(writeDevice(t, "10 20 30 40\n"))
	assert.NotEqual(t, nil, err)
	_, err = findDevice("/proc")
	require.Contains(t, fmt.Sprint(err), "-disk")
}

// Each case runs on a real cluster, and so do the first calls.
func TestRestOnCluster(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has the counters")
	}
	testenv.NeedsTool(t, "python3", "node", "tsc")
	t.Parallel()
	dir, packages := t.TempDir(), []string{"./cmd/doozerd", "./cmd/doozer-backup"}
	testenv.TrackSourcesIn(t, "../..", packages...)
	assert.Equal(t, nil, testenv.BuildProgramsIn("../..", dir, packages...))
	assert.Equal(t, nil, testenv.BuildProgramsIn(".", dir, "."))
	b := &bench{build: build{doozerd: filepath.Join(dir, "doozerd")}, clients: "../../client"}
	b.old = b.build // so npm installs nothing

	scripts := filepath.Join(dir, "scripts")
	assert.Equal(t, nil, os.Mkdir(scripts, 0o700))
	programs, err := b.installRestPrograms(t.Context(), scripts, restCases())
	assert.Equal(t, nil, err)
	programs.byLanguage[goKind][0] = filepath.Join(dir, "bench")

	device := writeDevice(t, "1 2 3 4 5 6 7 8\n") // a temporary folder need not be on a disk

	for _, c := range restCases() {
		t.Run(c.part, func(t *testing.T) {
			all, err := startSystems(t.Context(), dir, b.resting(c))
			assert.Equal(t, nil, err)
			defer all.kill()
			assert.Equal(t, c == restBackup, len(all[0].procs) == 5)

			figures := make(map[string]float64)
			r := restRun{restCase: c, programs: programs, device: device, count: 3, span: 100 * ms}
			assert.Equal(t, nil, r.measure(t.Context(), all[0], func(row string, value float64) { figures[row] = value }))
			_, hasPrograms := figures[c.row(programsCPUFigure)]
			assert.Equal(t, c.language != "", hasPrograms)
			assert.T(t, figures[c.row(memoryFigure)] > 1, figures)
		})
	}

	t.Run(firstCallsPart, func(t *testing.T) {
		c := &firstCall{start: b.shipped(), kind: reads, frozen: followerFrozen}
		all, err := startSystems(t.Context(), dir, c.connect)
		assert.Equal(t, nil, err)
		defer all.kill()
		var stopped []int
		c.client = noticingClient{c.client, func() { stopped = stoppedMembers(t, all[0]) }}
		assert.Equal(t, nil, c.measure(t.Context()))
		assert.Equal(t, []int{c.member(followerFrozen)}, stopped)
		assert.T(t, c.took > 0)
	})
}

// noticingClient calls a function before each read.
type noticingClient struct {
	libraryClient
	notice func()
}

func (c noticingClient) get(ctx context.Context, path string) ([]byte, error) {
	c.notice()
	return c.libraryClient.get(ctx, path)
}

func stoppedMembers(t *testing.T, s *system) (stopped []int) {
	for i, p := range s.procs {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Cmd.Process.Pid))
		assert.Equal(t, nil, err)
		if strings.Contains(string(stat), ") T ") {
			stopped = append(stopped, i)
		}
	}
	return stopped
}
