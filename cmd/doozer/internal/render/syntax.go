package render

import (
	"cmp"
	"slices"
	"strconv"
	"text/template/parse"
)

// nodesOf returns the nodes of type N in some trees of one text, in the order of that text.
func nodesOf[N parse.Node](trees []*parse.Tree) (found []N) {
	var visit func(parse.Node)
	visit = func(node parse.Node) {
		if n, ok := node.(N); ok {
			found = append(found, n)
		}
		for _, child := range childrenOf(node) {
			visit(child)
		}
	}
	for _, tree := range trees {
		visit(tree.Root)
	}
	slices.SortStableFunc(found, func(a, b N) int { return cmp.Compare(a.Position(), b.Position()) })
	return found
}

func childrenOf(node parse.Node) (children []parse.Node) {
	switch n := node.(type) {
	case *parse.ListNode:
		if n != nil {
			return n.Nodes
		}
	case *parse.IfNode:
		return []parse.Node{n.Pipe, n.List, n.ElseList}
	case *parse.RangeNode:
		return []parse.Node{n.Pipe, n.List, n.ElseList}
	case *parse.WithNode:
		return []parse.Node{n.Pipe, n.List, n.ElseList}
	case *parse.ActionNode:
		return []parse.Node{n.Pipe}
	case *parse.TemplateNode:
		if n.Pipe != nil {
			return []parse.Node{n.Pipe}
		}
	case *parse.ChainNode:
		return []parse.Node{n.Node}
	case *parse.CommandNode:
		return n.Args
	case *parse.PipeNode:
		for _, cmd := range n.Cmds {
			children = append(children, cmd)
		}
	}
	return children
}

// newCall returns the call of a function, as if the template had it at a position.
func newCall(at parse.Pos, function string, args ...parse.Node) *parse.CommandNode {
	name := parse.NewIdentifier(function).SetPos(at)
	return &parse.CommandNode{NodeType: parse.NodeCommand, Pos: at, Args: append([]parse.Node{name}, args...)}
}

func newText(at parse.Pos, text string) *parse.StringNode {
	return &parse.StringNode{NodeType: parse.NodeString, Pos: at, Quoted: strconv.Quote(text), Text: text}
}

// inBrackets wraps a template call in parentheses, so that it can be the argument of another call.
func inBrackets(call *parse.CommandNode) *parse.PipeNode {
	return &parse.PipeNode{NodeType: parse.NodePipe, Pos: call.Pos, Cmds: []*parse.CommandNode{call}}
}
