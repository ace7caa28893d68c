package editcheck

import (
	"bytes"
	"encoding/json"

	"github.com/ha/doozer/internal/text/strictjson"
)

const (
	byteOrderMark = "\uFEFF"
	jsonSpace     = " \t\r\n"
)

// parseJSON returns the syntax error of a text in standard JSON, or else its repeated keys.
func parseJSON(text []byte) ([]repetition, *Problem) {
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

// dialectOf returns the JSON extensions that a text uses.
func dialectOf(text []byte) dialect {
	_, used := dialect{true, true, true}.standardize(text)
	return used
}

// parse returns the syntax error of a JSON text, or else its repeated keys. It accepts the extensions in
// d.
func (d dialect) parse(text []byte) ([]repetition, *Problem) {
	standard, _ := d.standardize(text)
	return parseJSON(standard)
}

// standardize returns a copy of text without the JSON extensions that d allows, and reports which of
// them it found. Line numbers do not change.
func (d dialect) standardize(text []byte) (_ []byte, used dialect) {
	if d.byteOrderMark {
		text, used.byteOrderMark = bytes.CutPrefix(text, []byte(byteOrderMark))
	}
	text = bytes.Clone(text)

	comma := -1      // the offset of the last token, if that is a comma after a value
	isValue := false // whether the last token ends a value
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == ' ', c == '\t', c == '\r', c == '\n':
			continue
		case c == '/' && d.comments:
			if n := blankComment(text[i:]); n > 0 {
				used.comments, i = true, i+n-1
				continue
			}
			if bytes.HasPrefix(text[i:], []byte("/*")) { // an unterminated comment
				return text, used
			}
		case c == '"':
			i = endOfString(text, i) - 1
		case c == ',' && isValue:
			comma, isValue = i, false
			continue
		case (c == '}' || c == ']') && comma >= 0 && d.trailingCommas:
			used.trailingCommas, text[comma] = true, ' '
		}
		comma, isValue = -1, text[i] != '{' && text[i] != '['
	}
	return text, used
}

// blankComment overwrites the comment at the start of a text with spaces, except for its line
// feeds. It returns the comment's length, or 0.
func blankComment(text []byte) (n int) {
	if bytes.HasPrefix(text, []byte("//")) {
		line, _, _ := bytes.Cut(text, []byte("\n"))
		n = len(line)
	} else if rest, ok := bytes.CutPrefix(text, []byte("/*")); ok {
		if _, after, isClosed := bytes.Cut(rest, []byte("*/")); isClosed {
			n = len(text) - len(after)
		}
	}
	for i, c := range text[:n] {
		if c != '\n' {
			text[i] = ' '
		}
	}
	return n
}

// looksLikeJSON reports whether a text is an object or an array, in any dialect. Other values say
// nothing about a file's format: any number is JSON.
func looksLikeJSON(text []byte) bool {
	standard, _ := dialect{true, true, true}.standardize(text)
	return bytes.IndexAny(bytes.TrimSpace(standard), "{[") == 0 && json.Valid(standard)
}
