package textfile

import (
	"fmt"
	"strings"
	"unicode"
)

// Field is a line of the form "name = value".
type Field struct {
	Name, Value string
	Line        int // from 1
}

// Fields returns the fields of a text that can also have comments and PEM blocks. Its errors begin
// with path, and do not quote the text, which may have secrets.
func Fields(path, text string) (fields []Field, err error) {
	inBlock := false
	for i, line := range Lines(text) {
		line = strings.TrimSpace(strings.TrimPrefix(line, "\ufeff"))
		name, value, assigns := strings.Cut(line, "=")
		switch {
		case strings.HasPrefix(line, "-----"):
			inBlock = strings.Contains(line, "-----BEGIN ")
		case inBlock || line == "" || line[0] == '#' || line[0] == ';':
		case !assigns:
			return nil, fmt.Errorf("%s:%d: the line does not have the form name = value", path, i+1)
		default:
			fields = append(fields, Field{strings.TrimSpace(name), Value(value), i + 1})
		}
	}
	return fields, nil
}

// List returns the values between commas or blanks.
func List(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}
