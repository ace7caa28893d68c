package model_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// memoryLimit is in MiB. A search that needs more fails as incomplete.
const memoryLimit = 5600

var (
	constantPattern  = regexp.MustCompile(`(?m)^#define (\w+) (\d+)\b`)
	violationPattern = regexp.MustCompile(`assertion violated holds(\w+)`)
	statesPattern    = regexp.MustCompile(`(\S+) states, stored`)
	stepPattern      = regexp.MustCompile(`(?m)^(host|cluster|the) .*\n`)
	cutShortPattern  = regexp.MustCompile(`Search not completed|too small|MEMLIM|out of memory`)
)

// verifier is the program that spin generates from the model.
type verifier struct {
	dir       string
	source    string         // of all Promela files
	constants map[string]int // in source, by name
}

// result is the outcome of a search.
type result struct {
	violated string // a property; "": the search was exhaustive, and all have held
	states   string
	steps    string // that lead to the violation
}

// buildVerifier compiles the model in a temporary folder.
func buildVerifier(t *testing.T) *verifier {
	t.Helper()
	testenv.NeedsTool(t, "spin", "gcc")
	v := &verifier{dir: t.TempDir(), constants: map[string]int{"": 0}}

	names, err := filepath.Glob("*.pml")
	assert.Equal(t, nil, err)
	for _, name := range names {
		text, err := os.ReadFile(name)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, os.WriteFile(filepath.Join(v.dir, name), text, 0o600))
		v.source += string(text)
	}
	for _, m := range constantPattern.FindAllStringSubmatch(v.source, -1) {
		v.constants[m[1]], err = strconv.Atoi(m[2])
		assert.Equal(t, nil, err)
	}

	// The model resets its variables itself (-o1, -o2), and has only one process (NOREDUCE).
	v.run(t, nil, "spin", "-o1", "-o2", "-a", "recovery.pml")
	v.inlineBoundsChecks(t)
	v.run(t, nil, "gcc", "-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-DNOFAIR", fmt.Sprint("-DMEMLIM=", memoryLimit),
		"-o", "pan", "pan.c")
	return v
}

// inlineBoundsChecks makes the verifier compare each index in place. Spin calls a function for
// that, which takes about half of a search's time.
func (v *verifier) inlineBoundsChecks(t *testing.T) {
	t.Helper()
	const (
		call    = "Boundcheck(x, y, II, tt, t)"
		inline  = "({ unsigned at_ = (x); if (at_ >= (y)) bad_index(); at_; })"
		declare = "static _Noreturn void bad_index(void);\n"
		define  = `static void bad_index(void) { uerror("invalid array index"); exit(1); }`
	)
	path := filepath.Join(v.dir, "pan.c")
	text, err := os.ReadFile(path)
	assert.Equal(t, nil, err)
	source := declare + strings.ReplaceAll(string(text), call, inline) + define
	assert.Equal(t, nil, os.WriteFile(path, []byte(source), 0o600))
}

// run runs a program in the verifier's folder, and returns its output.
func (v *verifier) run(t *testing.T, env []string, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.Env = v.dir, env
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// search visits the states of an instance until one violates a property. It fails the test if the
// search ends early for another reason.
func (v *verifier) search(t *testing.T, in instance) result {
	t.Helper()
	env := v.environment(t, in)
	out := v.run(t, env, "./pan", "-n", "-w22")

	states, violation := statesPattern.FindStringSubmatch(out), violationPattern.FindStringSubmatch(out)
	switch {
	case states != nil && violation != nil:
		steps := stepPattern.FindAllString(v.run(t, env, "./pan", "-S", "-w10"), -1) // a replay stores no states
		return result{violated: violation[1], states: states[1], steps: strings.Join(steps, "")}
	case states == nil || !strings.Contains(out, "errors: 0") || cutShortPattern.MatchString(out):
		t.Fatalf("the search is incomplete:\n%s", out)
	}
	return result{states: states[1]}
}

// environment returns the parameters that instance.pml reads.
func (v *verifier) environment(t *testing.T, in instance) (env []string) {
	t.Helper()
	constant := func(name string) int {
		value, ok := v.constants[name]
		if !ok {
			t.Fatalf("the model does not define %s", name)
		}
		return value
	}

	checks, reach := 0, 0
	for property := range strings.FieldsSeq(in.checks) {
		checks |= constant(property)
	}
	for i, hosts := range strings.Fields(in.reach) {
		reach |= maskOf(hosts) << (8 * i)
	}

	flag := map[bool]int{true: 1}
	for name, value := range map[string]int{
		"hosts": in.hosts(), "group": maskOf(in.group), "target": maskOf(in.target),
		"foundings": in.foundings, "changes": in.changes, "writes": in.writes, "survivors": in.survivors,
		"slow": flag[in.slow], "emptied": in.emptied, "rollbacks": in.rollbacks, "shown": flag[in.shown],
		"forced": in.forced, "declares": flag[in.declares], "restorable": maskOf(in.restorable), "lost": flag[in.lost],
		"checks": checks, "reach": reach, "without": constant(in.without), "goal": constant(in.goal),
	} {
		env = append(env, fmt.Sprint(name, "=", value))
	}
	return env
}

// maskOf returns the bit mask for a set of hosts, such as "012".
func maskOf(hosts string) (mask int) {
	for _, digit := range hosts {
		mask |= 1 << (digit - '0')
	}
	return mask
}
