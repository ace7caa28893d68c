package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/ha/doozer/internal/test/kit/planted"
)

// bench builds and runs mutants.
type bench struct {
	root   string // the module's directory
	starts int    // the number of starting seeds
	limit  int    // the most schedules from each
}

// outcome is the result of a mutant.
type outcome struct {
	found  []int          // the number of schedules for each start that found the bug
	starts int            // the number of starts that were tried
	by     map[string]int // how often each kind of finding occurred
	script bool           // its script found it
}

// tryMutant plants m, and runs schedules from every start until one fails. It stops when half of
// the starts found nothing, because then there is no median.
func (b *bench) tryMutant(ctx context.Context, m *planted.Bug) (*outcome, error) {
	out := &outcome{by: make(map[string]int)}
	dir, err := os.MkdirTemp("", "mutant")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)

	overlay, err := m.WriteOverlay(b.root, dir)
	if err != nil {
		return nil, err
	}

	probe := filepath.Join(dir, "probe")
	if _, err := b.runCommand(ctx, "go", "build", "-overlay", overlay, "-o", probe,
		"./consensus/sim/mutants/probe"); err != nil {
		return nil, err
	}

	for i := range b.starts {
		text, err := b.runCommand(ctx, probe, "-first", fmt.Sprint(1+i*1_000_000), "-count", fmt.Sprint(b.limit))
		if err != nil {
			return nil, err
		}

		out.starts++
		if count, finding, found := strings.Cut(string(text), " "); found {
			schedules, err := strconv.Atoi(count)
			if err != nil {
				return nil, fmt.Errorf("the probe printed %q", text)
			}
			out.found = append(out.found, schedules)
			out.by[findingKind(finding)]++
		}
		if 2*(out.starts-len(out.found)) > b.starts {
			break
		}
	}

	if m.Script != "" {
		out.script, err = b.runScript(ctx, overlay, m)
	}
	return out, err
}

// runScript reports whether m's script fails, which is a test of consensus or of the edited package.
// Any other failure is an error.
func (b *bench) runScript(ctx context.Context, overlay string, m *planted.Bug) (bool, error) {
	out, err := b.runCommand(ctx, "go", "test", "-vet=off", "-overlay", overlay, "-run", "^"+m.Script+"$", "./consensus",
		"./consensus/internal/detector", "./consensus/sim", "./"+filepath.Dir(m.Edits[0].File))
	failed := strings.Contains(string(out), "--- FAIL: "+m.Script)
	if err != nil && !failed {
		return false, fmt.Errorf("%w\n%s", err, out)
	}
	return failed, nil
}

// runCommand returns the output of a command in the module's directory, also if that fails.
func (b *bench) runCommand(ctx context.Context, name string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = b.root
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s: %w\n%s", filepath.Base(name), err, exit.Stderr)
	}
	return out, err
}

// findingKind returns the kind of a schedule's error.
func findingKind(err string) string {
	if _, after, ok := strings.Cut(err, "ms: "); ok && strings.HasPrefix(err, "at ") {
		err = after
	}
	kind, _, _ := strings.Cut(err, ":")
	switch kind {
	case "agreement", "validity", "order", "stale read", "linearizability", "watch", "tree", "liveness", "storm",
		"hang":
		return kind
	case "panic":
		if strings.HasPrefix(err, "panic: consensus:") {
			return "assertion"
		}
		return "crash"
	}
	return "conduct"
}
