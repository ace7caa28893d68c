package textfile

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/ha/doozer/internal/text/lazy"
)

// Field is a line of the form "name = value".
type Field struct {
	Name, Value string
	Literal     string // Value with its quotes
	Line        int    // the line number, counted from 1
}

// IsComment reports whether a line is blank, or begins with # or a semicolon.
func IsComment(line string) bool {
	line = trimLine(line)
	return line == "" || line[0] == '#' || line[0] == ';'
}

func trimLine(line string) string { return strings.TrimSpace(strings.TrimPrefix(line, "\ufeff")) }

// CutField splits a line, and leaves Line unset. ok is false for a comment, and a line without "=".
func CutField(line string) (f Field, ok bool) {
	name, value, assigns := strings.Cut(line, "=")
	if !assigns || IsComment(line) {
		return Field{}, false
	}
	return Field{Name: trimLine(name), Value: Value(value), Literal: strings.TrimSpace(value)}, true
}

// lineStart matches what usually begins a line: a field, or the marker of a PEM block.
var lineStart = lazy.Regexp(`(^|\s|\\n)([a-z][\w-]* = |DOOZER_\w+=)|-----(BEGIN|END) `)

// CheckLineBreaks returns an error if all lines of a text have become one, as after echo without
// quotes. That line is often a comment, so the text would set nothing.
func CheckLineBreaks(path, text string) error {
	if strings.ContainsAny(strings.TrimSpace(text), "\r\n") || len(lineStart().FindAllString(text, 2)) < 2 {
		return nil
	}
	return fmt.Errorf("%s: its line breaks are lost, and all is on one line: copy it again, "+
		"and put quotes around a variable that holds it", path)
}

// Fields returns the fields of a text that can also have comments and PEM blocks. Its errors begin
// with path, and do not quote the text, which may have secrets.
func Fields(path, text string) (fields []Field, err error) {
	if err := CheckLineBreaks(path, text); err != nil {
		return nil, err
	}
	inBlock := false
	for i, line := range Lines(text) {
		f, ok := CutField(line)
		switch {
		case strings.HasPrefix(trimLine(line), "-----"):
			inBlock = strings.Contains(line, "-----BEGIN ")
		case inBlock || IsComment(line):
		case !ok:
			return nil, fmt.Errorf("%s:%d: the line does not have the form name = value", path, i+1)
		default:
			f.Line = i + 1
			fields = append(fields, f)
		}
	}
	return fields, nil
}

// List returns the values between commas or blanks.
func List(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}
