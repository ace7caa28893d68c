package editcheck

import (
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	large := "a: " + strings.Repeat("x", MaxYAML)
	for _, c := range []struct {
		name, old, edited string
		line              int
		says              string // a part of the warning; "": there is none
	}{
		{"/a.json", "{}", `{"a": 1}`, 0, ""},
		{"/a.JSON", "7", "[1,\n]", 2, "not valid JSON: line 2"},
		{"/new.json", "", "{", 1, "JSON"},
		{"/template.json", "{{.a}}", "{{.b}}", 0, ""},
		{"/a", ` {"a": 1}`, `{"a": 1,}`, 1, "JSON"}, // which YAML allows
		{"/a.yaml", `{"a": 1}`, "a: 1", 0, ""},
		{"/a.yml", "a: 1", "a: 1\n b: 2\n", 2, "not valid YAML: line 2"},
		{"/a.yaml", "a: 1", "a:\r\n\tb: 2\r\n", 2, "YAML"},
		{"/a.yaml", "a: 1", "a: 1\nb: \"open\nc: 3\n", 3, "from line 2"},
		{"/a.yaml", "a: 1", "a: 1\n---\nb: [\n", 3, "YAML"},
		{"/a.yaml", "a: 1", "a:\n  b: 1\n  'b': 2\n", 3, `the key "b" is repeated`},
		{"/a.yaml", "a: 1", "a: 1\nb: *none\n", 2, "YAML"},
		{"/a.yaml", "a: 1", "a: &x {b: !Ref c}\nd: {<<: *x, b: b}\n1: a\n'1': a\n---\na: 1", 0, ""},
		{"/a.yaml", "a: 1", strings.Repeat("[", 20_000), 1, "YAML"},
		{"/a.yaml", large, large + "y", 0, "not checked"},
		{"/new.yaml", "", "a: b: c", 1, "YAML"},
		{"/template.yaml", "a: b: c", "a: b: d", 0, ""},
		{"/a", "# hosts\n- a\n", "- a\nb: 1\n", 2, "YAML"},
		{"/port", "80", "{", 0, ""},
		{"/motd", "hello", "note: see: this", 0, ""},
		{"/a.ini", "[db]\nhost=a\n", "[db]\nhost=b: c: [\n", 0, ""},
		{"/binary", "\x00\xff", "\x01", 0, ""},
		{"/motd", "hello", " \n", 0, "empty"},
		{"/new", "", "\n", 0, ""},
	} {
		got := Check(c.name, []byte(c.old), []byte(c.edited))
		if got.Line != c.line || !strings.Contains(got.Text, c.says) || (got.Text == "") != (c.says == "") {
			t.Errorf("%s from %.60q to %.60q: got %+v, want line %d and %q", c.name, c.old, c.edited, got, c.line, c.says)
		}
	}
}
