package cli

import (
	"flag"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func markdownProgram(help string) *Program {
	v := &Verb{Name: "get", Args: "<path>", Brief: "print a file", Help: help, Flags: new(flag.FlagSet)}
	v.Flags.String("o", "", "the `format`: text|json")
	return &Program{
		Name: "prog", Brief: "print", Usage: "<verb>", Flags: NewFlags(),
		Groups: []Group{{Title: "Files:", Verbs: []*Verb{v}}},
	}
}

// A browser shows each character of a help text, and what users type as code.
func TestMarkdownFindsCode(t *testing.T) {
	m := newMarkdownPage(markdownProgram(""))
	for text, want := range map[string]string{
		"Without -ttl, it\n  stays (see -o raw).": "Without `-ttl`, it stays (see `-o raw`).",
		`Prints "<rev> <len>", or <path>.`:        "Prints `<rev> <len>`, or `<path>`.",
		"In a glob, * and ** match; '/**' does.":  "In a glob, `*` and `**` match; `'/**'` does.",
		"The node's DOOZER_URI, the user's -1":    "The node's `DOOZER_URI`, the user's -1",
		`{"op":"del","rev":-1} /ctl/cal.`:         "`{\"op\":\"del\",\"rev\":-1}` `/ctl/cal`.",
		`See "prog get", "prog help flags".`:      "See [`prog get`](#prog-get), [`prog help flags`](#flags).",
		"See " + manualAddress + `etcd.md".`:      "See [etcd.md](../etcd.md).",
		"A name . or .. is wrong":                 "A name . or .. is wrong",
	} {
		assert.Equal(t, want, m.inline(text))
	}
}

func TestMarkdownOfVerb(t *testing.T) {
	const help = "Prints a\nfile.\n\n    $ prog get /a\n      one\n\n    two\n\n- A long\n  item.\n- Another.\n"
	page := markdownProgram(help).Markdown()
	for _, want := range []string{
		"| Files | |\n|---|---|\n| [`get`](#prog-get) | print a file |\n",
		"## Files\n\n### prog get\n\n```\nprog get <path>\n```\n\nPrints a file.\n\n" +
			"```\n$ prog get /a\n  one\n\ntwo\n```\n\n- A long item.\n- Another.\n\n" +
			"| flag | meaning |\n|---|---|\n| `-o <format>` | the format: text\\|json |\n",
	} {
		assert.T(t, strings.Contains(page, want), want, page)
	}
}
