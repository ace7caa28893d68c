package main

import (
	"bytes"
	"flag"
	"io"
	"os"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/internal/cli"
)

func newProgram() *cli.Program { return newInvocation(nil, io.Discard, io.Discard).program() }

// Every verb explains itself, with an example that begins with it, in lines that
// fit on a screen.
func TestHelpHasExamples(t *testing.T) {
	p := newProgram()
	names := []string{"help", "man"}
	for _, g := range p.Groups {
		for _, v := range g.Verbs {
			names = append(names, v.Name)
		}
	}

	for _, name := range names {
		var out bytes.Buffer
		assert.Equal(t, nil, p.Help(&out, []string{name}))
		assert.T(t, strings.HasPrefix(out.String(), "doozer "+name), name)
		example := strings.SplitN(out.String(), "\n    $ ", 2)
		assert.T(t, len(example) == 2 && strings.Contains(example[1], " "+name), name)
		fits(t, name, out.String(), 80)
	}
}

// The list of verbs is one screen of 80 by 50, which the prompt is on as well.
func TestHelpFitsOnAScreen(t *testing.T) {
	p := newProgram()
	var out bytes.Buffer
	assert.Equal(t, nil, p.Help(&out, nil))
	fits(t, "doozer help", out.String(), 80)
	assert.T(t, strings.Count(out.String(), "\n") < 50, strings.Count(out.String(), "\n"))
	for _, topic := range []string{"flags", "exit", "environment"} {
		var out bytes.Buffer
		assert.Equal(t, nil, p.Help(&out, []string{topic}))
		fits(t, topic, out.String(), 80)
	}
}

func fits(t *testing.T, what, text string, width int) {
	for line := range strings.Lines(text) {
		assert.T(t, utf8.RuneCountInString(line) <= width+1, what, line)
	}
}

// A flag may stand before the verb: so all that have a flag of one name have it
// with a value, or all without.
func TestFlagsAreAlike(t *testing.T) {
	seen := map[string]bool{}
	check := func(f *flag.Flag) {
		b, ok := f.Value.(interface{ IsBoolFlag() bool })
		isSwitch := ok && b.IsBoolFlag()
		first, ok := seen[f.Name]
		assert.T(t, !ok || first == isSwitch, f.Name)
		seen[f.Name] = isSwitch
	}

	p := newProgram()
	p.Flags.VisitAll(check)
	for _, g := range p.Groups {
		for _, v := range g.Verbs {
			v.Flags.VisitAll(check)
		}
	}
	assert.T(t, len(seen) > 6)
}

// The manual page in the repository is that of these texts ("make man").
func TestManPage(t *testing.T) {
	p := newProgram()
	page, err := os.ReadFile("../../doc/man/doozer.1")
	assert.Equal(t, nil, err)
	assert.T(t, p.ManPage() == string(page), `doc/man/doozer.1 is stale: "make man" makes it`)
}
