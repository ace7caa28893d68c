package editcheck

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"go.yaml.in/yaml/v4"

	"github.com/ha/doozer/internal/text/lazy"
)

// YAMLEntries returns an upper bound for the entries of lists and mappings in a file that Check parses as YAML,
// and 0 for other files. The parser needs memory for each entry. An entry needs one of the counted characters.
func YAMLEntries(name string, text []byte) (entries int) {
	if formatOfName(name) == yamlFormat {
		for _, indicator := range []byte("-:?,[{") {
			entries += bytes.Count(text, []byte{indicator})
		}
	}
	return entries
}

// versionDirective matches the directive of YAML 1.2. The library reads that syntax, but refuses the directive.
var versionDirective = lazy.Regexp(`(?m)^(\x{FEFF}?%YAML[ \t]+1\.)2\b`)

// ReadYAML calls visit with each document of a text. It builds no values, so aliases are not
// expanded, and any tag is allowed.
func ReadYAML(text []byte, visit func(document *yaml.Node)) error {
	if bytes.Contains(text, []byte("%YAML")) {
		text = versionDirective().ReplaceAll(text, []byte("${1}1"))
	}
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
	err := ReadYAML(text, func(document *yaml.Node) { repeated = appendRepeatedKeys(repeated, document) })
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
