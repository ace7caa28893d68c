package modeltest

import (
	"flag"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// The fixed seeds run first, in order, and then different ones until the time is over.
func TestRun(t *testing.T) {
	o := &options{simtime: 20 * time.Millisecond, isShort: testing.Short}
	var seeds []uint64
	begun := time.Now()
	o.run(t, 3, func(t *testing.T, seed uint64) {
		seeds = append(seeds, seed)
		time.Sleep(time.Millisecond)
	})
	assert.T(t, time.Since(begun) >= o.simtime)
	assert.Equal(t, []uint64{0, 1, 2}, seeds[:3])
	assert.T(t, len(seeds) > 3, seeds)
	fresh := map[uint64]bool{}
	for _, seed := range seeds[3:] {
		fresh[seed] = true
	}
	assert.Equal(t, len(seeds)-3, len(fresh))
}

// With -seed nothing else runs, also not the rest of the caller's test.
func TestRunGivenSeed(t *testing.T) {
	fs := flag.NewFlagSet("test", flag.ContinueOnError)
	o := addFlags(fs)
	assert.Equal(t, nil, fs.Parse([]string{"-seed", "0", "-seed", "18446744073709551615", "-seed", "0"}))
	var seeds []uint64
	t.Run("replay", func(t *testing.T) {
		o.run(t, 3, func(_ *testing.T, seed uint64) { seeds = append(seeds, seed) })
		t.Error("it goes on")
	})
	assert.Equal(t, []uint64{0, 1<<64 - 1}, seeds)
}

func TestSeedsAreFixedByDefault(t *testing.T) {
	o := addFlags(flag.NewFlagSet("test", flag.ContinueOnError))
	assert.Equal(t, []uint64{0}, slices.Collect(o.seedsOf(t, 0)))
	assert.Equal(t, uint64(0), o.singleSeed(t))

	o.failed = "# a comment\n\nTestOther 5\nTestSeedsAreFixedByDefault 77 # its cause\n"
	for short, want := range map[bool][]uint64{true: {0, 1}, false: {0, 1, 77}} {
		o.isShort = func() bool { return short }
		t.Run("subtest", func(t *testing.T) { assert.Equal(t, want, slices.Collect(o.seedsOf(t, 2))) })
	}
}

func TestSingleSeedObeysFlags(t *testing.T) {
	o := &options{simtime: time.Second, fresh: 5}
	assert.Equal(t, uint64(5), o.singleSeed(t))
	o.seeds = []uint64{7}
	assert.Equal(t, uint64(7), o.singleSeed(t))
}

func TestMalformedSeedsAreRefused(t *testing.T) {
	for _, line := range []string{"TestSim", "7", "TestSim -1", "TestSim 1 2", "TestSim 1x"} {
		_, err := parseSeeds(line)
		assert.T(t, err != nil, line)
	}
}

// grepRepository returns the output of git grep, which is empty without a match.
func grepRepository(t *testing.T, args ...string) string {
	grep := exec.Command("git", append([]string{"-C", "../../../..", "grep"}, args...)...)
	out, err := grep.CombinedOutput()
	assert.T(t, err == nil || grep.ProcessState.ExitCode() == 1, err, string(out))
	return string(out)
}

// A test that gets a new name would lose its seeds.
func TestFailedSeedsHaveTests(t *testing.T) {
	byTest, err := parseSeeds(failedSeeds)
	assert.Equal(t, nil, err)
	for test := range byTest {
		assert.T(t, grepRepository(t, "-F", "func "+test+"(", "--", "*_test.go") != "", "there is no", test)
	}
}

// The functions of math/rand have no seed, so a test that uses them can fail by chance.
func TestNoTestDrawsWithoutSeed(t *testing.T) {
	const unseeded = `[^.[:alnum:]]rand\.((N|Int[0-9N]*|Uint[0-9N]*|[A-Za-z]*Float[0-9]+|Perm|Shuffle)\(|New.*time\.Now)`
	found := grepRepository(t, "-n", "-E", unseeded, "--", "*_test.go", "internal/test/*.go",
		// These draw seeds.
		":!internal/test/kit/modeltest", ":!internal/test/chaos/main.go", ":!internal/test/nodesim/mutants",
		// These draw addresses, which have to differ between processes.
		":!internal/test/kit/freeaddr", ":!internal/test/examples/shell_test.go",
		// These make load for measurements and screenshots.
		":!internal/bench", ":!internal/test/ext/browser/pictures_test.go")
	assert.T(t, found == "", "use modeltest.Run or modeltest.Rand:\n"+found)
}
