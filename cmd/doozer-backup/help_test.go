package main

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// Every verb explains itself, with an example.
func TestHelp(t *testing.T) {
	t.Setenv("DOOZER_URI", "")
	for _, g := range new(env).program(t.Context()).Groups {
		for _, v := range g.Verbs {
			var out bytes.Buffer
			assert.Equal(t, 0, run(t.Context(), []string{"help", v.Name}, nil, &out, &out))
			text := out.String()
			assert.T(t, strings.HasPrefix(text, "doozer-backup "+v.Name), text)
			assert.T(t, strings.Contains(text, "\n    $ doozer-backup "+v.Name), text)
		}
	}
}

// Without a verb it lists all verbs, as an error.
func TestNoVerb(t *testing.T) {
	var out, errs bytes.Buffer
	assert.Equal(t, exitUsage, run(t.Context(), nil, nil, &out, &errs))
	assert.Equal(t, "", out.String())
	assert.T(t, strings.Contains(errs.String(), "\n    run -d DIR"), errs.String())
}

func TestSubcommandOfOtherToolGetsHint(t *testing.T) {
	p := new(env).program(t.Context())
	for guess, here := range p.Others() {
		assert.T(t, p.LookupVerb(here) != nil, here)
		var out, errs bytes.Buffer
		assert.Equal(t, exitUsage, run(t.Context(), []string{guess, "out.snap"}, nil, &out, &errs), guess)
		assert.T(t, strings.Contains(errs.String(), "is it "+here+"?"), errs.String())
	}
}

func TestManPage(t *testing.T) {
	page, err := os.ReadFile("../../internal/release/man/doozer-backup.1")
	assert.Equal(t, nil, err)
	assert.T(t, new(env).program(t.Context()).ManPage() == string(page),
		`internal/release/man/doozer-backup.1 is stale: "make man" makes it`)
}

func TestMarkdownPage(t *testing.T) {
	page, err := os.ReadFile("../../doc/commands/doozer-backup.md")
	assert.Equal(t, nil, err)
	var out bytes.Buffer
	assert.Equal(t, 0, run(t.Context(), []string{"man", "-markdown"}, nil, &out, os.Stderr))
	assert.T(t, out.String() == string(page), `doc/commands/doozer-backup.md is stale: "make man" makes it`)
}
