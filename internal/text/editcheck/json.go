package editcheck

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"strings"

	"github.com/tidwall/jsonc"

	"github.com/ha/doozer/internal/text/strictjson"
)

const (
	byteOrderMark = "\uFEFF"
	jsonSpace     = " \t\r\n"
)

// parseJSON returns the syntax error of a text in standard JSON, or else its repeated keys.
func parseJSON(text []byte) ([]repetition, *Problem) {
	if jsontext.Value(text).IsValid() { // one quick pass, which also rejects repeated keys, but names no lines
		return nil, nil
	}
	if line, err := strictjson.CheckSyntax(text); err != nil {
		return nil, &Problem{InvalidJSON, line, err.Error()}
	}
	return repeatedJSONKeys(text), nil
}

// repeatedJSONKeys returns the duplicate keys in text, which must be valid JSON. It scans the bytes
// itself, because the tokens of encoding/json take several times as long as the check of the syntax.
func repeatedJSONKeys(text []byte) (repeated []repetition) {
	var objects []map[string]int // for each open object, the first line of each key
	line := 1
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\n':
			line++
		case '{':
			objects = append(objects, make(map[string]int))
		case '}':
			objects = objects[:len(objects)-1]
		case '"':
			quoted := text[i:endOfString(text, i)]
			i += len(quoted) - 1
			if !bytes.HasPrefix(bytes.TrimLeft(text[i+1:], jsonSpace), []byte(":")) {
				continue
			}
			key, seen := unquote(quoted), objects[len(objects)-1]
			if first := seen[key]; first > 0 {
				repeated = append(repeated, repetition{key, line, first})
			} else {
				seen[key] = line
			}
		}
	}
	return repeated
}

// endOfString returns the offset after the string whose quote is at start.
func endOfString(text []byte, start int) int {
	for i := start + 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(text)
}

func unquote(quoted []byte) string {
	if bytes.ContainsRune(quoted, '\\') {
		var s string
		if json.Unmarshal(quoted, &s) == nil {
			return s
		}
	}
	return string(quoted[1 : len(quoted)-1])
}

// dialect is a set of extensions to JSON, which programs such as .NET and tsc accept.
type dialect struct{ byteOrderMark, comments, trailingCommas bool }

// dialectOf returns the JSON extensions that a text uses, even if it is invalid.
func dialectOf(text []byte) (d dialect) {
	text, d.byteOrderMark = bytes.CutPrefix(text, []byte(byteOrderMark))
	if json.Valid(text) {
		return d
	}
	standard, commas := standardize(text)
	d.comments = bytes.Count(standard, []byte("/")) < bytes.Count(text, []byte("/"))
	d.trailingCommas = len(commas) > 0
	return d
}

// parse returns the syntax error of a JSON text, or else its repeated keys. It accepts the extensions in
// d.
func (d dialect) parse(text []byte) ([]repetition, *Problem) {
	if d.byteOrderMark {
		text = bytes.TrimPrefix(text, []byte(byteOrderMark))
	}
	if !d.comments && !d.trailingCommas || json.Valid(text) || bytes.HasPrefix(text, []byte(byteOrderMark)) {
		return parseJSON(text)
	}
	standard, commas := standardize(text)

	// Keep the extension that d lacks, so that parseJSON reports it.
	if !d.comments {
		standard = bytes.Clone(text)
	}
	for _, at := range commas {
		if standard[at] = ','; d.trailingCommas {
			standard[at] = ' '
		}
	}
	return parseJSON(standard)
}

// standardize returns a copy of text with blanks in place of its comments and trailing commas, and the
// offsets of these commas. It takes linear time and no stack, whatever the text is.
func standardize(text []byte) (standard []byte, commas []int) {
	text = bytes.ReplaceAll(text, []byte("\r"), []byte("\t")) // only a line feed ends a comment
	standard = jsonc.ToJSON(text)

	// Without closing brackets no comma is trailing, so this copy loses only the comments.
	withCommas := jsonc.ToJSON([]byte(strings.NewReplacer("]", "0", "}", "0").Replace(string(text))))
	for at, c := range withCommas {
		if c != ',' || standard[at] == ',' {
			continue
		}
		before := bytes.TrimRight(withCommas[:at], jsonSpace)
		if bytes.HasSuffix(before, []byte("[")) || bytes.HasSuffix(before, []byte("{")) {
			standard[at] = ',' // it follows no element
		} else {
			commas = append(commas, at)
		}
	}
	return standard, commas
}

// StandardJSON returns a text without the extensions that a stored file may have: a byte order mark, comments and
// trailing commas. Line numbers stay the same.
func StandardJSON(text []byte) []byte {
	if text = bytes.TrimPrefix(text, []byte(byteOrderMark)); !json.Valid(text) {
		text, _ = standardize(text)
	}
	return text
}
