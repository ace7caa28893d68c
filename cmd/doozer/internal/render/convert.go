package render

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"text/template"
	"unicode/utf8"

	"github.com/ha/doozer/internal/text/editcheck"
	"github.com/ha/doozer/internal/text/strictjson"
)

// The functions of this file, arithmetic.go and default.go have the names and arguments of Sprig's. That
// library turns bad input into 0, an empty text or the text of an error, which would reach a server's
// configuration. Here bad input is an error, so the last good file stays.

// conversionFunctions returns the functions that convert between data and text.
func conversionFunctions(l *Files) template.FuncMap {
	return template.FuncMap{
		"fromJson":     parseJSON,
		"toJson":       func(v any) (string, error) { return formatJSON(v, "") },
		"toPrettyJson": func(v any) (string, error) { return formatJSON(v, "  ") },
		"fromYaml":     parseYAML,
		"toYaml":       formatYAML,
		"quote":        quoteValues,
		"b64enc":       l.encodeBase64,
		"b64dec":       decodeBase64,
		"indent":       indentLines,
		"nindent": func(width, v any) (string, error) {
			text, err := indentLines(width, v)
			return "\n" + text, err
		},
	}
}

// scalarText returns a single value as a template prints it.
func scalarText(v any) (string, error) {
	switch v.(type) {
	case nil:
		return "", errNull
	case []any, []string, []file, []instance, map[string]any, unquotedKeys, file:
		return "", errors.New("a list or an object cannot be used as text; choose a field, or use toJson")
	}
	return fmt.Sprint(v), nil
}

// quoteValues puts each value into double quotes, with the escapes of Go, and spaces between them.
func quoteValues(first any, others ...any) (string, error) {
	var quoted []string
	for _, v := range append([]any{first}, others...) {
		text, err := scalarText(v)
		if err != nil {
			return "", err
		}
		quoted = append(quoted, strconv.Quote(text))
	}
	return strings.Join(quoted, " "), nil
}

// joinValues joins any list of single values. A null is an empty list, with a warning.
func (l *Files) joinValues(list any, sep string) (_ string, err error) {
	if list == nil {
		l.warnf("a null or missing list is joined into an empty text; "+
			"if that is right, write {{with .list}}{{join . %q}}{{end}}", sep)
		return "", nil
	}
	items := reflect.ValueOf(list)
	if _, isNumber := list.(spelledNumber); isNumber || items.Kind() != reflect.Slice {
		return "", errors.New("the value is not a list")
	}
	texts := make([]string, items.Len())
	for i := range texts {
		if texts[i], err = scalarText(items.Index(i).Interface()); err != nil {
			return "", fmt.Errorf("element %d: %w", i, err)
		}
	}
	return strings.Join(texts, sep), nil
}

// parseJSON reads one JSON value, with the extensions that the checks of a write allow.
func parseJSON(text string) (any, error) {
	standard := editcheck.StandardJSON([]byte(text))
	v, err := strictjson.Parse(standard)
	if _, isSyntax := errors.AsType[*json.SyntaxError](err); isSyntax {
		line, _ := strictjson.CheckSyntax(standard)
		return nil, fmt.Errorf("line %d: %w", line, err)
	} else if err != nil {
		return nil, err
	}
	return withNumbers(v), nil
}

// formatJSON returns a value as JSON, with sorted keys, and without a final line feed.
func formatJSON(v any, indent string) (string, error) {
	if hasBinary(reflect.ValueOf(v)) { // package json would silently replace invalid UTF-8
		return "", errors.New("a value is not UTF-8; use b64enc")
	}
	if list := reflect.ValueOf(v); list.Kind() == reflect.Slice && list.IsNil() { // print an empty list as [], not as null
		return "[]", nil
	}
	var text strings.Builder
	enc := json.NewEncoder(&text)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", indent)
	err := enc.Encode(v)
	return strings.TrimSuffix(text.String(), "\n"), err
}

// hasBinary reports whether a value has a text that is not UTF-8.
func hasBinary(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.String:
		return !utf8.ValidString(v.String())
	case reflect.Struct:
		return hasBinary(v.FieldByName("Value"))
	case reflect.Interface:
		return hasBinary(v.Elem())
	case reflect.Slice, reflect.Map:
		for _, item := range v.Seq2() {
			if hasBinary(item) {
				return true
			}
		}
	}
	return false
}

// encodeBase64 encodes a single value or a file. For a file it encodes the stored bytes, including any
// byte order mark.
func (l *Files) encodeBase64(v any) (string, error) {
	if f, isFile := v.(file); isFile {
		v = string(l.Value(f.Path))
	}
	text, err := scalarText(v)
	return base64.StdEncoding.EncodeToString([]byte(text)), err
}

func decodeBase64(text string) (string, error) {
	decoded, err := base64.StdEncoding.DecodeString(text)
	return string(decoded), err
}

// maxIndent keeps a wrong number in a file from filling the memory.
const maxIndent = 1000

// indentLines puts spaces before each line.
func indentLines(width, v any) (string, error) {
	n, err := toInteger(width)
	if err != nil || n < 0 || n > maxIndent {
		return "", fmt.Errorf("the width comes first, and is a number from 0 to %d", maxIndent)
	}
	text, err := scalarText(v)
	spaces := strings.Repeat(" ", int(n))
	return spaces + strings.ReplaceAll(text, "\n", "\n"+spaces), err
}
