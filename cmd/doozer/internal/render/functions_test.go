package render

import (
	"strings"
	"testing"
	"text/template"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
)

// rendered returns the text of a template, or its error.
func rendered(t *testing.T, l *Files, text string) string {
	t.Helper()
	tmpl, err := template.New("t").Funcs(templateFunctions(l)).Parse(text)
	assert.Equal(t, nil, err, text)
	var out strings.Builder
	if err := tmpl.Execute(&out, nil); err != nil {
		return err.Error()
	}
	return out.String()
}

// Numbers of JSON keep their digits, and can be compared, formatted and tested like those that
// text/template knows.
func TestTemplateNumbers(t *testing.T) {
	value := `{"max":1048576,"id":9007199254740993,"next":9007199254740994,"version":1.10,"tiny":1e-7,"neg":-5,"zero":0,"none":0.0,` +
		`"huge":123456789012345678901234567890,"list":[2592000,"x",null,true,{"deep":1000000}]}`
	l := &Files{needed: "/**", files: map[string]client.File{"/j": {Path: "/j", Value: []byte(value)}}}
	for text, want := range map[string]string{
		`{{.max}} {{.id}} {{.huge}} {{.version}} {{.tiny}} {{.neg}} {{.zero}} {{.none}}`:                        "1048576 9007199254740993 123456789012345678901234567890 1.10 1e-7 -5 0 0.0",
		`{{.list}} {{(index .list 4).deep}}`:                                                                    "[2592000 x <nil> true map[deep:1000000]] 1000000",
		`{{printf "%.0f %d %s %v %8v|%.2f|%g" .max .max .max .max .neg .version .max}}`:                         "1048576 1048576 1048576 1048576       -5|1.10|1.048576e+06",
		`{{print .id}} {{println .huge}}`:                                                                       "9007199254740993 123456789012345678901234567890\n",
		`{{if .zero}}yes{{else}}no{{end}} {{if .none}}yes{{else}}no{{end}} {{if .neg}}yes{{end}} {{not .zero}}`: "no no yes true",
		`{{eq .max 1048576}} {{eq .max 1048576.0}} {{eq .version 1.1}} {{eq .zero 0 1}} {{eq .max 1 2}}`:        "true true true true false",
		`{{eq .id .next}} {{lt .id .next}} {{ge .id .next}} {{ne .id .next}} {{gt .huge .id}}`:                  "false true false true true",
		`{{lt .max 5}} {{le .neg 5.5}} {{eq "a" "b" "a"}} {{lt 1 2}} {{ne true false}}`:                         "false true true true true",
	} {
		assert.Equal(t, want, rendered(t, l, `{{with json (getv "/j")}}`+text+`{{end}}`), text)
	}

	for text, why := range map[string]string{
		`{{eq 1 "a"}}`:            "incompatible types for comparison",
		`{{eq 1}}`:                "missing argument for comparison",
		`{{json "{} x"}}`:         "after top-level value",
		`{{json "01"}}`:           "after top-level value",
		`{{eq (json "1") "one"}}`: "false",
	} {
		got := rendered(t, l, text)
		assert.T(t, strings.Contains(got, why), text, got)
	}
}

// JSON of which a part would be lost is refused, and the error names the cause.
func TestTemplateRefusesLossyJSON(t *testing.T) {
	for value, why := range map[string]string{
		`{"port":80,"tls":{"port":443,"port":8443}}`: `"port" is a duplicate key`,
		`{"name":"\ud83d"}`:                          `unpaired UTF-16 surrogate (\ud800 to \udfff)`,
		"{\"name\":\"caf\xe9\"}":                     `the text is not valid UTF-8`,
	} {
		l := &Files{needed: "/**", files: map[string]client.File{"/j": {Path: "/j", Value: []byte(value)}}}
		got := rendered(t, l, `{{json (getv "/j")}}`)
		assert.T(t, strings.HasSuffix(got, "error calling json: "+why), got)
	}
}

// The index function finds a file in a directory, whatever other names there are.
func TestTemplateIndex(t *testing.T) {
	l := &Files{needed: "/**", files: map[string]client.File{}}
	for _, path := range strings.Fields("/a /t/a/x /t/a/y/z /t/a-b /t/a.b/x /t/a0 /t/ab/x /t/b /t0/x /u") {
		l.files[path] = client.File{Path: path, Value: []byte(path)}
	}
	for text, want := range map[string]string{
		`{{ls "/t"}} {{lsdir "/t"}} {{ls "/t/a/"}} {{lsdir "/t/a"}} {{ls "/"}} {{ls "/none"}} {{ls "/a"}}`: "[a a-b a.b a0 ab b] [a a.b ab] [x y] [y] [a t t0 u] [] []",
		`{{getvs "/t/a/*"}} {{getvs "/t/a*"}} {{getvs "/a"}} {{getvs "/t/a"}} {{getvs "/t/*/x"}}`:          "[/t/a/x] [/t/a-b /t/a0] [/a] [/t/a/x /t/a/y/z] [/t/a.b/x /t/a/x /t/ab/x]",
		`{{getvs "/**"}}`: "[/a /t/a-b /t/a.b/x /t/a/x /t/a/y/z /t/a0 /t/ab/x /t/b /t0/x /u]",
	} {
		assert.Equal(t, want, rendered(t, l, text), text)
	}
}

// TestTemplateNeeds checks which files a template reads after it has asked for some.
func TestTemplateNeeds(t *testing.T) {
	for text, want := range map[string]string{
		`nothing`:                              "",
		`{{getv "/app/port" "80"}}`:            "/app/port",
		`{{getv "/app/*" "80"}}`:               "",
		`{{exists "/a"}} {{exists "/a"}}`:      "/a",
		`{{getvs "/app/*"}}`:                   "/app/*",
		`{{getvs "/app/*"}} {{gets "/app/*"}}`: "/app/*",
		`{{ls "/app"}} {{exists "/app/x/y"}}`:  "/app/**",
		`{{ls "/app"}} {{exists "/apple"}}`:    "/**",
		`{{exists "/app/web/port"}} {{exists "/app/web-2/port"}} {{exists "/app/db"}}`: "/app/**",
		`{{gets "/a*/**"}} {{exists "/app/web/port"}}`:                                 "/**",
		`{{exists (print "/app/" (getv "/name" "x"))}}`:                                "/**",
	} {
		l, tries := &Files{}, 0
		for strings.Contains(rendered(t, l, text), errNotLoaded.Error()) {
			tries++
			assert.T(t, tries < 5, text)
		}
		assert.Equal(t, want, l.needed, text)
	}
}
