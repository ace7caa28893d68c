package render

import (
	"cmp"
	"fmt"
	"slices"
	"text/template/parse"

	"go.yaml.in/yaml/v4"
)

// YAML parsers disagree about some unquoted words: "no" is a string in YAML 1.2 and here, but false in
// YAML 1.1 and in Helm. So toYaml adds no quotes to a string that fromYaml has read without them, and a
// template that uses such a "no" as a condition fails.

// unquotedText is a string that fromYaml has read without quotes.
type unquotedText string

// MarshalYAML implements yaml.Marshaler.
func (s unquotedText) MarshalYAML() (any, error) {
	return &yaml.Node{Kind: yaml.ScalarNode, Value: string(s)}, nil
}

// unquotedKeys is a mapping from fromYaml none of whose keys owes its type to quotes. The mapping has the type,
// because text/template looks up only keys of the type string.
type unquotedKeys map[string]any

// MarshalYAML implements yaml.Marshaler.
func (object unquotedKeys) MarshalYAML() (any, error) {
	plain := make(map[unquotedText]any, len(object))
	for key, value := range object {
		plain[unquotedText(key)] = value
	}
	return plain, nil
}

// hasQuotedKey reports whether a mapping has a key that is a string only because of its quotes, such as "80" or
// "on". That includes the keys that it merges from other mappings.
func hasQuotedKey(n *yaml.Node) bool {
	switch n.Kind {
	case yaml.AliasNode:
		return hasQuotedKey(n.Alias)
	case yaml.SequenceNode:
		return slices.ContainsFunc(n.Content, hasQuotedKey)
	}
	for entry := range slices.Chunk(n.Content, 2) {
		key := cmp.Or(entry[0].Alias, entry[0])
		if key.ShortTag() == "!!merge" && hasQuotedKey(entry[1]) || key.Style != 0 && needsQuotes(key.Value) {
			return true
		}
	}
	return false
}

// needsQuotes reports whether toYaml prints a string in another way than an unquotedText.
func needsQuotes(text string) bool {
	asString, _ := formatYAML(text)
	asUnquoted, _ := formatYAML(unquotedText(text))
	return asString != asUnquoted
}

// stringFunction names the template function toString. text/template passes no unquotedText to a function that
// takes a string, such as upper or index.
const stringFunction = "string"

// toString converts an unquotedText to a string, and returns other values unchanged.
func toString(v any) any {
	if text, ok := v.(unquotedText); ok {
		return string(text)
	}
	return v
}

// rewriteForYAML adds the conversions and the checks of unquotedText to a template that uses fromYaml.
func rewriteForYAML(trees []*parse.Tree) {
	readsYAML := func(n *parse.IdentifierNode) bool { return n.Ident == "fromYaml" }
	if slices.ContainsFunc(nodesOf[*parse.IdentifierNode](trees), readsYAML) {
		addConversions(trees)
		addConditionChecks(trees)
	}
}

// addConversions passes the arguments of each function through toString, unless the function tests an argument,
// returns one, or prints it as YAML.
func addConversions(trees []*parse.Tree) {
	keepTypes := []string{"and", "or", "not", "default", optionalFunction, "toYaml"}
	for _, pipe := range nodesOf[*parse.PipeNode](trees) {
		var cmds []*parse.CommandNode
		for i, cmd := range pipe.Cmds {
			if name, isCall := cmd.Args[0].(*parse.IdentifierNode); isCall && !slices.Contains(keepTypes, name.Ident) {
				if i > 0 {
					cmds = append(cmds, newCall(cmd.Pos, stringFunction))
				}
				for j, arg := range cmd.Args {
					switch arg.(type) {
					case *parse.DotNode, *parse.FieldNode, *parse.VariableNode, *parse.ChainNode, *parse.PipeNode:
						cmd.Args[j] = inBrackets(newCall(arg.Position(), stringFunction, arg))
					}
				}
			}
			cmds = append(cmds, cmd)
		}
		pipe.Cmds = cmds
	}
}

// conditionFunction names the template function that is inserted into conditions, to refuse an
// unquoted YAML word such as "no".
const conditionFunction = "condition"

// checkCondition returns the value of a condition, or an error if that is true here and false in YAML 1.1.
func checkCondition(place string, v any) (any, error) {
	switch text, _ := v.(unquotedText); text {
	case "n", "N", "no", "No", "NO", "off", "Off", "OFF":
		return nil, fmt.Errorf("%s: the unquoted YAML value %s is a string here, but false in Helm: "+
			"write false in the file, or add quotes", place, text)
	}
	return v, nil
}

// usesValue reports whether the body of a "with" uses the value, as in {{with .gzip}}gzip {{.}};{{end}},
// where "off" is meant as a text.
func usesValue(n *parse.WithNode) bool {
	return len(n.Pipe.Decl) > 0 || len(nodesOf[*parse.DotNode]([]*parse.Tree{{Root: n.List}})) > 0
}

// addConditionChecks rewrites a template, so that it fails if a condition tests an
// unquoted YAML word such as "no". The functions "or" and "default" need no check, since they return a
// true value unchanged.
func addConditionChecks(trees []*parse.Tree) {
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
