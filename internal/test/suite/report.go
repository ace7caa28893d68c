package main

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

var (
	// passedPackage matches the line of a package that passed or has no tests.
	passedPackage = regexp.MustCompile(`(?m)^(ok  |\?   )\t.*\n`)
	// failedTest matches the line at which a test, a line of a test script or a package failed.
	failedTest = regexp.MustCompile(`--- FAIL: |^\s*FAIL\b|^panic: |^WARNING: DATA RACE`)
)

// linesAround is how many lines excerptFailures keeps before and after each failure.
const linesAround = 5

// excerptFailures returns the lines of a failed part's output that are near a failure. If there are
// none, as for a linter, it returns the last lines.
func excerptFailures(output string) string {
	lines := strings.Split(strings.TrimSpace(output), "\n")
	keep := make([]bool, len(lines))
	keepAround := func(failed int) {
		for i := max(0, failed-linesAround); i <= min(failed+linesAround, len(lines)-1); i++ {
			keep[i] = true
		}
	}

	for i, line := range lines {
		if failedTest.MatchString(line) {
			keepAround(i)
		}
	}

	if !slices.Contains(keep, true) {
		keepAround(len(lines) - 1)
	}
	var b strings.Builder
	for i, line := range lines {
		switch {
		case keep[i]:
			b.WriteString(line + "\n")
		case i > 0 && keep[i-1]:
			b.WriteString("[...]\n")
		}
	}
	return b.String()
}

// reportSkipped prints the skipped tests, grouped by what the machine lacks, and how to install it.
// Each line of the record has what is missing, a tab and the test.
func reportSkipped(out io.Writer, record io.Reader) error {
	tests := make(map[string][]string)
	lines := bufio.NewScanner(record)
	for lines.Scan() {
		missing, test, _ := strings.Cut(lines.Text(), "\t")
		tests[missing] = append(tests[missing], test)
	}

	if len(tests) == 0 {
		return lines.Err()
	}
	fmt.Fprintln(out, "\nSkipped, because this machine lacks")
	for _, missing := range slices.Sorted(maps.Keys(tests)) {
		slices.Sort(tests[missing])
		fmt.Fprintf(out, "  %s: %s\n", missing, strings.Join(slices.Compact(tests[missing]), ", "))
	}
	fmt.Fprintln(out, "To run them too, install the tools as root: make tools")
	return lines.Err()
}
