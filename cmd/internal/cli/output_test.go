package cli

import (
	"encoding/json"
	"strings"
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

func TestJSONForTerminal(t *testing.T) {
	const reason = "a\u009b2J \u202eb \x7f ü"
	for isTerminal, want := range map[bool]string{true: `"a\u009b2J \u202eb \u007f ü"`, false: `"` + reason + `"`} {
		var out strings.Builder
		var read string
		assert.Equal(t, nil, json.NewEncoder(JSONOutput(&out, isTerminal)).Encode(reason))
		assert.Equal(t, want+"\n", out.String())
		assert.Equal(t, nil, json.Unmarshal([]byte(out.String()), &read))
		assert.Equal(t, reason, read)
	}
}
