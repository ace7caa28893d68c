package render

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ha/doozer/internal/text/editcheck"
	"github.com/ha/doozer/internal/text/lazy"
)

// parseYAML reads one YAML document. It returns the types of parseJSON, and those of unquoted.go.
func parseYAML(text string) (any, error) {
	var documents []*yaml.Node
	err := editcheck.ReadYAML([]byte(text), func(document *yaml.Node) { documents = append(documents, document) })
	switch {
	case err != nil, len(documents) == 0:
		return nil, err
	case len(documents) > 1:
		return nil, errors.New("the YAML text has several documents, but only one is allowed")
	}

	// Decode the whole document once, to reject cyclic or excessive aliases. The library detects them
	// only within one Decode call, and yamlValue makes many calls.
	if err := documents[0].Decode(new(any)); err != nil {
		return nil, err
	}
	var v yamlValue
	err = documents[0].Decode(&v)
	return v.data, err
}

// yamlValue decodes YAML so that numbers keep their digits, and keys and dates stay text.
type yamlValue struct{ data any }

// orNull returns the data. The library decodes a null as a nil pointer.
func (v *yamlValue) orNull() any {
	if v == nil {
		return nil
	}
	return v.data
}

// UnmarshalYAML implements yaml.Unmarshaler.
func (v *yamlValue) UnmarshalYAML(n *yaml.Node) (err error) {
	switch n.Kind {
	case yaml.MappingNode:
		var fields map[string]*yamlValue
		err = n.Decode(&fields)
		object := make(map[string]any, len(fields))
		for key, field := range fields {
			object[key] = field.orNull()
		}
		if v.data = object; !hasQuotedKey(n) {
			v.data = unquotedKeys(object)
		}
	case yaml.SequenceNode:
		var items []*yamlValue
		err = n.Decode(&items)
		list := make([]any, len(items))
		for i, item := range items {
			list[i] = item.orNull()
		}
		v.data = list
	default:
		v.data, err = decodeScalar(n)
	}
	return err
}

func decodeScalar(n *yaml.Node) (v any, err error) {
	err = n.Decode(&v)
	switch v.(type) {
	case nil, bool:
		return v, err
	case int, int64, uint64, float64:
		return yamlNumber(n.Value, v), err
	}
	if n.Style == 0 {
		return unquotedText(n.Value), err
	}
	return n.Value, err
}

// leadingZero matches an integer such as 0640, which is octal in YAML 1.1, and decimal in YAML 1.2.
var leadingZero = lazy.Regexp(`^[-+]?0[0-9_]+$`)

// yamlNumber returns a number that keeps its text. value is the Go number that the library has read from it.
//
// JSON cannot spell 0x1F, 1_000 or +1, so toJson prints the same number in its own way. It prints digits with a
// leading zero as a string, because readers disagree about their value.
func yamlNumber(text string, value any) any {
	digits := strings.TrimPrefix(strings.ReplaceAll(text, "_", ""), "+")
	if !json.Valid([]byte(digits)) {
		digits = fmt.Sprint(value)
	}
	s := spelling{value: newNumber(digits), text: text, json: digits, yaml: text}
	switch {
	case !json.Valid([]byte(digits)): // infinity and NaN have no JSON form
		return value
	case s.value.String() == text && s.value.inYAML() == text:
		return s.value
	case leadingZero().MatchString(text):
		s.json = strconv.Quote(text)
	}
	return newSpelledNumber(s)
}

// formatYAML is like formatJSON, but returns YAML, also without a final line feed.
func formatYAML(v any) (string, error) {
	asJSON, err := formatJSON(v, "")
	if err != nil {
		return "", err
	}
	switch v.(type) {
	case string, []any, map[string]any, spelledNumber, unquotedText, unquotedKeys: // these can be encoded as they are
	default:
		if v, err = parseJSON(asJSON); err != nil {
			return "", err
		}
	}

	var text strings.Builder
	enc := yaml.NewEncoder(&text)
	enc.SetIndent(2)
	err = errors.Join(enc.Encode(v), enc.Close())
	return strings.TrimSuffix(text.String(), "\n"), err
}
