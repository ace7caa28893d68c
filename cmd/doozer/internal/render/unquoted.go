package render

import (
	"fmt"
	"slices"
	"strings"
	"text/template/parse"
	"unsafe"

	"go.yaml.in/yaml/v4"
)

// YAML parsers disagree about some unquoted words: "no" is a string in YAML 1.2 and here, but false in
// YAML 1.1 and in Helm. So toYaml adds no quotes to a string that fromYaml has read without them, and a
// template that uses such a "no" as a condition fails.

// unquotedTexts has a private copy of each key and value that fromYaml has read without quotes. The
// address of that copy distinguishes it from an equal string from elsewhere. A separate type would not
// work: text/template accepts only a string as a key, or as the argument of a function such as upper.
type unquotedTexts map[string]string

// mark replaces each unquoted scalar of a YAML document by the copy of its text in u. The address of
// that copy later shows that a string was unquoted.
func (u unquotedTexts) mark(n *yaml.Node) {
	if n.Kind == yaml.ScalarNode && n.Style == 0 && n.Value != "" {
		if u[n.Value] == "" {
			u[n.Value] = strings.Clone(n.Value)
		}
		n.Value = u[n.Value]
	}
	for _, child := range n.Content {
		u.mark(child)
	}
}

func (u unquotedTexts) isMarked(text string) bool {
	private, ok := u[text]
	return ok && unsafe.StringData(private) == unsafe.StringData(text)
}

// plainScalar is a text that toYaml writes without quotes.
type plainScalar string

// MarshalYAML implements yaml.Marshaler.
func (s plainScalar) MarshalYAML() (any, error) {
	return &yaml.Node{Kind: yaml.ScalarNode, Value: string(s)}, nil
}

// withPlainScalars returns a copy of parsed data in which each string that fromYaml has read without
// quotes is a plainScalar, so that toYaml adds none.
func (u unquotedTexts) withPlainScalars(v any) any {
	switch v := v.(type) {
	case string:
		if u.isMarked(v) {
			return plainScalar(v)
		}
	case []any:
		list := make([]any, len(v))
		for i, item := range v {
			list[i] = u.withPlainScalars(item)
		}
		return list
	case map[string]any:
		object := make(map[any]any, len(v))
		for key, field := range v {
			object[u.withPlainScalars(key)] = u.withPlainScalars(field)
		}
		return object
	}
	return v
}

// conditionFunction names the template function that is inserted into conditions, to refuse an
// unquoted YAML word such as "no".
const conditionFunction = "condition"

// checkCondition returns the value of a condition, or an error if that is true here and false in YAML 1.1.
func (l *Files) checkCondition(place string, v any) (any, error) {
	switch text, _ := v.(string); text {
	case "n", "N", "no", "No", "NO", "off", "Off", "OFF":
		if l.unquoted.isMarked(text) {
			return nil, fmt.Errorf("%s: the unquoted YAML value %s is a string here, but false in Helm: "+
				"write false in the file, or add quotes", place, text)
		}
	}
	return v, nil
}

// usesValue reports whether the body of a "with" uses the value, as in {{with .gzip}}gzip {{.}};{{end}},
// where "off" is meant as a text.
func usesValue(n *parse.WithNode) bool {
	return len(n.Pipe.Decl) > 0 || len(nodesOf[*parse.DotNode]([]*parse.Tree{{Root: n.List}})) > 0
}

// addConditionChecks rewrites a template that uses fromYaml, so that it fails if a condition tests an
// unquoted YAML word such as "no". The functions "or" and "default" need no check, since they return a
// true value unchanged.
func addConditionChecks(trees []*parse.Tree) {
	readsYAML := func(n *parse.IdentifierNode) bool { return n.Ident == "fromYaml" }
	if !slices.ContainsFunc(nodesOf[*parse.IdentifierNode](trees), readsYAML) {
		return
	}
	check := func(tested parse.Node, args ...parse.Node) *parse.CommandNode {
		at := tested.Position()
		place, _ := trees[0].ErrorContext(tested)
		return newCall(at, conditionFunction, slices.Insert(args, 0, parse.Node(newText(at, place)))...)
	}

	for _, pipe := range nodesOf[*parse.PipeNode](trees) {
		var cmds []*parse.CommandNode
		for i, cmd := range pipe.Cmds {
			var tested []parse.Node
			switch name, args := cmd.Args[0].String(), cmd.Args[1:]; {
			case name == "not" && i > 0:
				cmds = append(cmds, check(cmd))
			case name == "not", name == "and" && i > 0:
				tested = args
			case name == "and" && len(args) > 0: // "and" returns its last argument without testing it
				tested = args[:len(args)-1]
			}
			for j, arg := range tested {
				tested[j] = inBrackets(check(arg, arg))
			}
			cmds = append(cmds, cmd)
		}
		pipe.Cmds = cmds
	}
	for _, n := range nodesOf[*parse.IfNode](trees) {
		n.Pipe.Cmds = append(n.Pipe.Cmds, check(n.Pipe))
	}
	for _, n := range nodesOf[*parse.WithNode](trees) {
		if !usesValue(n) {
			n.Pipe.Cmds = append(n.Pipe.Cmds, check(n.Pipe))
		}
	}
}
