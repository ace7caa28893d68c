package cli

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestPrintable(t *testing.T) {
	for _, ordinary := range []string{"", "10.0.0.1:80", `{"a": "b\n"}`, "tab\tand späce", "日本語 👩‍🚒", "a\u00a0b"} {
		assert.Equal(t, ordinary, PrintableValue(ordinary))
		assert.Equal(t, ordinary, PrintableText(ordinary))
	}
	for text, want := range map[string][2]string{
		"a\n27 b":         {`"a\n27 b"`, "a\n27 b"},
		"a\r":             {`"a\r"`, `a\r`},
		"\x1b[2J":         {`"\x1b[2J"`, `\x1b[2J`},
		"\u009b2J":        {`"\u009b2J"`, `\u009b2J`},
		"\x9b2J":          {`"\x9b2J"`, `\x9b2J`},
		"a\u2028b\x7f":    {`"a\u2028b\x7f"`, `a\u2028b\x7f`},
		"\u202eabc\x00 ä": {`"\u202eabc\x00 ä"`, `\u202eabc\x00 ä`},
	} {
		assert.Equal(t, want[0], PrintableValue(text))
		assert.Equal(t, want[1], PrintableText(text))
	}
}
