package health

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/doc"
)

// declaredCauses reads the causes from the source, so there is no second list to forget.
func declaredCauses(t *testing.T) (causes []Cause) {
	entries, err := os.ReadDir(".")
	assert.Equal(t, nil, err)
	literal := regexp.MustCompile(`= Cause\{(?:"([^"]+)", (runbook \+ )?"([^"]*)"\})?.*`)
	for _, file := range entries {
		if !strings.HasSuffix(file.Name(), ".go") || strings.HasSuffix(file.Name(), "_test.go") {
			continue
		}
		source, err := os.ReadFile(file.Name())
		assert.Equal(t, nil, err)
		for _, m := range literal.FindAllStringSubmatch(string(source), -1) {
			switch name, inRunbook, section := m[1], m[2] != "", m[3]; {
			case name == "":
				t.Errorf(`%s: write %q as = Cause{"name", runbook + "heading"}`, file.Name(), m[0])
			case inRunbook:
				causes = append(causes, Cause{name, runbook + section})
			default:
				causes = append(causes, Cause{name, section})
			}
		}
	}
	return causes
}

// Each cause leads to a heading of the manual, and the reference has its name.
func TestEachCauseHasSteps(t *testing.T) {
	reference, err := fs.ReadFile(doc.Pages, "reference.md")
	assert.Equal(t, nil, err)
	for _, cause := range declaredCauses(t) {
		if cause == causeNone {
			continue
		}
		// An alert names the section as a file, which cannot follow doc.Moved.
		page, anchor, _ := strings.Cut(cause.Section(), "#")
		heading := regexp.MustCompile("(?im)^#+ " + strings.ReplaceAll(anchor, "-", "[ -]") + "$")
		switch text, err := fs.ReadFile(doc.Pages, page); {
		case err != nil:
			t.Errorf("the cause %s names no page of the manual: correct %q in causes.go", cause.Name, cause.Section())
		case !heading.MatchString(strings.ReplaceAll(string(text), "'", "")):
			t.Errorf("the cause %s has no steps: add the section %q to doc/%s",
				cause.Name, strings.ReplaceAll(anchor, "-", " "), page)
		}
		if !strings.Contains(string(reference), "`"+cause.Name+"`") {
			t.Errorf("add the cause `%s` to the list in doc/reference.md#causes-of-doozer-status", cause.Name)
		}
	}
}

// A check that Assess does not call still compiles, so each cause needs a situation that shows it.
func TestEachCauseHasASituation(t *testing.T) {
	reported := map[Cause]bool{}
	for _, s := range situations {
		f := healthy(s.members)
		s.change(&f)
		for _, found := range Assess(f) {
			reported[found.Cause] = true
		}
	}
	for _, cause := range declaredCauses(t) {
		if !reported[cause] {
			t.Errorf("no situation has the cause %s: call its check in Assess in health.go, "+
				"and add a row to situations in health_test.go", cause.Name)
		}
	}
}

// Each fault names the steps of a declared cause, and a cluster that is well names none.
func TestFindingsNameTheirSteps(t *testing.T) {
	declared := declaredCauses(t)
	for _, s := range situations {
		f := healthy(s.members)
		s.change(&f)
		for _, found := range Assess(f) {
			if found.State == Well {
				assert.Equal(t, "", found.Steps())
				continue
			}
			assert.Tf(t, slices.Contains(declared, found.Cause), "declare the cause %q in causes.go", found.Name)
			assert.Equal(t, "doozer help doc/"+found.Section(), found.Steps())
		}
	}
}
