package editcheck

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/tailscale/hujson"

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

// dialectOf returns the JSON extensions that a text uses. For an invalid text it returns those that
// precede the first error of a standard parser.
func dialectOf(text []byte) (d dialect) {
	text, d.byteOrderMark = bytes.CutPrefix(text, []byte(byteOrderMark))
	wrong, isWrong := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage)))
	if !isWrong {
		return d
	}
	standard, commas, problem := standardize(text)
	if problem != nil {
		d.comments = wrong.Offset > 0 && text[wrong.Offset-1] == '/'
		return d
	}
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
	standard, commas, problem := standardize(text)
	if problem != nil {
		return nil, problem
	}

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

// The limits of a text with comments or trailing commas. Beyond them it counts as invalid. The parser
// builds a tree, and calls itself for each level without a limit, so a value of 2 MiB could overflow the
// stack of a node.
const (
	maxBrackets = 10_000
	maxCommas   = 100_000
)

// standardize returns a copy of text with blanks in place of its comments and trailing commas, and the
// offsets of these commas.
func standardize(text []byte) (standard []byte, commas []int, _ *Problem) {
	count := func(c string) int { return bytes.Count(text, []byte(c)) }
	if count("{")+count("[") > maxBrackets || count(",") > maxCommas {
		return nil, nil, &Problem{InvalidJSON, 0, "it is too large to have comments or trailing commas"}
	}
	tree, err := hujson.Parse(append(bytes.Clone(text), '\n')) // a comment in the last line needs its end
	if err != nil {
		line := 0
		_, _ = fmt.Sscanf(err.Error(), "hujson: line %d,", &line) // only the message has it; 0 means unknown
		last := 1 + bytes.Count(bytes.TrimRight(text, jsonSpace), []byte("\n"))
		return nil, nil, &Problem{InvalidJSON, min(line, last), cmp.Or(errors.Unwrap(err), err).Error()}
	}

	for v := range tree.All() {
		var last hujson.Value
		if array, ok := v.Value.(*hujson.Array); ok && len(array.Elements) > 0 {
			last = array.Elements[len(array.Elements)-1]
		} else if object, ok := v.Value.(*hujson.Object); ok && len(object.Members) > 0 {
			last = object.Members[len(object.Members)-1].Value
		}
		if last.AfterExtra != nil { // this is how hujson records a trailing comma
			commas = append(commas, last.EndOffset+len(last.AfterExtra))
		}
	}
	tree.Standardize()
	return tree.Pack()[:len(text)], commas, nil
}

// looksLikeJSON reports whether a text is an object or an array, in any dialect. Other values say
// nothing about a file's format: any number is JSON.
func looksLikeJSON(text []byte) bool {
	text = bytes.TrimPrefix(text, []byte(byteOrderMark))
	if !json.Valid(text) {
		text, _, _ = standardize(text) // nil for an invalid text
	}
	return bytes.IndexAny(bytes.TrimSpace(text), "{[") == 0
}
