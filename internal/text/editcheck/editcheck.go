// Package editcheck has the checks of a new value that the command line and the web UI share. Nodes accept any
// value.
//
// A file that has a value is not emptied. A .json, .yaml or .yml file that parses is not replaced by a text that
// does not parse, or that repeats a key. Only the extension decides the format, because a value cannot: JSON
// lines, an IPv6 address and most prose all begin like JSON or YAML.
//
// Templates read JSON and YAML with the parsers of this package.
package editcheck

import (
	"bytes"
	"cmp"
	"fmt"
	"path"
	"strings"
)

// Warning is the result of a check. If Text is set, the user should confirm the write. Notice only
// informs. The zero value means that the check found nothing.
type Warning struct {
	Text string `json:"warning,omitempty"` // the problem and its line, as part of a sentence
	Line int    `json:"line,omitempty"`    // counted from 1; 0 if the problem is the whole text

	// Notice replaces Text if the old value does not parse either. It needs no confirmation, because
	// every edit of a template would cause it.
	Notice string `json:"notice,omitempty"`
}

// Kind says what is wrong with a text.
type Kind int

// The kinds of a Problem.
const (
	InvalidJSON Kind = iota + 1
	InvalidYAML
	RepeatedKey // parsers keep one of the values, or refuse the text
)

// Problem is a fault in a text.
type Problem struct {
	Kind  Kind
	Line  int // counted from 1; 0 if the line is unknown
	cause string
}

// String returns a phrase to print after the file's name, as in "is not valid JSON: line 2: ...".
func (p *Problem) String() string {
	what := "repeats a key"
	switch p.Kind {
	case InvalidJSON:
		what = "is not valid JSON"
	case InvalidYAML:
		what = "is not valid YAML"
	}
	if p.Line == 0 {
		return fmt.Sprintf("%s: %.200s", what, p.cause)
	}
	return fmt.Sprintf("%s: line %d: %.200s", what, p.Line, p.cause)
}

// repetition is a duplicate key in a JSON object or YAML mapping, with the lines of both occurrences.
type repetition struct {
	key         string
	line, first int
}

// parser returns the syntax error of a text, or else its repeated keys.
type parser func(text []byte) ([]repetition, *Problem)

type format int

const (
	otherFormat format = iota
	jsonFormat
	yamlFormat
)

func formatOfName(name string) format {
	switch strings.ToLower(path.Ext(name)) {
	case ".json":
		return jsonFormat
	case ".yaml", ".yml":
		return yamlFormat
	}
	return otherFormat
}

// CheckFile returns the first problem of a file whose extension says JSON or YAML, or nil. It takes
// a text of any size.
func CheckFile(name string, text []byte) *Problem {
	switch formatOfName(name) {
	case jsonFormat:
		return findProblem(parseJSON, text)
	case yamlFormat:
		return findProblem(parseYAML, text)
	}
	return nil
}

// CheckJSONLike returns the first problem of a JSON text, or nil. It allows the extensions of JSON that
// the old value uses, such as comments. Trailing commas are allowed only if old also has comments:
// otherwise such a comma was probably a typo, and must not turn off the check.
func CheckJSONLike(old, text []byte) *Problem {
	d := dialectOf(old)
	d.trailingCommas = d.trailingCommas && d.comments
	return findProblem(d.parse, text)
}

// Check warns if an edit empties a file, or breaks its JSON or YAML. If the old value does not parse
// either, as with a template, the result is only a notice.
//
// The old value shows what the file's readers accept: its repeated keys and its dialect of JSON may stay.
func Check(name string, old, edited []byte) Warning {
	if IsBlank(edited) && !IsBlank(old) {
		return Warning{Text: "the new text is empty"}
	}
	switch formatOfName(name) {
	case jsonFormat:
		return checkEdit(dialectOf(old).parse, old, edited)
	case yamlFormat:
		return checkEdit(parseYAML, old, edited)
	}
	return Warning{}
}

func checkEdit(parse parser, old, edited []byte) Warning {
	repeated, problem := parse(edited)
	if problem == nil && len(repeated) == 0 {
		return Warning{}
	}
	allowed, wasBroken := parse(old)
	switch problem = cmp.Or(problem, findRepetition(repeated, allowed)); {
	case problem == nil:
		return Warning{}
	case wasBroken != nil && !IsBlank(old): // the file may be a template
		return Warning{Notice: "the new text was not checked, because the old one does not parse either. It " + problem.String()}
	}
	return Warning{Text: "the new text " + problem.String(), Line: problem.Line}
}

// findProblem returns the first problem of a text, or nil.
func findProblem(parse parser, text []byte) *Problem {
	repeated, problem := parse(text)
	return cmp.Or(problem, findRepetition(repeated, nil))
}

// findRepetition returns the first repeated key as a problem, or nil. It allows each key as many repetitions
// as it has in allowed.
func findRepetition(repeated, allowed []repetition) *Problem {
	left := make(map[string]int)
	for _, r := range allowed {
		left[r.key]++
	}
	for _, r := range repeated {
		if left[r.key]--; left[r.key] < 0 {
			return &Problem{RepeatedKey, r.line, fmt.Sprintf("%.40q is also in line %d", r.key, r.first)}
		}
	}
	return nil
}

// IsBlank reports whether a text has nothing but white space and a byte order mark. Such a text counts as empty,
// since echo and editors add these to no text at all.
func IsBlank(text []byte) bool {
	return len(bytes.TrimSpace(bytes.TrimPrefix(text, []byte(byteOrderMark)))) == 0
}
