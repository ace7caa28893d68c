// Package jsonlines writes files and changes as JSON objects, one a line. All programs use the same
// form, so that one can read what another has printed.
package jsonlines

import (
	"encoding/json"
	"errors"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ha/doozer/internal/ctl"
)

// NewEncoder returns an encoder that writes each object on a line of its own.
func NewEncoder(w io.Writer) *json.Encoder {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	return enc
}

// SetFor returns the "event" of a file with a TTL, such as "set for 10m0s", in an export.
func SetFor(lifetime time.Duration) string { return setWord + string(ctl.FormatLifetime(lifetime)) }

// LifetimeOf returns the TTL in an exported event such as "set for 10m0s", or 0 for any other event.
func LifetimeOf(event string) time.Duration {
	if text, ok := strings.CutPrefix(event, setWord); ok {
		if lifetime, ok := ctl.ParseLifetime(text); ok {
			return lifetime
		}
	}
	return 0
}

const setWord = "set "

// Body is the value of a file, as a part of an object: text if it is UTF-8, otherwise base 64.
// Without a value both are nil.
type Body struct {
	Value  *string `json:"value,omitempty"`
	Base64 []byte  `json:"base64,omitempty"`
}

// NewBody returns the body for a value.
func NewBody(value []byte) Body {
	if !utf8.Valid(value) {
		return Body{Base64: value}
	}
	return Body{Value: new(string(value))}
}

// Bytes returns the value that was encoded.
func (b *Body) Bytes() []byte {
	if b.Value != nil {
		return []byte(*b.Value)
	}
	return b.Base64
}

// Check returns an error unless exactly one of Value and Base64 is set.
func (b *Body) Check() error {
	switch {
	case b.Value == nil && b.Base64 == nil:
		return errors.New(`there is neither a "value" nor "base64"`)
	case b.Value != nil && b.Base64 != nil:
		return errors.New(`both "value" and "base64" are set: use only one`)
	}
	return nil
}
