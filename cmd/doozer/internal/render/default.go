package render

import (
	"text/template"
	"text/template/parse"
)

// optionalFunction is the name of withOptionalKey in a template. A missing key is normally an error, but
// it is the usual reason to call "default". So in the value passed to "default", .a is rewritten to
// (optional . "a").a, and getv "/a" to getv "/a" "".

const optionalFunction = "optional"

// orDefault implements "default". It returns v, or other if a template's "if" would treat v as false.
func orDefault(other, v any) any {
	if isSet, _ := template.IsTrue(v); isSet {
		return v
	}
	return other
}

// withOptionalKey makes it safe to look up key in v. For an object or nil, it returns an object in which
// the key exists, with nil if it was missing.
func withOptionalKey(v any, key string) any {
	if object, ok := v.(unquotedKeys); ok {
		v = map[string]any(object)
	}
	if meta, ok := v.(map[string]string); ok {
		return map[string]string{key: meta[key]}
	}
	if object, isObject := v.(map[string]any); isObject || v == nil {
		return map[string]any{key: object[key]}
	}
	return v
}

// rewriteDefaults rewrites each value that a pipeline passes to "default", so that a missing key or file
// is not an error.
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

// makeResultOptional rewrites a pipeline stage to tolerate a missing key or file. It skips a stage that
// receives piped input.
func makeResultOptional(cmd *parse.CommandNode, isPiped bool) {
	switch {
	case isPiped:
	case len(cmd.Args) == 1:
		cmd.Args[0] = makeOptional(cmd.Args[0])
	case len(cmd.Args) == 2 && cmd.Args[0].String() == "getv":
		cmd.Args = append(cmd.Args, newText(cmd.Pos, ""))
	}
}

// makeOptional rewrites a field chain such as .a.b, or the last stage of a pipeline, so that each field
// may be missing. It returns other nodes unchanged.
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
