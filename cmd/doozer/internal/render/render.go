// Package render turns files of the tree into text. Files follows a part of the tree, always at one
// revision, and a Template reads from it. functions.go lists the functions that templates can call.
//
// The verb template writes the text to a file, and exec makes an environment of Files. They also
// decide how long to wait for the cluster.
package render

import (
	"bytes"
	"errors"
	"strings"
	"text/template"
	"text/template/parse"

	"github.com/ha/doozer/cmd/doozer/internal/validate"
)

// Template is a text/template whose functions read Files.
type Template struct {
	parsed *template.Template
	nulls  *nullGuard
	files  *Files

	reported map[string]bool // the warnings that existed at the previous call of NewWarnings
}

// Parse parses the text of a template, which has name in messages. Its error is a validate.Error.
func Parse(name, text string, files *Files) (*Template, error) {
	nulls := new(nullGuard)
	parsed, err := template.New(name).Option("missingkey=error").
		Funcs(nulls.trace(templateFunctions(files))).Funcs(nulls.trace(nulls.printFunctions())).
		Funcs(template.FuncMap{
			outputFunction: nulls.checkOutput, optionalFunction: withOptionalKey, conditionFunction: checkCondition,
			stringFunction: toString,
		}).Parse(text)
	if err != nil {
		return nil, validate.Error(strings.Join(append([]string{err.Error()}, explainUnknownFunctions(text)...), "; "))
	}
	var trees []*parse.Tree
	for _, t := range parsed.Templates() {
		trees = append(trees, t.Tree)
	}

	if err := checkPipelines(trees); err != nil { // before the trees are rewritten, because the error quotes them
		return nil, err
	}
	for _, pipe := range nodesOf[*parse.PipeNode](trees) {
		rewriteDefaults(pipe)
	}
	rewriteForYAML(trees)
	addGuards(trees)
	return &Template{parsed: parsed, nulls: nulls, files: files}, nil
}

// Execute renders the template. If the template asks for files that were not read yet, Execute calls
// load, which has to read them into the template's Files, and begins again. Its error is that of load,
// or a validate.Error.
func (t *Template) Execute(load func() error) ([]byte, error) {
	for {
		*t.nulls = nullGuard{fromNull: make(map[string]bool)}
		t.files.execution = execution{maybeDirs: make(map[string]bool), maybeFiles: make(map[string]bool)}
		var text bytes.Buffer
		err := t.parsed.Execute(&text, nil)
		switch {
		case err == nil:
			return text.Bytes(), nil
		case !errors.Is(err, errNotLoaded):
			return nil, validate.Error(err.Error())
		}
		if err := load(); err != nil {
			return nil, err
		}
	}
}
