package cli

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestSectionOf(t *testing.T) {
	const (
		inner = "### Inner\n```sh\n# a comment\n```\n"
		first = "## A node's `-a`\ntext\n" + inner
		last  = "## Last\nend\n"
		page  = "# Title\n" + first + last
	)
	for anchor, want := range map[string]string{
		"title": page, "a-nodes--a": first, "inner": inner, "last": last, "a-comment": "",
	} {
		assert.Equal(t, want, sectionOf(page, anchor), anchor)
	}
}

func TestAlignTables(t *testing.T) {
	long := strings.Repeat("x", maxCell+1)
	assert.Equal(t, `| no table |
| a      | time | c |
| ------ | ---: | --- |
| x \| y | 1 µs | text |
|        | 2    |  |
| `+long+` | 3 | z |
`, alignTables(`| no table |
| a | time | c |
|---|---:|---|
| x \| y | 1 µs | text |
| | 2 | |
| `+long+` | 3 | z |
`))
}

func TestOnlyProseIsWrapped(t *testing.T) {
	const fixed = "# one two three\n\n    one two three\n| one two three |\n```\none two three\n```\n"
	const page = fixed + "one two three\n1. one two three\n"
	assert.Equal(t, fixed+"one two\nthree\n1. one two\n   three\n", wrapProse(page, 10))
	assert.Equal(t, page, wrapProse(page, 0))
}
