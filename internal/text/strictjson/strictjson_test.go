package strictjson

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestRead(t *testing.T) {
	for text, want := range map[string]string{
		`{"rev":12,"value":"é😀\ud83d\ude00\\ud83d","base64":"/wA="}`: "",
		"\ufeff{}\n":                   "",
		"\xff\xfe{\x00}\x00":           "",
		"{\x00}\x00":                   "the text is in UTF-16 or UTF-32 and cannot be read: save it as UTF-8",
		`{"value":null}`:               "",
		`{"Value":"x"}`:                `"Value" is not a known field`,
		`{"value":"","value":""}`:      `"value" is a duplicate key`,
		`{"value":"","v\u0061lue":""}`: `"value" is a duplicate key`,
		`{"value":1}`:                  `"value" cannot be a JSON number`,
		`{"rev":"1"}`:                  `"rev" cannot be a JSON string`,
		`{"rev":1.0}`:                  `"rev" cannot be a JSON number 1.0`,
		`{"rev":1e3}`:                  `"rev" cannot be a JSON number 1e3`,
		`{"rev":9223372036854775808}`:  `"rev" cannot be a JSON number 9223372036854775808`,
		`{"base64":[1,2]}`:             `"base64" cannot be a JSON array`,
		`{"base64":"/w"}`:              `"base64": illegal base64 data at input byte 0`,
		`{"value":"\ud83d"}`:           `unpaired UTF-16 surrogate (\ud800 to \udfff): put binary values in the field "base64"`,
		`{"value":"\ude00\ud83d"}`:     `unpaired UTF-16 surrogate (\ud800 to \udfff): put binary values in the field "base64"`,
		"{\"value\":\"\xff\"}":         `the text is not valid UTF-8: put binary values in the field "base64"`,
		`{} {}`:                        `invalid character '{' after top-level value`,
		`[]`:                           `it is not a JSON object`,
		``:                             `unexpected end of JSON input`,
	} {
		var rev *int64
		var value *string
		var other []byte
		got := ""
		if err := Read([]byte(text), map[string]any{"rev": &rev, "value": &value, "base64": &other}); err != nil {
			got = err.Error()
		}
		assert.Equal(t, want, got, text)
		if rev != nil && *rev == 12 {
			assert.Equal(t, `é😀😀\ud83d`, *value)
			assert.Equal(t, []byte{0xff, 0}, other)
		}
	}
}

func TestReadKnown(t *testing.T) {
	var value string
	for text, ok := range map[string]bool{
		`{"by":{"a":[1]},"value":"x","by":2}`: true,
		`{"value":"x","value":"y"}`:           false,
		`{"value":"x","Value":"y"}`:           false,
	} {
		err := ReadKnown([]byte(text), map[string]any{"value": &value}, func(key string) bool { return key == "by" })
		assert.Equal(t, ok, err == nil, text, err)
		assert.Equal(t, "x", value)
	}
}

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"\ufeff" + `{"a":{"b":[1.10,9007199254740993,{}]},"c":{"b":null},"":true}` +
			"\n": "map[:true a:map[b:[1.10 9007199254740993 map[]]] c:map[b:<nil>]]",
		`[]`:                       "[]",
		`"\ud83d\ude00"`:           "😀",
		`{"a":{"b":1,"\u0062":2}}`: `"b" is a duplicate key`,
		`[{"":1,"":1}]`:            `"" is a duplicate key`,
		`{"a":["\ud83d"]}`:         `unpaired UTF-16 surrogate (\ud800 to \udfff)`,
		`{"\ude00":1}`:             `unpaired UTF-16 surrogate (\ud800 to \udfff)`,
		"[\"\xff\"]":               `the text is not valid UTF-8`,
		`1 2`:                      `invalid character '2' after top-level value`,
		`{"a":1,}`:                 `invalid character '}' looking for beginning of object key string`,
		``:                         `unexpected end of JSON input`,
	} {
		value, err := Parse([]byte(text))
		got := fmt.Sprint(value)
		if err != nil {
			got = err.Error()
		}
		assert.Equal(t, want, got, text)
	}
	_, err := Parse([]byte(strings.Repeat("[", 1_000_000)))
	assert.NotEqual(t, nil, err)
}
