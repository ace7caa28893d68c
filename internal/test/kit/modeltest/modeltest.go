// Package modeltest is the source of seeds for random tests, such as simulations and comparisons
// with a simple model.
//
// Without flags a test gets the same seeds each time: its first few numbers, and its entries in
// failed_seeds.txt. The flag -simtime adds fresh seeds for a time, and -seed repeats a run:
//
//	go test ./internal/rights ./server ./web -run 'User|Rule|Below' -simtime 1m
package modeltest

import (
	_ "embed"
	"flag"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ha/doozer/internal/test/kit/seeded"
)

//go:embed failed_seeds.txt
var failedSeeds string

// options choose the seeds of all tests of a package.
type options struct {
	seeds   []uint64 // if there are any, only these run
	simtime time.Duration
	fresh   uint64 // for Rand, so that one seed repeats a test with several generators
	failed  string // in the format of failed_seeds.txt
	isShort func() bool
}

var flags = addFlags(flag.CommandLine)

func addFlags(fs *flag.FlagSet) *options {
	o := &options{fresh: rand.Uint64(), failed: failedSeeds, isShort: testing.Short}
	fs.Func("seed", "run each random test with this `number` alone; may be repeated", func(text string) error {
		seed, err := strconv.ParseUint(text, 10, 64)
		if !slices.Contains(o.seeds, seed) { // a TestMain may parse the flags more than once
			o.seeds = append(o.seeds, seed)
		}
		return err
	})
	fs.DurationVar(&o.simtime, "simtime", 0, "how long each random test tries fresh seeds, after its fixed ones")
	return o
}

// Run runs a subtest for each of Seeds. It ends the caller's test at the first failure, which names
// the seed.
//
// With -seed it skips what the caller does afterwards: such checks are about many runs.
func Run(t *testing.T, fixed uint64, test func(t *testing.T, seed uint64)) {
	t.Helper()
	flags.run(t, fixed, test)
}

// Seeds returns the seeds of a test: those below fixed and at least 0, without -short those that once
// failed, and then fresh ones for the time of -simtime. With -seed it returns only the given ones.
func Seeds(t testing.TB, fixed uint64) iter.Seq[uint64] { return flags.seedsOf(t, fixed) }

// Rand returns a generator for a test that runs once. Its seed is 0, that of -seed, or a fresh one
// with -simtime. A failure names the seed.
func Rand(t testing.TB) seeded.Rand {
	t.Helper()
	return seeded.New(flags.singleSeed(t))
}

// IsReplay reports whether -seed is given.
func IsReplay() bool { return len(flags.seeds) > 0 }

// Advice says what to do with a seed that has failed a test.
func Advice(t testing.TB, seed uint64) string {
	return fmt.Sprintf("repeat it with -run '^%s$' -seed %d; a fresh seed belongs in %s",
		t.Name(), seed, "internal/test/kit/modeltest/failed_seeds.txt")
}

func (o *options) run(t *testing.T, fixed uint64, test func(t *testing.T, seed uint64)) {
	t.Helper()
	for seed := range o.seedsOf(t, fixed) {
		if !t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { test(t, seed) }) {
			t.Fatal(Advice(t, seed))
		}
	}
	if len(o.seeds) > 0 {
		t.Skip("only the given seeds ran")
	}
}

func (o *options) seedsOf(t testing.TB, fixed uint64) iter.Seq[uint64] {
	if len(o.seeds) > 0 {
		return slices.Values(o.seeds)
	}
	var seeds []uint64
	for seed := range max(fixed, 1) {
		seeds = append(seeds, seed)
	}
	if !o.isShort() {
		seeds = append(seeds, o.failedSeedsOf(t)...)
	}

	return func(yield func(uint64) bool) {
		for _, seed := range seeds {
			if !yield(seed) {
				return
			}
		}
		end := time.Now().Add(o.simtime)
		for more := o.simtime > 0; more; { // one runs even if a stall has used up the time
			more = yield(rand.Uint64()) && time.Now().Before(end)
		}
	}
}

func (o *options) singleSeed(t testing.TB) (seed uint64) {
	t.Helper()
	switch {
	case len(o.failedSeedsOf(t)) > 0:
		t.Fatal("failed_seeds.txt has further seeds for this test, so it needs modeltest.Run and seeded.New")
	case len(o.seeds) > 0:
		seed = o.seeds[0]
	case o.simtime > 0:
		seed = o.fresh
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(Advice(t, seed))
		}
	})
	return seed
}

// failedSeedsOf returns the seeds that once failed a test, or the test of which it is a subtest.
func (o *options) failedSeedsOf(t testing.TB) []uint64 {
	byTest, err := parseSeeds(o.failed)
	if err != nil {
		t.Fatal(err)
	}
	test, _, _ := strings.Cut(t.Name(), "/")
	return byTest[test]
}

// parseSeeds returns the seeds of failed_seeds.txt by the names of their tests.
func parseSeeds(list string) (map[string][]uint64, error) {
	byTest := make(map[string][]uint64)
	for line := range strings.Lines(list) {
		entry, _, _ := strings.Cut(line, "#")
		if strings.TrimSpace(entry) == "" {
			continue
		}
		var test string
		var seed uint64
		if _, err := fmt.Sscanln(entry, &test, &seed); err != nil {
			return nil, fmt.Errorf("failed_seeds.txt: %q is not a test and a seed: %w", line, err)
		}
		byTest[test] = append(byTest[test], seed)
	}
	return byTest, nil
}
