package browser

import (
	"testing"

	"github.com/ha/doozer/web"
)

// The pure functions of value.js are tested in a browser.
func TestValueFunctions(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	url := start(t, web.Config{Store: w.Store})
	b := browse(t, url)
	for _, c := range []struct {
		expr string
		exp  any
	}{
		{`printable("")`, []any{}},
		{`printable("plain <b>")`, []any{[]any{"plain <b>", false}}},
		{
			`printable("a\nb\t\r")`,
			[]any{[]any{"a", false}, []any{"↵", true}, []any{"b", false}, []any{"→", true}, []any{`\r`, true}},
		},
		{
			`printable("a\nb\u0085", "\n")`,
			[]any{[]any{"a", false}, []any{"\n", false}, []any{"b", false}, []any{`\x85`, true}},
		},
		{`printable("\u202e👩‍👧 é")`, []any{[]any{`\u202e`, true}, []any{"👩‍👧 é", false}}},
		{`[0, 1023, 1024, 1536, 1 << 20].map(size)`, []any{"0 B", "1023 B", "1.0 KiB", "1.5 KiB", "1.0 MiB"}},
		{
			`[-5, 59, 60, 190, 3600, 90000, 200000].map((s) => ago("2026-01-01T12:00:00Z", Date.parse("2026-01-01T12:00:00Z") + s * 1000))`,
			[]any{"just now", "just now", "1 minute ago", "3 minutes ago", "1 hour ago", "1 day ago", "2 days ago"},
		},
		{`hexDump(new Uint8Array([0, 65, 255]))`, "000000  00 41 ff                                         ·A·"},
		{`hexDump(new Uint8Array(17)).split("\n").length`, 2.0},
		{`hexDump(new Uint8Array(66560)).split("\n").slice(-1)`, []any{"and 1.0 KiB more"}},
	} {
		b.until(`import("/static/value.js").then(({ ago, printable, size, hexDump }) => `+c.expr+`)`, c.exp)
	}
	b.assertClean(url)
}

// The page says that nothing was written only if the status proves it, whatever the text is.
func TestPageKnowsUnknownOutcomes(t *testing.T) {
	t.Parallel()
	url := start(t, web.Config{Store: newWriter(t).Store})
	b := browse(t, url)
	for answer, refused := range map[string]bool{
		`504, "OTHER", "outcome unknown"`: false,
		`504, "OTHER", "outcome unknown: not durable: a quorum of the journals has not saved revision 7 yet"`: false,
		`504, "Gateway Timeout"`:                  false,
		`502, "Bad Gateway"`:                      false,
		`500, "OTHER", "the node made a mistake"`: false,
		`503, "READONLY"`:                         true,
		`412, "REV_MISMATCH"`:                     true,
	} {
		b.until(`import("/static/api.js")
			.then(({ refused, ApiError }) => refused(new ApiError(`+answer+`)))`, refused)
	}
	b.assertClean(url)
}
