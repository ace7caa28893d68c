package render

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/template/parse"
	"unicode"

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

// checkArgumentOrder returns an error for the calls in a template whose arguments seem to be in the order
// of another tool.
func checkArgumentOrder(trees []*parse.Tree) error {
	var swapped validate.Problems
	for _, pipe := range nodesOf[*parse.PipeNode](trees) {
		for i, cmd := range pipe.Cmds {
			if problem := checkOrder(cmd, i > 0); problem != "" {
				place, _ := trees[0].ErrorContext(cmd)
				swapped.Add(validate.Errorf("%s: %s (if the order is right, pass variables, without a pipe)", place, problem))
			}
		}
	}
	return swapped.Err()
}

// textLast maps each function that takes its text first to the variant that takes it last, as in Sprig.
var textLast = map[string]string{
	"contains": "hasText", "replace": "replaceAll", "split": "splitList", "join": "joinList",
}

// checkOrder says what to write if a call seems to have its arguments in the wrong order, or returns "".
func checkOrder(cmd *parse.CommandNode, isPiped bool) string {
	name, args := cmd.Args[0].String(), cmd.Args[1:]
	switch {
	case len(args) == 0:
	case textLast[name] != "" && hasSprigsOrder(name, args, isPiped):
		return fmt.Sprintf("%s works on its first argument, unlike in Sprig; did you mean %s?",
			name, newCall(cmd.Pos, textLast[name], args...))
	case (name == "hasPrefix" || name == "hasSuffix") && len(args) == 2:
		if args[0].Type() != parse.NodeString && args[1].Type() == parse.NodeString {
			return fmt.Sprintf("%s takes its text last; did you mean %s?", name, newCall(cmd.Pos, name, args[1], args[0]))
		}
	}
	return ""
}

// hasSprigsOrder reports whether a call seems to pass its input string last, as in the library Sprig, to
// a function that takes it first. It assumes that the input is rarely a constant, and that a separator
// is rarely piped.
func hasSprigsOrder(name string, args []parse.Node, isPiped bool) bool {
	first, isConstant := args[0].(*parse.StringNode)
	if !isConstant {
		// Piping the replacement is correct, as in: $host | replace $url "HOST"
		fillsPattern := name == "replace" && len(args) > 1 && hasLetters(args[1])
		return isPiped && !fillsPattern
	}
	if last, ok := args[len(args)-1].(*parse.StringNode); ok && !isPiped {
		return last.Text != first.Text && strings.Contains(last.Text, first.Text)
	}

	switch {
	case name == "replace" && len(args) > 1 && hasLetters(first): // replace "http://HOST" "HOST" $host is right
		part, ok := args[1].(*parse.StringNode)
		return !ok || part.Text == "" || !strings.Contains(first.Text, part.Text)
	case name == "contains" && !isPiped: // a constant list is correct: contains "test,prod" $stage
		return len(strings.FieldsFunc(first.Text, func(r rune) bool { return strings.ContainsRune(" ,|", r) })) < 2
	}
	return true
}

func hasLetters(arg parse.Node) bool {
	constant, ok := arg.(*parse.StringNode)
	return ok && strings.ContainsFunc(constant.Text, unicode.IsLetter)
}

// parseServiceQuery returns the service that a DNS name stands for, or a query of consul-template:
// TAG.NAME@DATACENTER~NEAR|FILTER. It also returns the template call to use instead. For a plain name or a
// path, both are "".
func parseServiceQuery(query string) (name, call string) {
	if strings.Contains(query, "/") || !strings.ContainsAny(query, ".@~|") {
		return "", ""
	}
	name = query
	if i := strings.IndexAny(name, "@~|"); i >= 0 {
		name = name[:i]
	}
	for _, zone := range []string{".", ".doozer", ".service.consul"} {
		name = strings.TrimSuffix(name, zone)
	}
	if i := strings.LastIndexByte(name, '.'); i >= 0 {
		return name[i+1:], fmt.Sprintf("service %q | withTag %q", name[i+1:], name[:i])
	}
	return name, fmt.Sprintf("service %q", name)
}
