// Package render turns files of the tree into text. Files follows a part of the tree, always at one
// revision, and a Template reads from it. functions.go lists the functions that templates can call.
//
// The verb template writes the text to a file, and exec makes an environment of Files. They also
// decide how long to wait for the cluster.
package render

import (
	"bytes"
	"errors"
	"maps"
	"strings"
	"text/template"
	"text/template/parse"

	"github.com/ha/doozer/cmd/doozer/internal/validate"
)

// Template is a text/template whose functions read Files.
type Template struct {
	name, text string
	parsed     *template.Template
	isGuarded  bool // parsed has the checks of guards.go
	nulls      *nullGuard
	files      *Files

	reported map[string]bool // the warnings that existed at the previous call of NewWarnings
}

// Parse parses the text of a template, which has name in messages. Its error is a validate.Error.
func Parse(name, text string, files *Files) (*Template, error) {
	t := &Template{name: name, text: text, nulls: new(nullGuard), files: files}
	if err := t.parse(); err != nil {
		return nil, err
	}
	return t, nil
}

// parse sets t.parsed, with guards if t.isGuarded is true.
func (t *Template) parse() error {
	funcs := templateFunctions(t.files)
	maps.Copy(funcs, t.nulls.printFunctions())
	if t.isGuarded {
		funcs = t.nulls.trace(funcs)
	}
	parsed, err := template.New(t.name).Option("missingkey=error").Funcs(funcs).
		Funcs(template.FuncMap{
			outputFunction: t.nulls.checkOutput, optionalFunction: withOptionalKey, conditionFunction: checkCondition,
			stringFunction: toString,
		}).Parse(t.text)
	if err != nil {
		return validate.Error(strings.Join(append([]string{err.Error()}, explainUnknownFunctions(t.text)...), "; "))
	}
	var trees []*parse.Tree
	for _, defined := range parsed.Templates() {
		trees = append(trees, defined.Tree)
	}

	if err := checkPipelines(trees); err != nil { // before the trees are rewritten, because the error quotes them
		return err
	}
	for _, pipe := range nodesOf[*parse.PipeNode](trees) {
		rewriteDefaults(pipe)
	}
	rewriteForYAML(trees)
	if t.isGuarded {
		addGuards(trees)
	}
	t.parsed = parsed
	return nil
}

// Execute renders the template. If the template asks for files that were not read yet, Execute calls
// load, which has to read them into the template's Files, and begins again. Its error is that of load,
// or a validate.Error.
//
// The guards against nulls double the calls through package reflect, which are most of a template's cost. So a
// template gets them only after an execution in which they could have found something.
func (t *Template) Execute(load func() error) ([]byte, error) {
	for {
		*t.nulls = nullGuard{fromNull: make(map[string]bool)}
		t.files.execution = execution{maybeDirs: make(map[string]bool), maybeFiles: make(map[string]bool)}
		var text bytes.Buffer
		err := t.parsed.Execute(&text, nil)
		switch {
		case !t.isGuarded && t.nulls.mayHavePrinted(text.Bytes()):
			t.isGuarded = true
			err = t.parse()
		case err == nil:
			return text.Bytes(), nil
		case errors.Is(err, errNotLoaded):
			err = load()
		default:
			err = validate.Error(err.Error())
		}
		if err != nil {
			return nil, err
		}
	}
}
