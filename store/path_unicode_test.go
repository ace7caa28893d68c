package store

import (
	"errors"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestLetters(t *testing.T) {
	for _, path := range []string{
		"/ä", "/größe/10.0.0.1:80", "/漢字/ひらがな-カタカナ", "/한국어", "/ไทย", "/हिन्दी", "/русский/a", "/αβγ", "/עברית", "/٣",
		"/µs",
	} {
		assert.Equal(t, nil, CheckPath(path), path)
		assert.Equal(t, nil, CheckStoredPath(path), path)
		assert.T(t, !IsPlainPath(path), path)
	}

	for path, why := range map[string]string{
		"/a\u0308":     `normal form C, which is "/ä"`,
		"/\u0308a":     "begins with a mark",
		"/a\xff":       "bad path",
		"/a\u0085":     "U+0085",
		"/a\u00a0b":    "U+00A0",
		"/a\u2028":     "U+2028",
		"/a\u200db":    "U+200D",
		"/a\ufe0f":     "U+FE0F",
		"/\u3164":      "U+3164",
		"/\u202ea":     "U+202E",
		"/😀":           "U+1F600",
		"/ａ":           "U+FF41",
		"/𝐚":           "U+1D41A",
		"/x/p\u0430th": "mixes Latin and Cyrillic",
		"/α-test":      "mixes Greek and Latin",
		"/a~":          "bad path",
		"/a=b":         "bad path",
		"/a$b":         "bad path",
	} {
		err := CheckPath(path)
		assert.T(t, errors.Is(err, ErrBadPath) && strings.Contains(err.Error(), why), path, err)
		_, err = EncodeSet(path, nil, Clobber)
		assert.T(t, errors.Is(err, ErrBadPath), path)
	}

	later := "/\U0001dfff" // no letter yet
	_, err := EncodeSet(later, nil, Clobber)
	assert.T(t, errors.Is(err, ErrBadPath), err)
	_, err = EncodeDel(later, Clobber)
	assert.Equal(t, nil, err, "a node of a later release may have created this file")
	_, err = EncodeTxn([]Step{{Kind: Check, Path: later}, {Kind: Del, Path: later}})
	assert.Equal(t, nil, err)
	_, err = EncodeDel("/a\u0308", Clobber)
	assert.T(t, errors.Is(err, ErrBadPath), err)
	_, err = CompileGlob("/a\u0308*")
	assert.T(t, errors.Is(err, ErrBadPath) && strings.Contains(err.Error(), "normal form"), err)
}
