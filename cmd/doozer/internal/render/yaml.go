package render

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v4"
)

// parseYAML reads one YAML document into the same Go types as parseJSON. It records the scalars that had
// no quotes in the map unquoted.
func parseYAML(text string, unquoted unquotedTexts) (any, error) {
	// The yaml library rejects the 1.2 directive, but can parse the document after it.
	if rest, ok := strings.CutPrefix(text, "%YAML 1.2"); ok {
		text = "%YAML 1.1" + rest
	}
	documents := yaml.NewDecoder(strings.NewReader(text))
	var document yaml.Node
	if err := documents.Decode(&document); errors.Is(err, io.EOF) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if err := documents.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return nil, cmp.Or(err, errors.New("the YAML text has several documents, but only one is allowed"))
	}

	// Decode the whole document once, to reject cyclic or excessive aliases. The library detects them
	// only within one Decode call, and yamlValue makes many calls.
	if err := document.Decode(new(any)); err != nil {
		return nil, err
	}
	unquoted.mark(&document)
	var v yamlValue
	err := document.Decode(&v)
	return withNumbers(v.data), err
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
		v.data = object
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
		// Prefer the original spelling. Use the decimal form if that is invalid JSON, as for 0x1f.
		for _, digits := range []string{n.Value, fmt.Sprint(v)} {
			if json.Valid([]byte(digits)) {
				return json.Number(digits), err
			}
		}
		return v, err // infinity and NaN have no JSON form
	}
	return n.Value, err
}

// MarshalYAML implements yaml.Marshaler. For readers of YAML 1.1, an exponent needs a point and a
// sign.
func (n number) MarshalYAML() (any, error) {
	digits, exponent, hasExponent := strings.Cut(strings.ToLower(n.String()), "e")
	if hasExponent {
		if !strings.Contains(digits, ".") {
			digits += ".0"
		}
		if !strings.ContainsAny(exponent, "+-") {
			exponent = "+" + exponent
		}
		digits += "e" + exponent
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Value: digits}, nil
}

// formatYAML is like formatJSON, but returns YAML, also without a final line feed.
func formatYAML(v any, unquoted unquotedTexts) (string, error) {
	asJSON, err := formatJSON(v, "")
	if err != nil {
		return "", err
	}
	switch v.(type) {
	case string, []any, map[string]any: // these have the types of parseJSON already
		v = unquoted.withPlainScalars(v)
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
