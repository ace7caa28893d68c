package sim

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

func TestMain(m *testing.M) {
	testenv.SelectForRace("TestScriptLostLearn", "TestChecker", "TestWatcher") // a schedule has one goroutine
	debug.SetGCPercent(800)                                                    // there are many short-lived objects
	os.Exit(m.Run())
}

// TestSim runs schedules whose faults end.
//
// Promise: linearizable-writes
//
// Promise: same-write-order
//
// Promise: unique-revisions
//
// Promise: linearizable-reads
//
// Promise: reported-changes-are-final
//
// Promise: every-member-serves
func TestSim(t *testing.T) {
	checkSchedules(t, Run, 150, 1000)
}

// checkSchedules runs the schedules of a test's seeds on all cores, or replays those of -seed with a
// trace. The fixed seeds end at last, or with -short at lastIfShort.
func checkSchedules(t *testing.T, run func(uint64, io.Writer) Result, lastIfShort, last uint64) {
	if testing.Short() {
		last = lastIfShort
	}
	seeds := modeltest.Seeds(t, last+1)
	if !modeltest.IsReplay() {
		report(t, runSeeds(run, seeds, runtime.GOMAXPROCS(0)))
		return
	}
	for seed := range seeds {
		replay(t, run, seed)
	}
}

func report(t *testing.T, sum Summary) {
	fmt.Printf("sim: %s: %d schedules, %d of them to a live end, %d steps, %d failed\n",
		t.Name(), sum.Schedules, sum.Live, sum.Steps, len(sum.Failed))
	had := &sum.Tally
	fmt.Printf("sim: %.2f hours of clusters in %.0f s, so %.0f in an hour; %d writes, %d reads (%d at once, with a read lease), "+
		"%d changes watched, %d snapshots\n",
		sum.Time.Hours(), sum.Took.Seconds(), sum.Rate(), had.Writes, had.Reads, had.Leased, had.Events, had.Snapshots)
	for _, res := range sum.Failed {
		t.Errorf("%v\n%s", res.Err, modeltest.Advice(t, res.Seed))
	}
}

func replay(t *testing.T, run func(uint64, io.Writer) Result, seed uint64) {
	res := run(seed, os.Stdout)
	fmt.Printf("sim: seed %d: %d steps, to a live end: %v\n", seed, res.Steps, res.Live)
	if res.Err != nil {
		t.Errorf("%v\n%s", res.Err, res.Dump)
	}
}

// TestSimReplays: a seed always replays in the same way.
func TestSimReplays(t *testing.T) {
	if modeltest.IsReplay() {
		t.Skip("one seed is being replayed")
	}
	last := uint64(50)
	if testing.Short() {
		last = 10
	}
	for s := uint64(1); s <= last; s++ {
		a, b := Run(s, nil), Run(s, nil)
		assert.Equal(t, a.Hash, b.Hash)
		assert.Equal(t, a.Steps, b.Steps)
	}
}

func TestRunManyEndsAtCountOrDeadline(t *testing.T) {
	assert.Equal(t, Run(5, nil).Steps+Run(6, nil).Steps, RunMany(5, 2, time.Time{}, 2).Steps)
	assert.Equal(t, 0, RunMany(5, 0, time.Time{}, 2).Schedules)
}
