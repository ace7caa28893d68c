package planted

import (
	"testing"

	"github.com/bmizerany/assert"
)

// TestParse tests each kind of line in a list of bugs, and wrong lines.
func TestParse(t *testing.T) {
	g, err := Parse("part P\n\nbug  b 1\nrule r 1\nquick\ntest TestX\nin   a/b.go\n-\told {\n-\n-x\n+new\nin   c.go\n-gone\n\nbug b2\n")
	assert.Equal(t, nil, err)
	assert.Equal(t, Group{"P", []Bug{
		{Name: "b 1", Rule: "r 1", Quick: true, Script: "TestX", Edits: []Edit{
			{"a/b.go", []string{"\told {", "", "x"}, []string{"new"}}, {"c.go", []string{"gone"}, nil},
		}},
		{Name: "b2"},
	}}, g)
	for _, text := range []string{"rule r", "bug b\n-x", "bug b\nin a.go\nwhat", "in a.go"} {
		_, err := Parse(text)
		assert.NotEqual(t, nil, err, text)
	}
}
