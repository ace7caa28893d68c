// Package editcheck finds edits that are probably mistakes, so that doozer edit and the web UI can
// ask the same question before they write. Nodes accept any value.
package editcheck

import (
	"bytes"
	"fmt"
	"path"
	"strings"

	"github.com/ha/doozer/internal/text/strictjson"
)

// Warning is a reason to ask before a write. The zero value is none.
type Warning struct {
	Text string `json:"warning,omitempty"` // a clause, which names the line
	Line int    `json:"line,omitempty"`    // from 1; 0 if it is about the whole text
}

// Check warns if an edit empties a file, or breaks its JSON or YAML.
//
// The extension of the name gives the format. Without a known one, the old value has to be a
// mapping or a list, because any number is JSON and almost any sentence is YAML. A value that was
// broken before gets no warning: it may be a template.
func Check(name string, old, edited []byte) Warning {
	wasEmpty := isBlank(old)
	if isBlank(edited) && !wasEmpty {
		return Warning{Text: "the new text is empty"}
	}

	switch strings.ToLower(path.Ext(name)) {
	case ".json":
		if wasEmpty || checkJSON(old) == (Warning{}) {
			return checkJSON(edited)
		}
	case ".yaml", ".yml":
		if _, before := checkYAML(old); before == (Warning{}) || len(old) > MaxYAML {
			_, after := checkYAML(edited)
			return after
		}
	default:
		if isJSONCollection(old) {
			return checkJSON(edited)
		}
		if isCollection, _ := checkYAML(old); isCollection {
			_, after := checkYAML(edited)
			return after
		}
	}
	return Warning{}
}

func isBlank(text []byte) bool { return len(bytes.TrimSpace(text)) == 0 }

func isJSONCollection(text []byte) bool {
	return bytes.IndexAny(bytes.TrimSpace(text), "{[") == 0 && checkJSON(text) == (Warning{})
}

func checkJSON(text []byte) Warning {
	line, err := strictjson.CheckSyntax(text)
	if err != nil {
		return syntaxWarning("JSON", line, err.Error())
	}
	return Warning{}
}

func syntaxWarning(format string, line int, cause string) Warning {
	if line > 0 {
		cause = fmt.Sprintf("line %d: %s", line, cause)
	}
	return Warning{fmt.Sprintf("the new text is not valid %s: %.200s", format, cause), line}
}
