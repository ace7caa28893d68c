package main

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/internal/settings"
)

// The manual page in the repository is that of these texts ("make man"), and is
// what doozerd prints for it.
func TestManPage(t *testing.T) {
	page, err := os.ReadFile("../../internal/release/man/doozerd.8")
	assert.Equal(t, nil, err)
	assert.T(t, program().ManPage() == string(page), `internal/release/man/doozerd.8 is stale: "make man" makes it`)
	var out bytes.Buffer
	assert.Equal(t, 0, run(t.Context(), []string{manArg}, &out, nil))
	assert.Equal(t, string(page), out.String())
}

func TestMarkdownPage(t *testing.T) {
	page, err := os.ReadFile("../../doc/commands/doozerd.md")
	assert.Equal(t, nil, err)
	var out bytes.Buffer
	assert.Equal(t, 0, run(t.Context(), []string{markdownArg}, &out, nil))
	assert.T(t, out.String() == string(page), `doc/commands/doozerd.md is stale: "make man" makes it`)
}

// A person who knows a flag by its earlier name finds that name at the flag.
func TestHelpNamesAliases(t *testing.T) {
	aliases := make(map[string]string)
	for _, topic := range program().Topics {
		for _, item := range topic.Items {
			_, alias, ok := strings.Cut(item.Text, ". Alias: ")
			if ok {
				aliases[alias] = strings.Fields(item.Name)[0]
			}
		}
	}
	assert.Equal(t, map[string]string{
		"-recover": "-data-dir", "-l": "-listen", "-w": "-http", "-a": "-peers", "-c": "-cluster-name",
	}, aliases)
}

// Each flag is explained once, among those that it belongs to.
func TestEachFlagHasItsTopic(t *testing.T) {
	const table = "NodeTopics in cmd/internal/settings/node.go"
	fs := new(options).flagSet()
	hasRow := map[string]bool{}
	for _, topic := range settings.NodeTopics() {
		for _, row := range topic.Rows {
			if f := fs.Lookup(row.Name); f == nil || settings.MainName(f) != row.Name {
				t.Errorf("the row %s has no flag: add one to cmd/doozerd/flags.go, or remove it from %s", row.Name, table)
			}
			if hasRow[row.Name] {
				t.Errorf("the flag -%s has two rows: remove one from %s", row.Name, table)
			}
			hasRow[row.Name] = true
		}
	}
	fs.VisitAll(func(f *flag.Flag) {
		if !hasRow[settings.MainName(f)] {
			t.Errorf("the flag -%s has no row: add {Name: %[1]q} to %s, and run make man", f.Name, table)
		}
	})
}

// A terminal gets one screen. Scripts, such as those for completion, still find all flags after it.
func TestFirstHelp(t *testing.T) {
	var piped, short, all bytes.Buffer
	assert.Equal(t, 0, run(t.Context(), []string{"-help"}, &piped, nil))
	p := program()
	p.Width = 80
	assert.Equal(t, nil, errors.Join(p.Help(&short, nil), p.Help(&all, []string{"all"})))

	assert.T(t, strings.Count(short.String(), "\n") < 24 && strings.Contains(short.String(), helpForAll), &short)
	assert.T(t, strings.HasPrefix(all.String(), short.String()), &all)
	assert.Equal(t, all.String(), piped.String())
	for _, topic := range settings.NodeTopics() {
		for _, row := range topic.Rows {
			assert.Equal(t, 1, strings.Count(piped.String(), "\n  -"+row.Name+" "), row.Name)
		}
	}
}

func TestSubcommandOfOtherServerGetsHint(t *testing.T) {
	for line, hint := range map[string]string{
		"status":                "(doozer status ",
		"validate doozerd.conf": "(doozerd -check -config <file> ",
		"frobnicate":            "(doozerd help all ",
	} {
		var errs bytes.Buffer
		assert.Equal(t, 2, run(t.Context(), strings.Fields(line), nil, &errs), line)
		assert.T(t, strings.Contains(errs.String(), hint), errs.String())
	}
}
