package editcheck

import (
	"fmt"
	"strings"
	"testing"
)

// aliasBomb returns a short YAML text whose aliases stand for 2^60 values.
func aliasBomb() string {
	var text strings.Builder
	text.WriteString("a0: &a0 [x, x]\n")
	for i := range 59 {
		fmt.Fprintf(&text, "a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	return text.String()
}

func TestCheck(t *testing.T) {
	large := "a: " + strings.Repeat("x", 1<<20)
	for _, c := range []struct {
		name, old, edited string
		line              int
		says              string // a part of the warning or notice; "": there is none
	}{
		{"/a.json", "{}", `{"a": 1}`, 0, ""},
		{"/a.JSON", "7", "[1,\n]", 2, "not valid JSON: line 2"},
		{"/new.json", "", "{", 1, "JSON"},
		{"/template.json", "{{.a}}", "{{.b}}", 0, "not checked"},
		{"/repaired.json", "{", "{}", 0, ""},
		{"/utf16.json", "\xff\xfe1\x00", "\xff\xfe2\x00", 0, "not checked"},
		{"/a.json", "\uFEFF{}", "\uFEFF[1]", 0, ""},
		{"/a.json", "\uFEFF{}", "\uFEFF[1\r\n2]", 2, "text is not valid JSON"},
		{"/a.json", "{}", "\uFEFF{}", 1, "byte order mark"},
		{"/a.json", "// \"\n{}", "/* a\n*/ [\"http://a\\\"/*\"] // b", 0, ""},
		{"/a.json", "// a\n{}", "/* a\n*/ [1\n2]", 3, "text is not valid JSON"},
		{"/a.json", "// a\n{}", "{}\n/*/", 2, "text is not valid JSON"},
		{"/a.json", "// a\n{}", "[1,]", 1, "text is not valid JSON"},
		{"/a.json", `["//,]"]`, "{} // a", 1, "text is not valid JSON"},
		{"/a.json", "[1, /**/ ]", "{\"a\": [[],], // b\n}", 0, ""},
		{"/a.json", "[1,]", "[1, // a\n]", 1, "text is not valid JSON"},
		{"/a.json", "// a\r\n{", "// a\r\n{}", 0, ""},
		{"/a.json", "// a\n{}", strings.Repeat("[", 2<<20), 1, "text is not valid JSON"},
		{"/a.json", "// a\n{}", "// a\n[" + strings.Repeat("[1, 2], ", 200_000) + "0]", 0, ""},
		{"/a.json", "// a\n{}", "// cl\xe9, ]\n{}", 0, ""},
		{"/a.json", "// a\n{}", "{} // a\rb\n", 0, ""},
		{"/a.json", "// a\n{}", "// a\r{}", 1, "text is not valid JSON"},
		{"/a.json", `{"a": {{x}},} // b`, `{"a": 1,} // b`, 0, ""},
		{"/a.json", "[1,]", "{ /**/ , }", 1, "text is not valid JSON"},
		{"/a.json", "// a\n{}", "{}\n/* a", 2, "text is not valid JSON"},
		{"/a.json", "[1,]", "[,]", 1, "text is not valid JSON"},
		{"/a.json", "[1,]", "[1,,]", 1, "text is not valid JSON"},
		{"/a.json", "[1,]", `["a\`, 1, "text is not valid JSON"},
		{"/a.json", "\uFEFF// a\n{}", "{", 1, "text is not valid JSON"},
		{"/a.json", "\uFEFF{}", "\uFEFF", 0, "empty"},
		{"/a.json", "{}", "{\"a\": {},\n\"\\u0061\"\n: 1}", 2, `repeats a key: line 2: "a" is also in line 1`},
		{"/a.json", "{}", `{"a": {"a": "a", "b": "}"}, "b": [{"a": 1}, {"a": 1e999}]}`, 0, ""},
		{"/a.json", `{"//": 1, "//": 2}`, `{"//": 1, "//": 3}`, 0, ""},
		{"/a.json", `{"//": 1, "//": 2}`, `{"//": 1, "//": 2, "a": 1, "a": 2}`, 1, `"a" is also`},
		{"/a.json", `{"//": 1, "//": 2}`, `{"//": 1 "//": 2}`, 1, "text is not valid JSON"},
		{"/a.json", ` {"a": 1}`, `{"a": 1,}`, 1, "JSON"}, // which YAML allows
		{"/a.yaml", `{"a": 1}`, "a: 1", 0, ""},
		{"/a.yml", "a: 1", "a: 1\n b: 2\n", 2, "not valid YAML: line 2"},
		{"/a.yaml", "a: 1", "a:\r\n\tb: 2\r\n", 2, "YAML"},
		{"/a.yaml", "a: 1", "a: 1\nb: \"open\nc: 3\n", 3, "from line 2"},
		{"/a.yaml", "a: 1", "a: 1\n---\nb: [\n", 3, "YAML"},
		{"/a.yaml", "a: 1", "a:\n  b: 1\n  'b': 2\n", 3, `"b" is also in line 2`},
		{"/a.yaml", "a: 1", "a: 1\nb: *none\n", 2, "YAML"},
		{"/a.yaml", "a: 1", "a: &x {b: !Ref c}\nd: {<<: *x, b: b}\n1: a\n'1': a\n---\na: 1", 0, ""},
		{"/a.yaml", "a: 1", strings.Repeat("[", 20_000), 1, "YAML"},
		{"/a.yaml", large, large + "y", 0, ""},
		{"/a.yaml", large, large + "\nb: [", 2, "text is not valid YAML"},
		{"/a.yaml", "a: 1", aliasBomb(), 0, ""},
		{"/new.yaml", "", "a: b: c", 1, "YAML"},
		{"/template.yaml", "a: b: c", "a: b: d", 0, "not checked"},
		{"/a.yaml", large, "a: b: c", 1, "text is not valid YAML"},
		{"/template.yaml", "a: b: c", "a: 1\na: 2", 0, "not checked"},
		{"/a.yaml", "\uFEFFa: 1", "\uFEFFa: b: c", 1, "text is not valid YAML"},
		{"/a.yaml", "a: 1", "%YAML 1.2\n---\na: 1", 0, ""},
		{"/a.yaml", "%YAML 1.2\n---\na: 1", "%YAML 1.2\n---\na: b: c", 3, "text is not valid YAML"},
		{"/a.yaml", "a: 1", "a: &a {}\nb: {<<: *a, <<: *a}", 0, ""},
		{"/a.yaml", "a: &a {}\nb: {<<: *a, <<: *a}", "a: b: c", 1, "text is not valid YAML"},
		{"/a.yaml", "a: 1\na: 2", "a: 1\na: 3", 0, ""},
		{"/a.yaml", "a: 1\na: 2", "a: 1\na: b: c", 2, "text is not valid YAML"},
		{"/a.yaml", "a: 1", "\uFEFF%YAML 1.2\n---\na: 1", 0, ""},

		// Only the extension says that a file is JSON or YAML.
		{"/hosts", `{"host":"a"}`, "{\"host\":\"a\"}\n{\"host\":\"b\"}", 0, ""},
		{"/hosts.jsonl", `{"host":"a"}`, "{\"host\":\"a\"}\n{\"host\":\"b\"}", 0, ""},
		{"/address", "[]", "[::1]:80", 0, ""},
		{"/data", "a: 1", "a: b: c", 0, ""},
		{"/binary", "\x00\xff", "\x01", 0, ""},
		{"/motd", "hello", " \n", 0, "empty"},
		{"/new", "", "\n", 0, ""},
	} {
		got := Check(c.name, []byte(c.old), []byte(c.edited))
		said, other := got.Text, got.Notice
		if c.says == "not checked" {
			said, other = other, said
		}
		if got.Line != c.line || !strings.Contains(said, c.says) || (said == "") != (c.says == "") || other != "" {
			t.Errorf("%s from %.60q to %.60q: got %+v, want line %d and %q", c.name, c.old, c.edited, got, c.line, c.says)
		}
	}
}

func TestCheckFile(t *testing.T) {
	for _, c := range []struct {
		name, text string
		want       Kind // 0: no problem
	}{
		{"/a.json", `{"a": 1}`, 0},
		{"/a.json", "", InvalidJSON},
		{"/a.json", "\uFEFF{}", InvalidJSON},
		{"/a.json", "{} // a", InvalidJSON},
		{"/a.json", `{"a": 1, "a": 1}`, RepeatedKey},
		{"/a.yaml", "", 0},
		{"/a.YML", "a: b: c", InvalidYAML},
		{"/a.yaml", "a: 1\na: 1", RepeatedKey},
		{"/a.yaml", "a: " + strings.Repeat("x", 1<<20) + ": c", InvalidYAML},
		{"/a", "{", 0},
	} {
		if got := CheckFile(c.name, []byte(c.text)); (got == nil) != (c.want == 0) || got != nil && got.Kind != c.want {
			t.Errorf("%s with %.60q: got %v, want kind %d", c.name, c.text, got, c.want)
		}
	}
}
