// Package testenv is for tests that need more than their own package: tools of the machine, or
// Doozer's programs.
package testenv

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	// NoSkip is an environment variable. If it is set, tests fail where they would be skipped. CI
	// sets it.
	NoSkip = "NO_SKIP"

	// ForCI is an environment variable, which `make test-ci` sets. See SkipInCI.
	ForCI = "FOR_CI"

	// SkippedTests is an environment variable with the path of a file. Skipped tests add a line to
	// it. `make test` uses another path each time, so go's test cache never answers for a test that
	// was skipped.
	SkippedTests = "SKIPPED_TESTS"
)

// NeedsTool skips the test if one of these programs is not installed.
func NeedsTool(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		if missing := findMissing(name); missing != "" {
			SkipWithout(t, missing)
		}
	}
}

// HasTool reports whether a program is installed. If it is not, the test counts as skipped, even if
// it continues.
func HasTool(t testing.TB, name string) bool {
	t.Helper()
	missing := findMissing(name)
	if missing != "" {
		recordSkipped(t, missing)
	}
	return missing == ""
}

// minNodeJS is the oldest major version of Node.js that the client for TypeScript supports.
const minNodeJS = 26

// findMissing returns what the machine lacks for a test that runs a program, or "".
func findMissing(program string) string {
	if _, err := exec.LookPath(program); err != nil {
		return program
	}
	if program == "node" {
		var major int
		out, _ := exec.Command(program, "--version").Output() // a failure leaves no version
		if _, err := fmt.Sscanf(string(out), "v%d.", &major); err != nil || major < minNodeJS {
			return fmt.Sprintf("Node.js %d or newer", minNodeJS)
		}
	}
	return ""
}

// NeedsLoopbackRange skips the test if 127.0.0.1 is the only loopback address, as on macOS.
func NeedsLoopbackRange(t testing.TB) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.3:0")
	if err != nil {
		SkipWithout(t, "a second loopback address")
		return
	}
	l.Close()
}

// SkipIfShort leaves a test to `make test-rest`: it takes seconds of processor time, and
// `make test` must end within ten minutes on two cores, of which compilers and linters take half.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("only make test-rest runs it")
	}
}

// SkipInCI leaves a test to `make test-all`, which runs nightly and before a release. It is for a
// test that compiles a large program of its own, since CI must end within half an hour on two cores.
func SkipInCI(t testing.TB) {
	t.Helper()
	if os.Getenv(ForCI) != "" {
		t.Skip("make test-ci leaves it to make test-all")
	}
}

// SelectForShort is for the TestMain of a package in which most tests would need SkipIfShort. With
// -short only the named tests run, unless -run is given.
func SelectForShort(tests ...string) {
	flag.Parse()
	if testing.Short() {
		selectTests(tests)
	}
}

// selectTests sets -run, unless it is given. It panics if the package lacks one of the tests.
func selectTests(tests []string) {
	run := flag.Lookup("test.run").Value
	if run.String() != "" {
		return
	}

	var source []byte
	paths, _ := filepath.Glob("*_test.go") // after an error here or below, a test is not found
	for _, path := range paths {
		text, _ := os.ReadFile(path)
		source = append(source, text...)
	}
	for _, test := range tests {
		if !bytes.Contains(source, []byte("\nfunc "+test+"(")) {
			panic("TestMain selects a test that the package lacks: " + test)
		}
	}
	_ = run.Set("^(" + strings.Join(tests, "|") + ")$") // a string flag takes any value
}

// SkipWithout skips the test because the machine lacks something other than a program, such as root
// privileges.
func SkipWithout(t testing.TB, missing string) {
	t.Helper()
	recordSkipped(t, missing)
	t.Skip("this test needs " + missing)
}

// recordSkipped adds the test to the file of skipped tests, or fails it if nothing may be skipped.
func recordSkipped(t testing.TB, missing string) {
	t.Helper()
	if os.Getenv(NoSkip) != "" {
		t.Errorf("this test needs %s, and %s forbids to skip it", missing, NoSkip)
		return
	}
	if path := os.Getenv(SkippedTests); path != "" {
		if err := AppendSkipped(path, missing, t.Name()); err != nil {
			t.Error(err)
		}
	}
}

// AppendSkipped adds a test to the file of skipped tests, and names the missing tool or right.
// Other processes may write to the file at the same time.
func AppendSkipped(path, missing, test string) error {
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%s\t%s\n", missing, test)
	return errors.Join(err, f.Close())
}
