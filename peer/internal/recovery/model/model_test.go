package model_test

import (
	"flag"
	"maps"
	"regexp"
	"slices"
	"testing"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

var large = flag.Bool("large", false, "check the large instances instead of the small ones")

func TestSpin(t *testing.T) {
	testenv.SkipIfRace(t)
	testenv.SkipIfShort(t)
	v := buildVerifier(t)

	if *large {
		forEach(t, "holds", largeInstances, v.checkHolds)
		forEach(t, "with", counterexamples, v.checkHolds) // so only the missing rule causes them
		return
	}

	forEach(t, "holds", smallInstances, v.checkHolds)
	forEach(t, "without", counterexamples, func(t *testing.T, rule string, in instance) {
		in.without = rule
		v.checkViolates(t, in, in.checks)
	})
	forEach(t, "outside", brokenAssumptions, func(t *testing.T, _ string, in instance) {
		v.checkViolates(t, in, in.checks)
	})
	forEach(t, "reaches", goals, func(t *testing.T, goal string, in instance) {
		in.goal = goal
		v.checkViolates(t, in, "Unreached")
	})

	for _, m := range regexp.MustCompile(`\boff\(([A-Z]\w+)\)`).FindAllStringSubmatch(v.source, -1) {
		_, ok := counterexamples[m[1]]
		if !ok {
			t.Errorf("the rule %s has no counterexample", m[1])
		}
	}
}

// forEach runs a subtest for each instance.
func forEach(t *testing.T, kind string, instances map[string]instance, check func(*testing.T, string, instance)) {
	t.Run(kind, func(t *testing.T) {
		for _, name := range slices.Sorted(maps.Keys(instances)) {
			t.Run(name, func(t *testing.T) { check(t, name, instances[name]) })
		}
	})
}

func (v *verifier) checkHolds(t *testing.T, _ string, in instance) {
	if in.checks == "" {
		in.checks = allProperties
	}
	r := v.search(t, in)
	if r.violated != "" {
		t.Fatalf("%s is violated:\n%s", r.violated, r.steps)
	}
	t.Logf("%s states", r.states)
}

func (v *verifier) checkViolates(t *testing.T, in instance, property string) {
	r := v.search(t, in)
	if r.violated == "" || r.violated != property {
		t.Fatalf("after %s states %q is violated, want %q\n%s", r.states, r.violated, property, r.steps)
	}
	t.Logf("%s is violated after %s states:\n%s", property, r.states, r.steps)
}
