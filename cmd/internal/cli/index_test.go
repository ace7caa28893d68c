package cli

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/bmizerany/assert"
)

func programWithIndex() *Program {
	p := programWithManual()
	p.Manual = fstest.MapFS{
		"README.md": {Data: []byte("# Manual\nOn call? [Repairs](a.md)\n" +
			"## Lessons\n| | page | about |\n|---:|---|---|\n| 1 | [Start](../README.md) | build |\n" +
			"| 2 | [Z](z.md) | `put` and get |\n| 3 | [Y](y.md) | locks |\n" +
			"## Look-up\n| | |\n|---|---|\n| [News](../NEWS.md), [A](a.md) | also see [B](b.md) |\n| [Z](z.md) | again |\n")},
		"a.md": {Data: []byte("# Repairs\n")},
		"b.md": {Data: []byte("# Forgotten\n")},
		"y.md": {Data: []byte("# Next steps\n")},
		"z.md": {Data: []byte("# First steps\n")},
	}
	return p
}

func TestManualFollowsItsIndex(t *testing.T) {
	var out strings.Builder
	assert.Equal(t, nil, programWithIndex().Help(&out, []string{"manual"}))
	_, list, _ := strings.Cut(out.String(), "\n")
	assert.Equal(t, `
Lessons:
  doc/z.md  2. First steps
  doc/y.md  3. Next steps

Look-up:
  NEWS.md   News
  doc/a.md  Repairs

Further pages:
  doc/b.md  Forgotten
`, list)
}

func TestTutorialHasTheNumberedPages(t *testing.T) {
	for _, words := range []string{"tutorial", "Getting started", "how do I get started?", "quick-start"} {
		var out strings.Builder
		assert.Equal(t, nil, programWithIndex().Help(&out, []string{words}), words)
		assert.Equal(t, `The tutorial follows the README, which is its page 1. Read it in this order:

  doc/z.md  2. First steps: put and get
  doc/y.md  3. Next steps: locks

Begin with "prog help doc/z.md".
"prog help manual" lists all pages.
`, out.String(), words)
	}
}
