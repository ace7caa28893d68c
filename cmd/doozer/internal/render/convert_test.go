package render

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha/doozer/client"
)

func sampleFiles() *Files {
	bomb := "a0: &a0 [x, x]\n"
	for i := range 40 {
		bomb += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	l := &Files{needed: "/**", files: make(map[string]client.File)}
	for path, value := range map[string]string{
		"/j": `{"zero":0,"id":9007199254740993,"half":0.5,"null":null,"list":["a:1",0,true],"holes":[null],
			"db":{"n":0,"v":1.10,"e":1e7,"s":"007","on":"yes","url":"a?b&c","none":[]}}`,
		"/y": "base: &b {n: 0, v: 1.10}\nprod:\n  <<: *b\n  80: [0x1f, '5', ~, true, 2026-01-02]\n",
		"/n": "010\n", "/binary": "a\xff", "/bom": "\uFEFF", "/bomb": bomb,
		"/words": "debug: no\ngzip: Off\nland: 'no'\ntagged: !!str no\ntls: yes\n",

		"/app/db/port": "5432", "/app/db/tls/on": "no", "/app/db-2": "", "/app/motd": "a\nb\n", "/apple": "x",

		"/services/two/a": "10.0.0.1:80",
		"/services/two/b": `{"host":"10.0.0.2","priority":1,"tags":["us"],"zone":"b"}`,
		"/services/a.b/a": "10.0.0.2:80",
		"/services/web/a": "10.0.0.1:80\n",
		"/services/web/b": `{"host":"2001:db8::1","port":"81","weight":2,"tags":["canary"]}`,
		"/services/web/c": "x; include /etc/passwd",
	} {
		l.files[path] = client.File{Path: path, Value: []byte(value)}
	}
	return l
}

// executeOnSample executes a template whose dot is the data of /j.
func executeOnSample(l *Files, text string) (string, error) {
	tmpl, err := Parse("t", `{{with $c := fromJson (getv "/j")}}`+text+`{{end}}`, l)
	if err != nil {
		return "", err
	}
	out, err := tmpl.Execute(nil)
	return string(out), err
}

func TestDataFunctions(t *testing.T) {
	for _, c := range [][2]string{
		{`{{toJson .db}}`, `{"e":1e7,"n":0,"none":[],"on":"yes","s":"007","url":"a?b&c","v":1.10}`},
		{`{{toJson .null}} {{toJson .zero}} {{toJson (ls "/none")}} {{toPrettyJson .holes}}`, "null 0 [] [\n  null\n]"},
		{`{{toYaml .db}}`, "e: 1.0e+7\n\"n\": 0\nnone: []\n\"on\": \"yes\"\ns: \"007\"\nurl: a?b&c\nv: 1.10"},
		{`l:{{toYaml .list | nindent 2}}|{{indent (add 1 1) .zero}}`, "l:\n  - a:1\n  - 0\n  - true|  0"},
		{`{{(getv "/y" | fromYaml).prod | toJson}}`, `{"80":[31,"5",null,true,"2026-01-02"],"n":0,"v":1.10}`},
		{`{{.id | toYaml | fromYaml}} {{not (fromYaml "0")}} {{fromYaml "" | toJson}}`, "9007199254740993 true null"},
		{`{{getv "/binary" | b64enc}} {{b64enc .zero}} {{b64dec "aGk=\n"}}`, "Yf8= MA== hi"},
		{`{{get "/bom" | b64enc}}`, "77u/"},
		{`{{join .list ","}} {{.list | joinList ";"}} {{join .null ","}}`, "a:1,0,true a:1;0;true "},

		{`{{.port | default 80}} {{default 80 $c.tls.port}} {{(json "{}").a | default 80}}`, "80 80 80"},
		{`{{getv "/none" | default 1}} {{default 1 (getv "/none")}} {{default 1 (.port)}}`, "1 1 1"},
		{`{{.null | default 1}} {{.zero | default 1}} {{add (.db.x | default 1) 1}}`, "1 1 2"},
		{`{{.db.v | default 1}} {{(get "/n").Path | default "x"}} {{(.x | default .db).v}}`, "1.10 /n 1.10"},

		{`{{add .id .zero 1}} {{getv "/n" | mul 2}} {{sub .zero 3}} {{add1 .zero}}`, "9007199254740994 20 -3 1"},
		{`{{div 7 2}} {{mod 7 2}} {{max 1 3 2}} {{min 1 .zero}} {{int -1.9}}`, "3 1 3 0 -1"},
		{`{{addf 0.1 0.2}} {{mulf .half 4e7}} {{divf 1 4}} {{subf .half 0.5 | toJson}}`, "0.3 20000000 0.25 0"},
		{`{{gt (int (getv "/n")) 9}} {{eq (addf .half .half) 1}} {{index .list (sub 1 1)}}`, "true true a:1"},

		{`{{quote "a\"\n" .zero true}} {{.db.v | quote}}`, `"a\"\n" "0" "true" "1.10"`},
		{`{{hasPrefix "a" "ab"}} {{hasPrefix "b" "ab"}} {{"ab" | hasSuffix "b"}}`, "true false true"},
		{`{{tree "/app" | toYaml}}`, "db:\n  port: \"5432\"\n  tls:\n    \"on\": \"no\"\ndb-2: \"\"\nmotd: |\n  a\n  b"},
		{`{{(tree "/app/").db.port}} {{(tree "/").apple}} {{tree "/none" | toJson}}`, "5432 x {}"},

		{`{{getv "/words" | fromYaml | toYaml}}`, "debug: no\ngzip: Off\nland: \"no\"\ntagged: \"no\"\ntls: yes"},
		{`{{fromYaml "on: [n, 'n', 2026-01-02]\n80: 1:30" | toYaml}}`, "80: 1:30\non:\n  - n\n  - \"n\"\n  - 2026-01-02"},
		{`{{(fromYaml "a: &a {on: off}\nb: {<<: *a}").b | toYaml}} {{toYaml "off"}}`, `on: off "off"`},
		{
			`{{with fromYaml "no"}}{{.}} {{eq . "no"}} {{upper .}} {{default 1 .}} {{index (json "{\"no\":2}") .}}{{end}}`,
			"no true NO no 2",
		},

		{`{{with fromYaml "no"}}{{. | upper}} {{printf "%T" .}} {{. | hasPrefix "n"}} {{len .}}{{end}}`, "NO string true 2"},
		{`{{fromYaml "'80': a\n'b c': d" | toYaml}}|{{fromYaml "80: a\n'b: c': d" | toYaml}}`, "\"80\": a\nb c: d|80: a\n'b: c': d"},
		{`{{(fromYaml "a: &a {'on': 1}\nb: {<<: [*a]}").b | toYaml}}`, `"on": 1`},
		{`{{$y := fromYaml "a: b"}}{{$y.port | default 80}} {{range $k, $v := $y}}{{upper $k}}{{upper $v}}{{end}}`, "80 AB"},

		// A template reads the dialects that the checks of a write accept.
		{`{{fromJson "\uFEFF{ // a\r\n\"u\": \"http://b\", /* c */ \"l\": [1,],}" | toJson}}`, `{"l":[1],"u":"http://b"}`},
		{`{{(fromYaml "# a\n%YAML 1.2\n---\nv: '%YAML 1.2'").v}} {{(fromYaml "a: !Ref b").a}}`, "%YAML 1.2 b"},

		{`{{service "web" | withTag "Canary"}} {{service "web" | withoutTag "canary"}}`, "[[2001:db8::1]:81] [10.0.0.1:80]"},
		{`{{$s := service "two"}}{{range withTag "us" $s}}{{.Standby}}{{end}} {{(index $s 1).Standby}}`, "false true"},
		{`{{service "web" | withTag "can" | toJson}}`, "[]"},
		{`{{range service "two"}}{{.Meta.zone | default "-"}}{{index .Meta "zone"}} {{.Warning}};{{end}}`, "- false;bb false;"},
		{`{{service "web" | joinList " "}}`, "10.0.0.1:80 [2001:db8::1]:81"},
		{
			`{{range service "/services/web"}}{{.ID}} {{.Host}} {{.Port}} {{.Weight}} {{.Tags}};{{end}}`,
			"a 10.0.0.1 80 1 [];b 2001:db8::1 81 2 [canary];",
		},
	} {
		if got, err := executeOnSample(sampleFiles(), c[0]); err != nil || got != c[1] {
			t.Errorf("%s: got %q and %v, want %q", c[0], got, err, c[1])
		}
	}
}

func TestYAMLNumbersKeepTheirDigits(t *testing.T) {
	for _, c := range []struct{ digits, json, value string }{
		{"0640", `"0640"`, "416"},
		{"08", `"08"`, "8"},
		{"0000", `"0000"`, "0"},
		{"0o640", "416", "416"},
		{"0x1F", "31", "31"},
		{"1_000", "1000", "1000"},
		{"1e3", "1e3", "1000"},
		{"+1", "1", "1"},
		{".5", "0.5", "0.5"},
		{"0.0", "0.0", "0"},
		{"1.10", "1.10", "1.1"},
	} {
		text := fmt.Sprintf(`{{$y := fromYaml "k: %s"}}{{$y.k}} {{quote $y.k}} {{toYaml $y.k}} {{toYaml $y}} {{toJson $y}} `+
			`{{addf $y.k 0}} {{eq $y.k %s}} {{eq $y.k "%[1]s"}} {{not $y.k}}`, c.digits, c.value)
		want := fmt.Sprintf(`%s %[1]q %[1]s k: %[1]s {"k":%s} %s true true %v`, c.digits, c.json, c.value, c.value == "0")
		if got, err := executeOnSample(sampleFiles(), text); err != nil || got != want {
			t.Errorf("%s: got %q and %v, want %q", c.digits, got, err, want)
		}
	}
}

func TestDataFunctionsRefuseBadInput(t *testing.T) {
	for text, why := range map[string]string{
		`{{add 1 "ten"}}`:              "not a number",
		`{{add 1 ""}}`:                 "not a number",
		`{{addf 1 "1e999999999"}}`:     "not a number",
		`{{add 1 .null}}`:              "null or missing",
		`{{mul 8 .half}}`:              "has a fraction",
		`{{mul .id .id}}`:              "64 bits",
		`{{mulf 1e300 1e300}}`:         "64 bits",
		`{{mod 1 .zero}}`:              "division by zero",
		`{{b64dec "?"}}`:               "illegal base64",
		`{{b64enc .db}}`:               "use toJson",
		`{{indent -1 "a"}}`:            "the width",
		`{{join .holes ","}}`:          "element 0: the value is null",
		`{{join .db ","}}`:             "not a list",
		`{{toYaml (gets "/binary")}}`:  "not UTF-8",
		`{{fromYaml "a: 1\na: 2"}}`:    "already defined",
		`{{fromYaml "a\n---\nb"}}`:     "several documents",
		`{{fromYaml "&a [*a]"}}`:       "contains itself",
		`{{fromYaml (getv "/bomb")}}`:  "excessive aliasing",
		`{{fromJson "[1,\n2 3]"}}`:     "line 2: invalid character",
		`{{join (fromYaml "00") ","}}`: "not a list",
		`{{quote (fromYaml "a: b")}}`:  "use toJson",
		`{{default .port 1}}`:          "no entry for key",
		`{{quote .null}}`:              "null or missing",
		`{{quote .list}}`:              "use toJson",
		`{{tree "/app/*"}}`:            "bad path",
		`{{tree ""}}`:                  "bad path",
		`{{tree "/" | toYaml}}`:        "not UTF-8",
		`{{service ""}}`:               "bad path",
	} {
		if got, err := executeOnSample(sampleFiles(), text); !strings.Contains(fmt.Sprint(err), why) {
			t.Errorf("%s: got %q and %v, want %q", text, got, err, why)
		}
	}
}
