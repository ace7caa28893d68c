package render

import (
	"text/template"
	"text/template/parse"
)

// A missing key is an error in a template, but it is the usual reason to call default. So within the
// value for that function, .a becomes (optional . "a").a, and getv "/a" becomes getv "/a" "".

const optionalFunction = "optional"

// orDefault returns a value unless "if" takes it for false.
func orDefault(other, v any) any {
	if isSet, _ := template.IsTrue(v); isSet {
		return v
	}
	return other
}

// withOptionalKey returns a value in which a key is null, if it was missing.
func withOptionalKey(v any, key string) any {
	if object, isObject := v.(map[string]any); isObject || v == nil {
		return map[string]any{key: object[key]}
	}
	return v
}

// rewriteDefaults rewrites the values for default in a pipeline.
func rewriteDefaults(pipe *parse.PipeNode) {
	for i, cmd := range pipe.Cmds {
		switch {
		case cmd.Args[0].String() != "default":
		case len(cmd.Args) == 3:
			cmd.Args[2] = makeOptional(cmd.Args[2])
		case i > 0:
			makeResultOptional(pipe.Cmds[i-1], i > 1)
		}
	}
}

// makeResultOptional rewrites a stage of a pipeline, unless it gets an argument from an earlier one.
func makeResultOptional(cmd *parse.CommandNode, isPiped bool) {
	switch {
	case isPiped:
	case len(cmd.Args) == 1:
		cmd.Args[0] = makeOptional(cmd.Args[0])
	case len(cmd.Args) == 2 && cmd.Args[0].String() == "getv":
		cmd.Args = append(cmd.Args, newText(cmd.Pos, ""))
	}
}

// makeOptional returns a chain of fields in which each can be missing, or any other node as it is.
func makeOptional(node parse.Node) parse.Node {
	var keys []string
	at := node.Position()
	switch n := node.(type) {
	case *parse.FieldNode:
		node, keys = &parse.DotNode{NodeType: parse.NodeDot, Pos: at}, n.Ident
	case *parse.VariableNode:
		node, keys = &parse.VariableNode{NodeType: parse.NodeVariable, Pos: at, Ident: n.Ident[:1]}, n.Ident[1:]
	case *parse.ChainNode:
		node, keys = n.Node, n.Field
	case *parse.PipeNode:
		makeResultOptional(n.Cmds[len(n.Cmds)-1], len(n.Cmds) > 1)
	}

	for _, key := range keys {
		value := inBrackets(newCall(at, optionalFunction, node, newText(at, key)))
		node = &parse.ChainNode{NodeType: parse.NodeChain, Pos: at, Node: value, Field: []string{key}}
	}
	return node
}
