// Package strictjson reads JSON from people and programs, and rejects everything that encoding/json
// ignores or replaces: unknown keys, keys of another case, repeated keys, unpaired UTF-16 surrogates,
// bytes that are not UTF-8, and text after the value. Each of these would silently change the sender's
// data.
package strictjson

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/ha/doozer/internal/text/textfile"
)

// Read reads text, which is one JSON object. It stores the value of each key where fields points
// to. A []byte is base64 text.
func Read(text []byte, fields map[string]any) error {
	return ReadKnown(text, fields, func(string) bool { return false })
}

// ReadKnown is Read for an object that a later release or another program may have written. It
// ignores the unknown keys for which skip returns true.
func ReadKnown(text []byte, fields map[string]any, skip func(key string) bool) error {
	text, err := decodeText(text)
	switch {
	case errors.Is(err, errNotUTF8), errors.Is(err, errHalfCharacter):
		return fmt.Errorf(`%w: put binary values in the field "base64"`, err)
	case err != nil:
		return err
	}

	// The decoder allows repeated keys, because those in a nested object are left to its own reader, whose
	// error can name the object.
	dec := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true))
	if begin, err := dec.ReadToken(); err != nil || begin.Kind() != '{' {
		return errors.New("it is not a JSON object")
	}
	for seen := map[string]bool{}; dec.PeekKind() != '}'; {
		name, err := dec.ReadToken()
		if err != nil {
			return err
		}
		key := name.String()
		switch {
		case fields[key] == nil && skip(key):
			err = dec.SkipValue()
		case fields[key] == nil:
			err = fmt.Errorf("%.80q is not a known field", key)
		case seen[key]:
			err = repeatedKey(key)
		default:
			err = readValue(dec, key, fields[key])
		}
		if err != nil {
			return err
		}
		seen[key] = true
	}
	return nil
}

// readValue reads the value of a key.
func readValue(dec *jsontext.Decoder, key string, to any) error {
	raw, err := dec.ReadValue()
	if err != nil {
		return err
	}
	b, isBytes := to.(*[]byte)
	var text *string
	if isBytes { // decode as a string: encoding/json would also accept an array
		to = &text
	}

	var wrong *json.UnmarshalTypeError
	switch err := json.Unmarshal(raw, to); {
	case errors.As(err, &wrong): // keep Go's type names out of the message
		return fmt.Errorf("%q cannot be a JSON %s", key, wrong.Value)
	case err != nil:
		return fmt.Errorf("%q: %w", key, err)
	case text == nil:
		return nil
	}

	value, err := base64.StdEncoding.DecodeString(*text)
	if err != nil {
		return fmt.Errorf("%q: %w", key, err)
	}
	*b = value
	return nil
}

// Parse reads one JSON value of any kind. It returns the types that encoding/json returns for an
// any, with json.Number for numbers.
func Parse(text []byte) (value any, err error) {
	if text, err = decodeText(text); err != nil {
		return nil, err
	}
	err = jsonv2.Unmarshal(text, &value, exactNumbers)
	if at, ok := errors.AsType[*jsontext.SyntacticError](err); ok && errors.Is(at, jsontext.ErrDuplicateName) {
		return nil, repeatedKey(at.JSONPointer.LastToken())
	}
	return value, err
}

// exactNumbers stores each number in an any as a json.Number, since a float64 would round it.
var exactNumbers = jsonv2.WithUnmarshalers(jsonv2.UnmarshalFromFunc(func(dec *jsontext.Decoder, to *any) error {
	if dec.PeekKind() != '0' {
		return errors.ErrUnsupported // decode it as usual
	}
	number, err := dec.ReadValue()
	*to = json.Number(number)
	return err
}))

func repeatedKey(key string) error { return fmt.Errorf("%.80q is a duplicate key", key) }

var (
	errNotUTF8       = errors.New("the text is not valid UTF-8")
	errHalfCharacter = errors.New(`unpaired UTF-16 surrogate (\ud800 to \udfff)`)
)

// decodeText returns text in UTF-8. It returns an error if text is not one JSON value, or has invalid
// characters. It does not look for repeated keys.
func decodeText(text []byte) ([]byte, error) {
	text, err := textfile.Decode(text)
	switch {
	case err != nil:
		return nil, err
	case jsontext.Value(text).IsValid(jsontext.AllowDuplicateNames(true)):
		return text, nil
	case !json.Valid(text):
		return nil, json.Unmarshal(text, new(json.RawMessage)) // its error states the reason
	case !utf8.Valid(text):
		return nil, errNotUTF8
	}
	return nil, errHalfCharacter // the only other fault that package json tolerates
}
