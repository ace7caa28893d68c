package nodesim

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"testing"

	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

var showLog = flag.Bool("log", false, "print the log of each run")

func TestMain(m *testing.M) {
	testenv.SelectForRace("TestFixedSeeds", "TestFirstNodeReturnsWithNewDisk", "TestWitnessCorrectsReportOfRecovery")
	testenv.SelectForShort("TestFixedSeeds", "TestScripts", "TestChecksFindFalsifiedHistories", "TestChecksFindMissingSyncs",
		"TestClusterIsFoundedOnce", "TestFirstNodeReturnsWithNewDisk", "TestLockThatAnOutageReturnsHasOneHolder",
		"TestSettledWriteThatAnOutageDrops", "TestForcedQuorumListsWritesOfBackup", "TestDrillLeavesClusterAlone",
		"TestRandomOverload")
	debug.SetGCPercent(400) // the heap is small, and changes quickly
	os.Exit(m.Run())
}

// describe returns the failure of a run with its steps, and saves the log in a file that stays.
func describe(s scenario, seed uint64, o outcome) string {
	where := "are in "
	f, err := os.CreateTemp("", fmt.Sprintf("nodesim-%d-*.log", seed))
	if err == nil {
		where += f.Name()
		_, err = f.WriteString(o.log)
		err = cmp.Or(err, f.Close())
	}
	if err != nil {
		where = "cannot be saved: " + err.Error()
	}
	return fmt.Sprintf("seed %d: %v\nlayout: %+v\nsteps, with their seconds:%s\nthe logs of all nodes %s",
		seed, o.failure, s.layout, lines(o.steps), where)
}

// runLogged is run, and obeys -log.
func runLogged(t *testing.T, s scenario, seed uint64) outcome {
	o := run(t, s, seed)
	if *showLog {
		t.Log("\n" + o.log)
	}
	return o
}

// mustPass is runLogged, and ends the test after a failure.
func mustPass(t *testing.T, s scenario, seed uint64) outcome {
	t.Helper()
	o := runLogged(t, s, seed)
	if o.failure != nil {
		t.Fatal(describe(s, seed, o))
	}
	return o
}

// runScript runs a scenario in a parallel subtest. One run keeps only one processor busy.
func runScript(t *testing.T, name string, s scenario) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		mustPass(t, s, 0)
	})
}

// runRandom runs the scenario of a seed.
func runRandom(t *testing.T, seed uint64) {
	mustPass(t, draw(seed), seed)
}

// A cluster keeps its promises under the faults that a seed draws, and gets over them by itself.
func TestRandomFaults(t *testing.T) {
	testenv.SkipIfShort(t)
	modeltest.Run(t, 1, runRandom)
}

// quickSeed returns the first of seed, seed+stride and so on that draws at most three members. Larger
// clusters take several times as long, and are left to the fresh seeds.
func quickSeed(drawKind func(uint64) scenario, seed, stride uint64) uint64 {
	for drawKind(seed).layout.members > 3 {
		seed += stride
	}
	return seed
}

// The same, with small clusters.
func TestFixedSeeds(t *testing.T) {
	for i := range uint64(4) {
		seed := quickSeed(draw, i, 4)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			if i > 0 {
				testenv.SkipIfRace(t)
			}
			runRandom(t, seed)
		})
	}
}

// runIncident runs the incident of a seed.
func runIncident(t *testing.T, seed uint64) {
	s := drawIncident(seed)
	if o := runLogged(t, s, seed); o.failure != nil {
		o.failure = fmt.Errorf("%s: %w", incidentOf(seed).name, o.failure)
		t.Fatal(describe(s, seed, o))
	}
}

// No node gives up durable data unless a person says so, whatever that person has done before.
func TestRandomIncidents(t *testing.T) {
	testenv.SkipIfShort(t)
	modeltest.Run(t, 1, func(t *testing.T, seed uint64) {
		t.Run(incidentOf(seed).name, func(t *testing.T) { runIncident(t, seed) })
	})
}

// The same, with one incident of each kind.
func TestFixedIncidents(t *testing.T) {
	for kind := range uint64(len(incidents)) {
		seed := quickSeed(drawIncident, kind, uint64(len(incidents)))
		t.Run(incidentOf(seed).name, func(t *testing.T) {
			t.Parallel()
			runIncident(t, seed)
		})
	}
}
