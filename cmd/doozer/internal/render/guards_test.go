package render

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestNullAndPipelines(t *testing.T) {
	execute := func(text string) ([]byte, error) {
		const start = `{{define "d"}}{{.port}}{{end}}{{with json "{\"port\":null,\"zero\":0,\"list\":[null]}"}}`
		parsed, err := Parse("t", start+"\n"+text+"{{end}}", new(Files))
		if err != nil {
			return nil, err
		}
		return parsed.Execute(nil)
	}
	for text, want := range map[string]string{
		`{{or .port 80}} {{.zero}} {{$p := .port}}{{if $p}}x{{end}}{{"<no value>"}}`: "80 0 <no value>",
		`{{"a-b" | replaceAll "-" "_"}} {{replace "a-b" "-" "_"}}`:                   "a_b a_b",
		`{{"a,b" | splitList "," | joinList ";"}} {{"ab" | hasText "b"}}`:            "a;b true",
		`{{if ne (printf "%T" .port) "string"}}other{{end}}`:                         "other",
		`{{if eq (print .port) "true"}}x{{end}}{{print .zero}}`:                      "0",
		`{{$p := printf "%v" .port}}{{if ne $p "<nil>"}}{{$p}}{{end}}`:               "",
		`{{eq (html .port) "1"}} {{replace (print .port) "<nil>" "80"}}`:             "false 80",
		`{{if eq (print .port) "1"}}{{end}}{{"is <nil>" | upper}}`:                   "IS <NIL>",
		`{{$p := print .port}}{{trim " <nil>"}}`:                                     "<nil>",
		`{{index (split (print "h:" .port) ":") 0}}`:                                 "h",
	} {
		got, err := execute(text)
		assert.Equal(t, nil, err, text)
		assert.Equal(t, "\n"+want, string(got))
	}
	for text, says := range map[string]string{
		`{{.port}}`:                             "t:2:2",
		`{{split (printf "h:%v" .port) ":"}}`:   "null or missing",
		`{{slice (print "h:" .port) 1}}`:        "null or missing",
		`{{join (split (print .port) ":") ""}}`: "null or missing",
		`{{$a := print "h:" .port}}{{$a}}`:      "null or missing",
		`{{println .port | trim | upper}}`:      "null or missing",
		`{{print .port | js | urlquery}}`:       "null or missing",
		`{{with html .port}}{{.}}{{end}}`:       "null or missing",
		`{{index . "none"}}`:                    "null or missing",
		`{{range .list}}{{.}}{{end}}`:           "null or missing",
		`{{if .zero}}{{else}}{{.port}}{{end}}`:  "null or missing",
		`{{template "d" .}}`:                    "null or missing",
		`{{printf "%d" .port}}`:                 "null or missing",
		`{{.port | urlquery}}`:                  "null or missing",
		`{{"a-b" | replace "-" "_"}}`:           "takes no pipe: use replaceAll",
		`{{range ("a,b" | split ",")}}{{end}}`:  "takes no pipe: use splitList",
	} {
		_, err := execute(text)
		assert.T(t, err != nil && strings.Contains(err.Error(), says), text, err)
	}
}
