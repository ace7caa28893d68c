package nodesim

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/ha/doozer/internal/test/kit/modeltest"
)

var (
	admitted = flag.String("open", "", "let random scenarios trigger these open `faults`, as in A1,A4, or all")
	showLog  = flag.Bool("log", false, "print the log of each run")
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the heap is small, and changes quickly
	os.Exit(m.Run())
}

// avoidedFaults returns the open faults that -open does not name.
func avoidedFaults() []openFault {
	names := strings.Split(*admitted, ",")
	return slices.DeleteFunc(slices.Clone(openFaults), func(f openFault) bool {
		return *admitted == "all" || slices.Contains(names, f.name)
	})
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

// runRandom runs the scenario of a seed.
func runRandom(t *testing.T, seed uint64) {
	avoided := avoidedFaults()
	s := draw(seed, avoided)
	o := runLogged(t, s, seed)
	if o.failure == nil {
		return
	}
	for _, f := range avoided {
		if f.symptom != "" && strings.Contains(o.log, f.symptom) {
			t.Skipf("the run has met the open fault %s: %v", f.name, o.failure)
		}
	}
	t.Fatal(describe(s, seed, o))
}

// A cluster keeps its promises under the faults that a seed draws, and gets over them by itself.
func TestRandomFaults(t *testing.T) {
	if testing.Short() {
		t.Skip("it tries fresh seeds")
	}
	modeltest.Run(t, 0, runRandom)
}

// The same, with the same faults each time.
func TestFixedSeeds(t *testing.T) {
	for seed := range uint64(2) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { runRandom(t, seed) })
	}
}
