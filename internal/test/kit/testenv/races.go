package testenv

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Raced is an environment variable. `make test-all` sets it, to say that the tests also run with
// the race detector. The build without it then needs to run only those that opt out.
const Raced = "RACED"

// SkipIfRace leaves a test to the build without the race detector. Use it in a test that the
// detector slows down by seconds, or that measures memory.
func SkipIfRace(t testing.TB) {
	t.Helper()
	if hasDetector {
		t.Skip("it runs without the race detector")
	}
}

// SelectForRace is for the TestMain of a package in which most tests are too slow for the race
// detector. With the detector, only the named tests run, unless -run is given. The Makefile needs a
// target that runs the whole package without the detector.
//
// It panics if the package lacks one of the tests, which a new name would take out of that run.
func SelectForRace(tests ...string) {
	flag.Parse()
	if hasDetector {
		selectTests(tests)
	}
}

// RunsInThisBuild is for a test of which only some cases opt out of the race detector. It reports
// whether to run a case.
func RunsInThisBuild(optsOut bool) bool {
	if optsOut {
		return !hasDetector
	}
	return hasDetector || os.Getenv(Raced) == ""
}

// WithoutRaces is the tests of a package, like *testing.M. They also fail if there is a data race
// in a program that they run, which is a race build if the tests are.
type WithoutRaces struct {
	Tests interface{ Run() int }
}

// Run runs the tests and returns their exit status, which is not 0 if there was a race in any
// program that they ran. The exit status of that program is not enough: a race only replaces a
// status of 0, and not every test checks it.
//
// It sets GORACE for the programs. Options that were set before take precedence.
func (w WithoutRaces) Run() int { return w.runTests(os.Stderr) }

func (w WithoutRaces) runTests(stderr io.Writer) int {
	dir, err := os.MkdirTemp("", "races-")
	if err != nil {
		fmt.Fprintln(stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	err = os.Setenv("GORACE", raceOptions(dir)+os.Getenv("GORACE"))
	status := w.Tests.Run()
	if err = errors.Join(err, reportRaces(stderr, dir)); err != nil {
		fmt.Fprintln(stderr, err)
		return 1
	}
	return status
}

// RacedPrograms are Programs that have the race detector if their tests have it. A race in one of
// them fails the tests.
type RacedPrograms Programs

// Run builds the programs, runs the tests, and returns their exit status.
func (p RacedPrograms) Run() int {
	if !hasDetector {
		return Programs(p).Run()
	}
	flags, err := runGo("env", "GOFLAGS")
	err = errors.Join(err, os.Setenv("GOFLAGS", strings.TrimSpace(flags)+" -race"), os.Setenv("CGO_ENABLED", "1"))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return WithoutRaces{Programs(p)}.Run()
}

// raceOptions makes a program write its races to files in dir, and end at once. By default it would
// wait a second for reports in progress, and tests run hundreds of programs.
func raceOptions(dir string) string {
	return "atexit_sleep_ms=0 log_path=" + filepath.Join(dir, "race") + " "
}

// reportRaces copies the reports in dir to w. It returns an error if there are any.
func reportRaces(w io.Writer, dir string) error {
	reports, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	for _, r := range reports {
		text, err := os.ReadFile(filepath.Join(dir, r.Name()))
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "%s", text)
	}

	if len(reports) > 0 {
		return fmt.Errorf("programs with races: %d", len(reports))
	}
	return nil
}
