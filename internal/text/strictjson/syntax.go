package strictjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"unicode/utf8"
)

// CheckSyntax returns why a text is not one JSON value in UTF-8, and the line of the error, from 1.
func CheckSyntax(text []byte) (line int, err error) {
	if bytes.HasPrefix(text, []byte("\uFEFF")) {
		return 1, errors.New("it begins with a byte order mark, which many parsers refuse")
	}
	for content := range bytes.Lines(text) {
		line++
		if !utf8.Valid(content) {
			return line, errors.New("it is not UTF-8")
		}
	}

	text = bytes.TrimRight(text, " \t\r\n") // report an unexpected end at the last line that has text
	wrong, isWrong := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage)))
	if !isWrong {
		return 0, nil
	}
	return 1 + bytes.Count(text[:max(0, wrong.Offset-1)], []byte("\n")), wrong
}
