// Mutants tests the simulation of whole nodes. It plants the bugs of bugs.txt, one at a time, and
// runs fresh seeds until one fails. It prints their number, their processor time and the failure.
//
//	go run ./internal/test/nodesim/mutants                  all bugs
//	go run ./internal/test/nodesim/mutants -starts 5 disk   those with "disk" in their names, five times
//
// A failure counts only if it matches the bug's "fails", and the same seed passes without the bug.
// Failures of other kinds are printed, and the search continues. The command fails if a bug is not
// found within -limit. Package kit/planted describes the format of bugs.txt. A bug's "test" is the
// test that draws the seeds, by default TestRandomFaults.
package main

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/test/kit/planted"
)

//go:embed bugs.txt
var bugList string

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

// bench builds and runs the simulation.
type bench struct {
	root  string        // the module's directory
	dir   string        // for the programs and their logs
	limit time.Duration // of processor time for one search
}

// The programs in bench.dir.
const (
	withBug    = "mutant"
	withoutBug = "control"
)

func run(ctx context.Context) error {
	var b bench
	starts := flag.Int("starts", 1, "how often to search for each bug")
	flag.DurationVar(&b.limit, "limit", 2*time.Minute, "the processor time for one search")
	flag.Parse()

	bugs, err := chooseBugs(flag.Args())
	if err != nil {
		return err
	}
	b.root, err = planted.ModuleRoot(ctx)
	if err != nil {
		return err
	}
	b.dir, err = os.MkdirTemp("", "mutants")
	if err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	if err := b.build(ctx, withoutBug, new(planted.Bug)); err != nil {
		return err
	}

	var failures error
	for _, bug := range bugs {
		fmt.Println(bug.Name)
		err := b.build(ctx, withBug, &bug)
		for i := 0; i < *starts && err == nil; i++ {
			err = b.search(ctx, &bug)
		}
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", bug.Name, err))
		}
	}
	return cmp.Or(ctx.Err(), failures)
}

// chooseBugs returns the bugs that have one of some words in their names, or without words all.
func chooseBugs(words []string) ([]planted.Bug, error) {
	all, err := planted.Parse(bugList)
	if err != nil {
		return nil, fmt.Errorf("bugs.txt: %w", err)
	}
	chosen := slices.DeleteFunc(all.Bugs, func(bug planted.Bug) bool {
		inName := func(word string) bool { return strings.Contains(bug.Name, word) }
		return len(words) > 0 && !slices.ContainsFunc(words, inName)
	})
	if len(chosen) == 0 {
		return nil, fmt.Errorf("no bug has one of %q in its name", words)
	}
	return chosen, nil
}

// build compiles the simulation with a bug.
func (b *bench) build(ctx context.Context, program string, bug *planted.Bug) error {
	overlay, err := bug.WriteOverlay(b.root, b.dir)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-overlay", overlay,
		"-o", filepath.Join(b.dir, program), "./internal/test/nodesim")
	cmd.Dir = b.root
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("build: %w\n%s", err, out)
	}
	return nil
}

// expectedFailure returns an expression for the line by which a failure shows a bug.
func expectedFailure(bug *planted.Bug) (*regexp.Regexp, error) {
	if bug.Fails == "" {
		return nil, errors.New(`it has no line "fails"`)
	}
	return regexp.Compile(".*(" + bug.Fails + ").*")
}

// search runs a bug's test with fresh seeds until one fails as expected, and prints the result.
func (b *bench) search(ctx context.Context, bug *planted.Bug) error {
	expected, err := expectedFailure(bug)
	if err != nil {
		return err
	}
	test := cmp.Or(bug.Script, "TestRandomFaults")
	var spent time.Duration
	for seeds := 1; spent < b.limit; seeds++ {
		seed := rand.Uint64()
		finding, took, err := b.runSeed(ctx, withBug, test, seed)
		if err != nil {
			return err
		}
		spent += took
		if finding == "" {
			continue
		}

		other, _, err := b.runSeed(ctx, withoutBug, test, seed)
		if err != nil || other != "" {
			return cmp.Or(err, fmt.Errorf("%s also fails without the bug: %s", test, other))
		}
		if line := expected.FindString(finding); line != "" {
			fmt.Printf("%5d seeds %5.1f s  %.170s\n", seeds, spent.Seconds(), strings.TrimSpace(line))
			return nil
		}
		fmt.Printf("   of another kind:  %.250q\n", finding)
	}
	return fmt.Errorf("not found within %v", b.limit)
}

// runSeed returns the failure of a seed, or "", and the processor time that it took.
func (b *bench) runSeed(ctx context.Context, program, test string, seed uint64) (string, time.Duration, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(b.dir, program), "-test.run=^"+test+"$", "-test.timeout=10m",
		fmt.Sprint("-seed=", seed))
	cmd.Env = append(os.Environ(), "TMPDIR="+b.dir, "GOMAXPROCS=1") // further threads mostly wake each other
	out, err := cmd.CombinedOutput()
	finding := findingIn(string(out))
	if err != nil && finding == "" {
		return "", 0, fmt.Errorf("seed %d: %w\n%s", seed, err, out)
	}
	return finding, cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}

// findingIn returns the failures in the output of a test, or "". It leaves out the steps and stacks,
// whose words could match an expected failure.
func findingIn(output string) string {
	finding := regexp.MustCompile(`(?ms)(seed \d+|^panic): .*`).FindString(output)
	return regexp.MustCompile(`\n\s*(layout:|goroutine) `).Split(finding, 2)[0]
}
