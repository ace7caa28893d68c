package main

import (
	"bytes"
	"errors"
	"flag"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
)

func newProgram() *cli.Program { return program(subcmd.NewInvocation(nil, io.Discard, io.Discard)) }

// Every verb explains itself, with an example that begins with it.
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
		assert.Tf(t, len(example) == 2 && strings.Contains(example[1], " "+name),
			"doozer help %s has no example: add an indented line that begins with \"$ \"", name)
	}
}

// The list of verbs names each verb, and each further topic has a text.
func TestHelpListsVerbsAndTopics(t *testing.T) {
	p := newProgram()
	var list bytes.Buffer
	assert.Equal(t, nil, p.Help(&list, nil))
	for _, g := range p.Groups {
		for _, v := range g.Verbs {
			assert.Tf(t, strings.Contains(list.String(), " "+v.Name), "doozer help does not list the verb %s", v.Name)
		}
	}

	for _, topic := range []string{"flags", "exit", "environment"} {
		var out bytes.Buffer
		assert.Equal(t, nil, p.Help(&out, []string{topic}))
		assert.Tf(t, out.Len() > 0, "doozer help %s prints nothing", topic)
	}
}

// A terminal gets one screen, which names only existing verbs. A pipe gets all verbs after it.
func TestFirstHelp(t *testing.T) {
	var piped, short, all bytes.Buffer
	p := newProgram()
	p.Width = 0
	assert.Equal(t, nil, p.Help(&piped, nil))
	p.Width = 80
	assert.Equal(t, nil, errors.Join(p.Help(&short, nil), p.Help(&all, []string{"all"})))

	assert.T(t, strings.Count(short.String(), "\n") < 24 && strings.Contains(short.String(), "doozer help all"), &short)
	assert.T(t, strings.HasPrefix(all.String(), short.String()), &all)
	assert.Equal(t, all.String(), piped.String())
	for _, name := range []string{"lock", "register", "import", "template"} {
		assert.T(t, strings.Contains(short.String(), name) && p.LookupVerb(name) != nil, name)
	}
}

// A flag may stand before the verb: so all that have a flag of one name have it
// with a value, or all without.
func TestFlagsAreAlike(t *testing.T) {
	type use struct {
		command  string
		isSwitch bool
	}
	seen := map[string]use{}
	check := func(command string, flags *flag.FlagSet) {
		flags.VisitAll(func(f *flag.Flag) {
			b, ok := f.Value.(interface{ IsBoolFlag() bool })
			isSwitch := ok && b.IsBoolFlag()
			if first, ok := seen[f.Name]; !ok {
				seen[f.Name] = use{command, isSwitch}
			} else if first.isSwitch != isSwitch {
				t.Errorf("-%s takes a value in only one of %q and %q: rename the new flag, or change its type",
					f.Name, first.command, command)
			}
		})
	}

	p := newProgram()
	check("doozer", p.Flags)
	for _, g := range p.Groups {
		for _, v := range g.Verbs {
			check("doozer "+v.Name, v.Flags)
		}
	}
	assert.T(t, len(seen) > 6)
}

// The manual page in the repository is that of these texts ("make man").
func TestManPage(t *testing.T) {
	p := newProgram()
	page, err := os.ReadFile("../../internal/release/man/doozer.1")
	assert.Equal(t, nil, err)
	assert.T(t, p.ManPage() == string(page), `internal/release/man/doozer.1 is stale: "make man" makes it`)
}

// The page in doc/commands is what "make man" writes.
func TestMarkdownPage(t *testing.T) {
	page, err := os.ReadFile("../../doc/commands/doozer.md")
	assert.Equal(t, nil, err)
	assert.T(t, newProgram().Markdown() == string(page), `doc/commands/doozer.md is stale: "make man" makes it`)
}
