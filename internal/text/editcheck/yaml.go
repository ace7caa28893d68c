package editcheck

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// MaxYAML is the size in bytes above which edited YAML gets a warning instead of a check. A node
// runs the check for the web UI, and a syntax tree can take a hundred times the memory of its text.
const MaxYAML = 512 << 10

// readYAML calls visit with each document of a text. It builds no values, so aliases are not
// expanded, and any tag is allowed.
func readYAML(text []byte, visit func(document *yaml.Node)) error {
	// The library reads the syntax of YAML 1.2, but refuses that directive.
	text = bytes.ReplaceAll(text, []byte("%YAML 1.2"), []byte("%YAML 1.1"))
	for documents := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		err := documents.Decode(&document)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		visit(&document)
	}
}

// parseYAML returns the syntax error of a YAML text, or else its repeated keys.
func parseYAML(text []byte) (repeated []repetition, _ *Problem) {
	err := readYAML(text, func(document *yaml.Node) { repeated = appendRepeatedKeys(repeated, document) })
	if err != nil {
		return nil, describeYAMLError(text, err)
	}
	return repeated, nil
}

// describeYAMLError converts an error of the YAML parser to a Problem. The text also names the line
// where the broken part begins, because the parser notices a missing quote or colon only later.
func describeYAMLError(text []byte, err error) *Problem {
	wrong, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return &Problem{InvalidYAML, 0, err.Error()}
	}
	lastLine := 1 + bytes.Count(bytes.TrimRight(text, "\r\n"), []byte("\n"))
	line, cause := min(wrong.Mark.Line, lastLine), wrong.Message
	if from := wrong.ContextMark.Line; from > 0 && from < line {
		cause += fmt.Sprintf(" %s from line %d", wrong.ContextMsg, from)
	}
	return &Problem{InvalidYAML, line, cause}
}

// appendRepeatedKeys appends the duplicate keys of all mappings at or below n. The YAML library looks
// for duplicates only when it builds values. A second merge key, <<, replaces no value, so it is not
// reported.
func appendRepeatedKeys(repeated []repetition, n *yaml.Node) []repetition {
	seen := make(map[[2]string]int)
	for i, child := range n.Content {
		isKey := n.Kind == yaml.MappingNode && i%2 == 0
		if isKey && child.Kind == yaml.ScalarNode && child.ShortTag() != "!!merge" {
			key := [2]string{child.ShortTag(), child.Value}
			if first := seen[key]; first > 0 {
				repeated = append(repeated, repetition{child.Value, child.Line, first})
			} else {
				seen[key] = child.Line
			}
		}
		repeated = appendRepeatedKeys(repeated, child)
	}
	return repeated
}

// looksLikeYAML reports whether a text is YAML with at least one setting. It is not enough that the text
// parses, because "Note: closed today", the heading "[main]" and almost any other line are valid YAML.
func looksLikeYAML(text []byte) (hasSetting bool) {
	if len(text) > MaxYAML { // examine only the first lines
		text = text[:bytes.LastIndexByte(text[:MaxYAML], '\n')+1]
	}
	err := readYAML(text, func(document *yaml.Node) {
		hasSetting = hasSetting || slices.ContainsFunc(document.Content, containsSetting)
	})
	return err == nil && hasSetting
}

// containsSetting reports whether a node is a mapping or a list with an entry that is not prose.
func containsSetting(n *yaml.Node) bool {
	if n.Kind == yaml.SequenceNode {
		isHeading := n.Style&yaml.FlowStyle != 0 && len(n.Content) == 1
		return !isHeading && slices.ContainsFunc(n.Content, func(item *yaml.Node) bool {
			return isWord(item) || containsSetting(item)
		})
	}
	for entry := range slices.Chunk(n.Content, 2) {
		key, value := entry[0], entry[1]
		isPlain := value.Kind == yaml.ScalarNode && value.Style == 0
		if isWord(key) && !strings.Contains(key.Value, "=") && (isWord(value) || !isPlain) {
			return true
		}
	}
	return false
}

func isWord(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && n.Value != "" && !strings.ContainsAny(n.Value, " \t\n")
}
