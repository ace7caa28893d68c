package render

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// withWords returns a template whose dot is the YAML of /words.
func withWords(text string) string {
	return `{{$s := "a-b"}}{{with fromYaml (getv "/words") -}}` + "\n" + text + "{{end}}"
}

func TestLikelyMistakesFail(t *testing.T) {
	for text, want := range map[string]string{
		`{{if .debug}}x{{end}}`:                              "t:2:5: the unquoted YAML value no is a string",
		`{{with .gzip}}x{{end}}`:                             "YAML value Off",
		`{{if 0}}{{else if .debug | default false}}x{{end}}`: "YAML value no",
		`{{if or .debug 0}}x{{end}}`:                         "YAML value no",
		`{{if and .debug 1}}x{{end}}`:                        "YAML value no",
		`{{if and 1 .debug}}x{{end}}`:                        "YAML value no",
		`{{not .debug}}`:                                     "YAML value no",
		`{{.debug | not}}`:                                   "YAML value no",

		`{{if index . "debug"}}x{{end}}`: "YAML value no",

		`{{$s | contains .land}}`:   "use hasText",
		`{{$s | replace "--" "-"}}`: "use replaceAll",
		`{{$s | split "::"}}`:       "use splitList",
		`{{ls "/app" | join ","}}`:  "use joinList",
		`{{join "," (ls "/app")}}`:  "wrong type",
	} {
		tmpl, err := Parse("t", withWords(text), sampleFiles())
		if err == nil {
			_, err = tmpl.Execute(nil)
		}
		assert.T(t, strings.Contains(fmt.Sprint(err), want), text, err)
	}
}

func TestRightTextsWarnAtMostOnce(t *testing.T) {
	for _, c := range []struct{ text, output, warning string }{
		{`{{with $g := .gzip}}{{$g}}{{end}} {{with .gzip}}{{.}}{{end}}`, "Off Off", ""},
		{`{{if and .land .tagged .tls "no" (eq .debug "no")}}{{or .gzip "on"}}{{end}}`, "Off", ""},
		{`{{and 0 .missing 1}} {{not nil}} {{if index . "missing"}}x{{end}}`, "0 true ", ""},

		{`{{contains $s "a"}} {{contains "a-b,c" $s}} {{split $s "-"}} {{split "a-b" "-"}}`, "true true [a b] [a b]", ""},
		{`{{replace $s "-" "_"}} {{replace "//HOST" "HOST" $s}} {{$s | replaceAll "b" "c"}}`, "a_b //a-b a-c", ""},
		{`{{contains "xa-by" $s}} {{split "1a-b2" $s}} {{hasPrefix $s "a-b-c"}}`, "true [1 2] true", ""},
		{`{{$a := "a"}}{{contains $a $s}} {{hasPrefix $s $a}}`, "false false", ""},

		{`{{getvs "/app/db"}} {{getvs "/app/db/port"}} {{getvs "/app/d"}}`, "[5432 no] [5432] []", ""},
		{`{{service "a.b"}} {{service "db"}} {{service "eu.web"}} {{service "/services/c.web"}}`, "[10.0.0.2:80] [] [] []", ""},
		{`{{len (service "web")}} {{len (service "web")}}`, "2 2", "/services/web/c is left out"},

		{`{{join (json "null") ","}}`, "", "a null or missing list"},
		{`{{json "null" | joinList ","}}`, "", "a null or missing list"},
		{`{{join (json "[]") ","}}{{join (ls "/none") ","}}`, "", ""},
	} {
		tmpl, err := Parse("t", withWords(c.text), sampleFiles())
		assert.Equal(t, nil, err, c.text)
		for _, want := range []string{c.warning, ""} {
			output, err := tmpl.Execute(nil)
			assert.Equal(t, nil, err, c.text)
			assert.Equal(t, c.output, string(output), c.text)
			got := tmpl.NewWarnings()
			if len(got) != min(len(want), 1) || !strings.Contains(fmt.Sprint(got), want) {
				t.Errorf("%s: got the warnings %q, want %q", c.text, got, want)
			}
		}
	}
}

func TestUnknownFunctionsNameOurs(t *testing.T) {
	const help = `"doozer help template" lists all functions`
	for text, want := range map[string]string{
		`{{(key "a" | parseJSON).b}}{{key "b"}}`:              `for key, try {{getv "/a"}}; for parseJSON, try {{fromJson .Value}}; ` + help,
		`{{define "d"}}{{divide 2 4}}{{end}}{{template "d"}}`: "try {{div 10 2}}, in this order; " + help,
		`{{secret "a"}}`: `function "secret" not defined; ` + help,
		`{{range}}`:      "missing value for range",
	} {
		_, err := Parse("t", text, sampleFiles())
		assert.T(t, strings.HasSuffix(fmt.Sprint(err), want), text, err)
	}
}

func TestReplacementsWork(t *testing.T) {
	for names, ours := range replacements {
		_, err := executeOnSample(sampleFiles(), `{{with get "/app/db/port"}}{{`+strings.Replace(ours, "/a", "/n", 1)+`}}{{end}}`)
		assert.Equal(t, nil, err, ours)
		for name := range strings.FieldsSeq(names) {
			_, err := Parse("t", "{{"+name+"}}", sampleFiles())
			assert.T(t, strings.Contains(fmt.Sprint(err), ours), name, err)
		}
	}
}
