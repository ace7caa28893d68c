package render

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"text/template"
	"text/template/parse"
)

// This file turns a null in the output into an error. text/template would print it as <nil> or <no value>.

var errNull = errors.New(`the value is null or missing; give it a default, as in {{or .port 80}}`)

// outputFunction names the template function that rejects a null. addGuards appends it to each action
// that prints.
const outputFunction = "output"

// nullGuard keeps nulls out of the output of one execution. A template may turn a null into text,
// for example to compare it. The guard notes that text, and refuses an action that prints it.
type nullGuard struct {
	spellings []string // the texts that nulls have become, such as <nil>, in lower case
	// fromNull has a key for each result of a template function that contains the printed form of a null,
	// such as "<nil>". The value says whether an argument really was null, or derived from a null.
	fromNull map[string]bool
}

// printFunctions returns replacements for text/template's print and escape functions that record how
// they print a null.
func (g *nullGuard) printFunctions() template.FuncMap {
	funcs := template.FuncMap{
		"printf": func(format string, args ...any) string {
			if format != "%T" { // allow %T on a null: it is a template's only way to get a value's type
				g.noteNulls(fmt.Sprint, args)
			}
			return fmt.Sprintf(format, args...)
		},
	}
	for name, toText := range map[string]func(...any) string{
		"print": fmt.Sprint, "println": fmt.Sprintln,
		"html": template.HTMLEscaper, "js": template.JSEscaper, "urlquery": template.URLQueryEscaper,
	} {
		funcs[name] = func(args ...any) string {
			g.noteNulls(toText, args) // first, because the escapers overwrite args
			return toText(args...)
		}
	}
	return funcs
}

// noteNulls records the text, such as "<nil>", into which toText turns the nulls in args.
func (g *nullGuard) noteNulls(toText func(...any) string, args []any) {
	for _, arg := range args {
		null, found := g.findNull(arg)
		if !found {
			continue
		}
		spelling := strings.ToLower(strings.TrimSpace(toText(null)))
		if !slices.Contains(g.spellings, spelling) {
			g.spellings = append(g.spellings, spelling)
		}
	}
}

// trace wraps funcs so that they record whether a result derives from a null. Searching the output would
// not do, because a file may legitimately contain "<nil>".
func (g *nullGuard) trace(funcs template.FuncMap) template.FuncMap {
	for name, f := range funcs {
		fn := reflect.ValueOf(f)
		call := fn.Call
		if fn.Type().IsVariadic() {
			call = fn.CallSlice
		}
		funcs[name] = reflect.MakeFunc(fn.Type(), func(args []reflect.Value) []reflect.Value {
			fromNull := slices.ContainsFunc(args, func(arg reflect.Value) bool {
				list, _ := arg.Interface().([]any)
				return g.hasNull(arg.Interface()) || slices.ContainsFunc(list, g.hasNull)
			})
			results := call(args)
			for _, text := range textsOf(results[0].Interface()) {
				if g.findSpelling(text) != "" {
					g.fromNull[text] = fromNull
				}
			}
			return results
		}).Interface()
	}
	return funcs
}

// textsOf returns the texts of a value that is a text, or a list of them.
func textsOf(v any) []string {
	if text, ok := v.(string); ok {
		return []string{text}
	}
	list, _ := v.([]string)
	return list
}

// findSpelling returns the printed form of a null, such as "<nil>", that text contains, or "".
func (g *nullGuard) findSpelling(text string) string {
	for _, spelling := range g.spellings {
		if strings.Contains(strings.ToLower(text), spelling) {
			return spelling
		}
	}
	return ""
}

// isFromNull reports whether a text was made from a null. Calls of the built-in function "slice" cannot
// be traced, so it also returns true for an unrecorded substring of such a text.
func (g *nullGuard) isFromNull(text string) bool {
	if fromNull, known := g.fromNull[text]; known {
		return fromNull
	}
	for whole, fromNull := range g.fromNull {
		if fromNull && strings.Contains(whole, text) {
			return true
		}
	}
	return false
}

// findNull reports whether v is nil, or contains text that was made from a null. In the second case it
// returns the null's printed form, such as "<nil>".
func (g *nullGuard) findNull(v any) (null any, found bool) {
	for _, text := range textsOf(v) {
		if spelling := g.findSpelling(text); spelling != "" && g.isFromNull(text) {
			return spelling, true
		}
	}
	return nil, v == nil
}

func (g *nullGuard) hasNull(v any) bool {
	_, found := g.findNull(v)
	return found
}

// checkOutput returns v, the value that a template is about to print, or errNull if v contains a null.
func (g *nullGuard) checkOutput(v any) (any, error) {
	if g.hasNull(v) {
		return nil, errNull
	}
	return v, nil
}

// mayHavePrinted reports whether the output of an execution without guards may have a null: a function has
// turned a null into text, or the output has the text that text/template prints for one.
func (g *nullGuard) mayHavePrinted(output []byte) bool {
	return len(g.spellings) > 0 || bytes.Contains(output, []byte("<no value>")) || bytes.Contains(output, []byte("<nil>"))
}

// addGuards appends the null check to each printing action.
func addGuards(trees []*parse.Tree) {
	for _, n := range nodesOf[*parse.ActionNode](trees) {
		if len(n.Pipe.Decl) == 0 {
			n.Pipe.Cmds = append(n.Pipe.Cmds, newCall(n.Pos, outputFunction))
		}
	}
}
