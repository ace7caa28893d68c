package editcheck

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"go.yaml.in/yaml/v4"
)

// MaxYAML is the size in bytes above which YAML gets a warning instead of a check. A node runs the
// check for the web UI, and a syntax tree can take a hundred times the memory of its text.
const MaxYAML = 512 << 10

// checkYAML parses all documents of a text. isCollection says that they are valid, and that one is
// a mapping or a list. It builds no values, so aliases are not expanded, and any tag is allowed.
func checkYAML(text []byte) (isCollection bool, _ Warning) {
	if len(text) > MaxYAML {
		return false, Warning{Text: fmt.Sprintf("the new text was not checked: it is YAML of more than %d KiB", MaxYAML>>10)}
	}

	for documents := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		err := documents.Decode(&document)
		if errors.Is(err, io.EOF) {
			return isCollection, Warning{}
		}
		if err != nil {
			return false, describeYAMLError(text, err)
		}
		if key := findRepeatedKey(&document); key != nil {
			return false, syntaxWarning("YAML", key.Line, fmt.Sprintf("the key %.40q is repeated", key.Value))
		}
		for _, top := range document.Content {
			isCollection = isCollection || top.Kind == yaml.MappingNode || top.Kind == yaml.SequenceNode
		}
	}
}

// describeYAMLError also names the line where the broken part begins, because the parser notices a
// missing quote or colon only later.
func describeYAMLError(text []byte, err error) Warning {
	wrong, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return syntaxWarning("YAML", 0, err.Error())
	}
	lastLine := 1 + bytes.Count(bytes.TrimRight(text, "\r\n"), []byte("\n"))
	line, cause := min(wrong.Mark.Line, lastLine), wrong.Message
	if from := wrong.ContextMark.Line; from > 0 && from < line {
		cause += fmt.Sprintf(" %s from line %d", wrong.ContextMsg, from)
	}
	return syntaxWarning("YAML", line, cause)
}

// findRepeatedKey returns a key that its mapping already has, or nil. The library looks for those
// only when it builds values.
func findRepeatedKey(n *yaml.Node) *yaml.Node {
	seen := make(map[[2]string]bool)
	for i, child := range n.Content {
		isKey := n.Kind == yaml.MappingNode && i%2 == 0
		if isKey && child.Kind == yaml.ScalarNode {
			key := [2]string{child.ShortTag(), child.Value}
			if seen[key] {
				return child
			}
			seen[key] = true
		}
		if key := findRepeatedKey(child); key != nil {
			return key
		}
	}
	return nil
}
