package main

import (
	"bytes"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/internal/settings"
)

// The manual page in the repository is that of these texts ("make man"), and is
// what doozerd prints for it.
func TestManPage(t *testing.T) {
	page, err := os.ReadFile("../../doc/man/doozerd.8")
	assert.Equal(t, nil, err)
	assert.T(t, program().ManPage() == string(page), `doc/man/doozerd.8 is stale: "make man" makes it`)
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
	var there, explained []string
	fs := new(options).flagSet()
	fs.VisitAll(func(f *flag.Flag) {
		if settings.MainName(f) == f.Name {
			there = append(there, f.Name)
		}
	})
	for _, t := range settings.NodeTopics() {
		for _, r := range t.Rows {
			explained = append(explained, r.Name)
		}
	}
	slices.Sort(explained)
	assert.Equal(t, there, explained)
}
