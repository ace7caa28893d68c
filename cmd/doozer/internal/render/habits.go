package render

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/template/parse"

	"github.com/ha/doozer/cmd/doozer/internal/validate"
)

// This file recognizes template functions of confd, consul-template and Sprig, and suggests Doozer's
// equivalents.

// replacements maps functions of confd and consul-template to Doozer's equivalents. Each value is a
// valid pipeline.
var replacements = map[string]string{
	"key":                            `getv "/a"`,
	"keyOrDefault":                   `getv "/a" "x"`,
	"keyExists":                      `exists "/a"`,
	"safeLs":                         `gets "/a/*"`,
	"safeTree":                       `gets "/a/**"`,
	"explode explodeMap byKey":       `tree "/a"`,
	"services":                       `lsdir "/services"`,
	"connect nomadService lookupSRV": `service "web"`,
	"lookupIP lookupIPV4 lookupIPV6": `service "web"`,

	"byTag in containsAll containsAny": `service "web" | withTag "eu"`,
	"containsNone containsNotAll":      `service "web" | withoutTag "eu"`,

	"getenv mustEnv":                     `env "HOME"`,
	"envOrDefault":                       `env "HOME" | default "x"`,
	"parseJSON jsonArray":                `fromJson .Value`,
	"parseYAML":                          `fromYaml .Value`,
	"parseBool":                          `eq (trim .Value) "true"`,
	"parseInt parseUint atoi":            `int .Value`,
	"parseFloat":                         `addf .Value 0`,
	"toJSON toUnescapedJSON":             `toJson .`,
	"toJSONPretty toUnescapedJSONPretty": `toPrettyJson .`,
	"toYAML":                             `toYaml .`,
	"base64Encode":                       `b64enc .Value`,
	"base64Decode":                       `b64dec .Value`,
	"toUpper":                            `upper .Value`,
	"toLower":                            `lower .Value`,
	"trimSpace":                          `trim .Value`,
	"multiply":                           `mul .Value 2`,
	"minimum":                            `min .Value 2`,
	"maximum":                            `max .Value 2`,
}

// adviceFor says what to write for a function of another tool, or returns "".
func adviceFor(function string) string {
	for names, ours := range replacements {
		if slices.Contains(strings.Fields(names), function) {
			return fmt.Sprintf("for %s, try {{%s}}", function, ours)
		}
	}
	switch function {
	case "subtract", "divide", "modulo":
		return fmt.Sprintf("for %s 2 10, try {{%s 10 2}}, in this order", function, function[:3])
	case "loop", "seq":
		return fmt.Sprintf("for %s, try {{range 5}}, which counts from 0 to 4", function)
	case "scratch":
		return "for scratch, try a variable: {{$a := 1}}"
	case "executeTemplate":
		return `for executeTemplate, try {{template "name" .}}`
	}
	return ""
}

// explainUnknownFunctions suggests replacements for the unknown functions in a template that does not
// parse. It returns nil if the template also has a syntax error.
func explainUnknownFunctions(text string) (advice []string) {
	parser, trees := parse.New(""), make(map[string]*parse.Tree)
	parser.Mode = parse.SkipFuncCheck
	if _, err := parser.Parse(text, "", "", trees); err != nil {
		return nil
	}
	for _, name := range nodesOf[*parse.IdentifierNode](slices.Collect(maps.Values(trees))) {
		if a := adviceFor(name.Ident); a != "" && !slices.Contains(advice, a) {
			advice = append(advice, a)
		}
	}
	return append(advice, `"doozer help template" lists all functions`)
}

// textLast maps each function that takes its text first to the variant that takes it last, as in Sprig.
var textLast = map[string]string{
	"contains": "hasText", "replace": "replaceAll", "split": "splitList", "join": "joinList",
}

// checkPipelines returns an error for each pipe into a function that takes its text first. A pipe passes the last
// argument, so the function would work on something else.
func checkPipelines(trees []*parse.Tree) error {
	var piped validate.Problems
	for _, pipe := range nodesOf[*parse.PipeNode](trees) {
		for _, cmd := range pipe.Cmds[1:] {
			if name := cmd.Args[0].String(); textLast[name] != "" {
				place, _ := trees[0].ErrorContext(cmd)
				piped.Add(validate.Errorf("%s: %s works on its first argument, and takes no pipe: "+
					"use %s to work on the piped value, or pass all arguments without a pipe", place, name, textLast[name]))
			}
		}
	}
	return piped.Err()
}
