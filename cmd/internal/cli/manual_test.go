package cli

import (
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
