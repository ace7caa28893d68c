// Package modeltest runs tests that draw everything from a seed, and compare the result with that
// of a simple model.
//
// The flag -seed repeats a run, and -simtime says how long to try fresh seeds:
//
//	go test ./internal/rights/... ./server ./web -run 'User|Rule|Below' -simtime 1m
package modeltest

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"
)

// options are the flags of all model tests of a package.
type options struct {
	seeds   []uint64 // if there are any, only these run
	simtime time.Duration
}

var flags = addFlags(flag.CommandLine)

func addFlags(fs *flag.FlagSet) *options {
	o := new(options)
	fs.Func("seed", "run each model test with this `number` alone; may be repeated", func(text string) error {
		seed, err := strconv.ParseUint(text, 10, 64)
		o.seeds = append(o.seeds, seed)
		return err
	})
	fs.DurationVar(&o.simtime, "simtime", 0,
		"how long each model test tries fresh seeds (default 1s, or 0.1s with -short)")
	return o
}

// Run runs a test with the seeds below fixed, and then with fresh ones for the time of -simtime. It
// ends the caller's test at the first failure, which names the seed.
//
// With -seed it runs only that, and skips what the caller does afterwards: such checks are about
// many runs.
func Run(t *testing.T, fixed uint64, test func(t *testing.T, seed uint64)) {
	t.Helper()
	flags.run(t, fixed, test)
}

// HasTimeFor reports whether Run has given seeds, or at least a time for fresh ones. Otherwise a test
// whose seeds can take that long should run a cheap one.
func HasTimeFor(d time.Duration) bool { return len(flags.seeds) > 0 || flags.freshTime() >= d }

func (o *options) run(t *testing.T, fixed uint64, test func(t *testing.T, seed uint64)) {
	t.Helper()
	one := func(seed uint64) {
		t.Helper()
		if !t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { test(t, seed) }) {
			t.Fatalf("repeat it with -run '^%s$' -seed %d", t.Name(), seed)
		}
	}

	for _, seed := range o.seeds {
		one(seed)
	}
	if len(o.seeds) > 0 {
		t.Skip("only the given seeds ran")
	}

	for seed := range fixed {
		one(seed)
	}
	end := time.Now().Add(o.freshTime())
	one(rand.Uint64()) // even if a stall has used up the time
	for time.Now().Before(end) {
		one(rand.Uint64())
	}
}

// freshTime returns how long to try fresh seeds.
func (o *options) freshTime() time.Duration {
	switch {
	case o.simtime > 0:
		return o.simtime
	case testing.Short():
		return 100 * time.Millisecond
	}
	return time.Second
}
