// Package strictjson reads JSON from people and programs, and rejects everything that encoding/json
// ignores or replaces: unknown keys, keys of another case, repeated keys, unpaired UTF-16 surrogates,
// bytes that are not UTF-8, and text after the value. Each of these would silently change the sender's
// data.
package strictjson

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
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
	dec, err := newDecoder(text)
	switch {
	case errors.Is(err, errNotUTF8), errors.Is(err, errHalfCharacter):
		return fmt.Errorf(`%w: put binary values in the field "base64"`, err)
	case err != nil:
		return err
	}
	if begin, err := dec.Token(); err != nil || begin != json.Delim('{') {
		return errors.New("it is not a JSON object")
	}

	return readKeys(dec, func(key string, repeated bool) error {
		switch {
		case fields[key] == nil && skip(key):
			return dec.Decode(new(json.RawMessage))
		case fields[key] == nil:
			return fmt.Errorf("%.80q is not a known field", key)
		case repeated:
			return repeatedKey(key)
		}
		return readValue(dec, key, fields[key])
	})
}

// readKeys reads the rest of an object. It calls read for each key, to read its value.
func readKeys(dec *json.Decoder, read func(key string, repeated bool) error) error {
	for seen := map[string]bool{}; ; {
		token, err := dec.Token()
		key, isKey := token.(string)
		if !isKey { // the closing brace, or an error
			return err
		}
		if err := read(key, seen[key]); err != nil {
			return err
		}
		seen[key] = true
	}
}

// readValue reads the value of a key.
func readValue(dec *json.Decoder, key string, to any) error {
	b, isBytes := to.(*[]byte)
	var text *string
	if isBytes { // decode as a string: encoding/json would also accept an array
		to = &text
	}

	var wrong *json.UnmarshalTypeError
	switch err := dec.Decode(to); {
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
func Parse(text []byte) (any, error) {
	dec, err := newDecoder(text)
	if err != nil {
		return nil, err
	}
	dec.UseNumber()
	return parseValue(dec)
}

// parseValue reads the next value. It calls itself for nested values. Their depth is limited by
// encoding/json.
func parseValue(dec *json.Decoder) (any, error) {
	token, err := dec.Token()
	switch token {
	case json.Delim('{'):
		object := map[string]any{}
		return object, readKeys(dec, func(key string, repeated bool) (err error) {
			if repeated {
				return repeatedKey(key)
			}
			object[key], err = parseValue(dec)
			return err
		})
	case json.Delim('['):
		array := []any{}
		for dec.More() {
			value, err := parseValue(dec)
			if err != nil {
				return nil, err
			}
			array = append(array, value)
		}
		_, err = dec.Token() // consume the closing bracket
		return array, err
	}
	return token, err
}

func repeatedKey(key string) error { return fmt.Errorf("%.80q is a duplicate key", key) }

var (
	errNotUTF8       = errors.New("the text is not valid UTF-8")
	errHalfCharacter = errors.New(`unpaired UTF-16 surrogate (\ud800 to \udfff)`)
)

// newDecoder returns a decoder for text. It returns an error if text is not JSON, or has invalid
// characters that encoding/json would silently replace.
func newDecoder(text []byte) (*json.Decoder, error) {
	text, err := textfile.Decode(text)
	switch {
	case err != nil:
		return nil, err
	case !json.Valid(text):
		return nil, json.Unmarshal(text, new(json.RawMessage)) // its error states the reason
	case !utf8.Valid(text):
		return nil, errNotUTF8
	case hasLoneSurrogate(text):
		return nil, errHalfCharacter
	}
	return json.NewDecoder(bytes.NewReader(text)), nil
}

// hasLoneSurrogate reports whether text, which is valid JSON, has the escape of an unpaired UTF-16
// surrogate.
func hasLoneSurrogate(text []byte) bool {
	if !bytes.Contains(text, []byte(`\u`)) {
		return false
	}
	high := false // the previous escape was a high surrogate
	for i := 0; i < len(text); {
		code, n := readEscape(text[i:])
		isHigh, isLow := code>>10 == 0xd800>>10, code>>10 == 0xdc00>>10
		if high != isLow {
			return true
		}
		high = isHigh
		i += n
	}
	return high
}

// readEscape reads the beginning of a text. It returns the number in a \u escape, or 0, and the
// length of the escape or character.
func readEscape(text []byte) (code, n int) {
	switch {
	case text[0] != '\\':
		return 0, 1
	case text[1] != 'u':
		return 0, 2
	}
	u, _ := strconv.ParseUint(string(text[2:6]), 16, 16) // cannot fail, since the JSON is valid
	return int(u), 6
}
