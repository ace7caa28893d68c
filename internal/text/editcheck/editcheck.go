// Package editcheck finds texts that are probably mistakes. It is the one check of JSON and YAML
// for the web UI and the command line. Nodes accept any value.
package editcheck

import (
	"bytes"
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
	unknownFormat format = iota
	otherFormat          // known to be neither JSON nor YAML
	jsonFormat
	yamlFormat
)

func formatOfName(name string) format {
	switch strings.ToLower(path.Ext(name)) {
	case ".json":
		return jsonFormat
	case ".yaml", ".yml":
		return yamlFormat
	case ".env", ".ini", ".md", ".properties", ".toml", ".txt":
		return otherFormat
	}
	return unknownFormat
}

// IsYAML reports whether CheckFile parses a file with this name as YAML.
func IsYAML(name string) bool { return formatOfName(name) == yamlFormat }

// CheckFile returns the first problem of a file whose extension says JSON or YAML, or nil. It takes
// a text of any size.
func CheckFile(name string, text []byte) *Problem {
	switch formatOfName(name) {
	case jsonFormat:
		return findProblem(parseJSON, text, nil)
	case yamlFormat:
		return findProblem(parseYAML, text, nil)
	}
	return nil
}

// CheckJSONLike returns the first problem of a JSON text, or nil. It allows the extensions of JSON that
// the old value uses, such as comments. Trailing commas are allowed only if old also has comments:
// otherwise such a comma was probably a typo, and must not turn off the check.
func CheckJSONLike(old, text []byte) *Problem {
	d := dialectOf(old)
	d.trailingCommas = d.trailingCommas && d.comments
	return findProblem(d.parse, text, nil)
}

// Check warns if an edit empties a file, or breaks its JSON or YAML. If the old value does not parse
// either, as with a template, the result is only a notice.
//
// The format comes from the name's extension, or else from the old value. The old value also shows what
// the file's readers accept: its repeated keys and its dialect of JSON may stay.
func Check(name string, old, edited []byte) Warning {
	if isBlank(edited) && !isBlank(old) {
		return Warning{Text: "the new text is empty"}
	}

	switch named := formatOfName(name); {
	case named == jsonFormat, named != yamlFormat && looksLikeJSON(old):
		return checkEdit(dialectOf(old).parse, old, edited)
	case named == yamlFormat, named == unknownFormat && looksLikeYAML(old):
		if len(edited) > MaxYAML {
			return Warning{Text: fmt.Sprintf("the new text was not checked: it is YAML of more than %d KiB", MaxYAML>>10)}
		}
		if len(old) > MaxYAML {
			old = nil
		}
		return checkEdit(parseYAML, old, edited)
	}
	return Warning{}
}

func checkEdit(parse parser, old, edited []byte) Warning {
	repeated, wasBroken := parse(old)
	problem := findProblem(parse, edited, repeated)
	switch {
	case problem == nil:
		return Warning{}
	case wasBroken != nil && !isBlank(old) && problem.Kind != RepeatedKey: // the file may be a template
		return Warning{Notice: "the new text was not checked, because the old one does not parse either. It " + problem.String()}
	}
	return Warning{Text: "the new text " + problem.String(), Line: problem.Line}
}

// findProblem returns the first problem of a text, or nil. It allows each key as many repetitions
// as it has in allowed.
func findProblem(parse parser, text []byte, allowed []repetition) *Problem {
	repeated, problem := parse(text)
	left := make(map[string]int)
	for _, r := range allowed {
		left[r.key]++
	}
	for _, r := range repeated {
		if left[r.key]--; left[r.key] < 0 {
			return &Problem{RepeatedKey, r.line, fmt.Sprintf("%.40q is also in line %d", r.key, r.first)}
		}
	}
	return problem
}

func isBlank(text []byte) bool {
	return len(bytes.TrimSpace(bytes.TrimPrefix(text, []byte(byteOrderMark)))) == 0
}
