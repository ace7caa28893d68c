//go:build linux

package release

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

var (
	// lessonCommand matches a command of a lesson, and the first line of its output if the page shows it.
	lessonCommand = regexp.MustCompile(`(?m)^    (?:\$ (.*)(?:\n    ([^$\n].*))?|((?:doozer|sudo|ssh) .*))$`)

	// differsPerCluster matches the parts of a printed output that stand for any text: an ellipsis, an id,
	// and the node that the backup has chosen.
	differsPerCluster = regexp.MustCompile(`…|\b[A-Z2-7]{16}\b|by way of \S+`)

	// printedFailure matches the output of a command that exits with an error.
	printedFailure = regexp.MustCompile(`^(doozer|no): `)
)

// typeLesson types all commands of a page in the cluster of the guide, and compares their exit status and
// the first line of their output with the page.
func (h hosts) typeLesson(t *testing.T, name string) {
	testenv.NeedsTool(t, "script")
	page, err := os.ReadFile("../../doc/" + name)
	assert.Equal(t, nil, err)
	steps := lessonCommand.FindAllStringSubmatch(string(page), -1)
	assert.T(t, len(steps) > 0, name)
	for _, step := range steps {
		switch line, shown := step[1]+step[3], step[2]; {
		case strings.Contains(line, "journalctl"):
			h.awaitAtSomeNode(line)
		case line == "doozer status": // only a terminal gets the summary, and a dumb one gets no colors
			h.awaitLine("TERM=dumb script -qec '"+line+"' /dev/null", shown)
		case shown == "":
			h.expect(true, line, "")
		default:
			h.expectLine(t, line, shown)
		}
	}
}

// linePattern matches an output that contains a line of a page. The widths of columns may differ.
func linePattern(shown string) *regexp.Regexp {
	parts := differsPerCluster.Split(strings.Join(strings.Fields(shown), " "), -1)
	for i, part := range parts {
		parts[i] = strings.ReplaceAll(regexp.QuoteMeta(part), " ", " +")
	}
	return regexp.MustCompile("(?m)^" + strings.Join(parts, ".+") + "$")
}

// awaitLine repeats a command until it prints a line of a page.
func (h hosts) awaitLine(command, shown string) {
	var out string
	defer func() { h.at[firstHost].t.Logf("$ %s\n%s", command, out) }()
	h.at[firstHost].until(command+" prints "+shown, func() bool {
		out, _ = h.try(command)
		return linePattern(shown).MatchString(out)
	})
}

// expectLine runs a command that has to print a line of a page, and to fail only if that line is an error.
// It repeats the command only after a stall of the machine.
func (h hosts) expectLine(t *testing.T, command, shown string) {
	t.Helper()
	assert.Equal(t, nil, h.meter.Repeat(t, func() error {
		out, err := h.try(command)
		t.Logf("$ %s\n%s", command, out)
		if !linePattern(shown).MatchString(out) || printedFailure.MatchString(shown) != (err != nil) {
			return fmt.Errorf("%s: the page has %q, and the output, with the error %v, is %q", command, shown, err, out)
		}
		return nil
	}))
}

// checkBackupMetrics opens the backup's port for Prometheus with the flag that operations.md names.
func (h hosts) checkBackupMetrics(t *testing.T) {
	page, err := os.ReadFile("../../doc/operations.md")
	assert.Equal(t, nil, err)
	step := regexp.MustCompile("add `(-listen (\\S+))` to .*`(BACKUP_FLAGS=)` in `(\\S+)`, and run `(sudo .+?)`").
		FindStringSubmatch(string(page))
	assert.T(t, step != nil, "operations.md does not say how to open the backup's port")
	flag, addr, variable, file, restart := step[1], step[2], step[3], step[4], step[5]
	h.at[backupHost].mustRun("sed", "-i", "/^"+variable+"/s/$/ "+flag+"/", file)
	h.expect(true, "ssh "+backupHost+" "+restart, "")
	h.await("curl -sS http://"+addr+"/metrics", "doozer_backup_verified_timestamp_seconds")
}

// awaitAtSomeNode repeats a command at each node until it succeeds at one of them.
func (h hosts) awaitAtSomeNode(command string) {
	h.at[firstHost].until(command+" succeeds at a node", func() bool {
		return slices.ContainsFunc(nodeHosts, func(addr string) bool {
			_, err := h.try("ssh " + addr + " " + command)
			return err == nil
		})
	})
}
