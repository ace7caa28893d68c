package cli

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// IsTerminal reports whether a reader or writer is a terminal.
func IsTerminal(f any) bool {
	file, ok := f.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// TerminalWidth returns the number of columns of a file, or 0 if it is not a terminal.
func TerminalWidth(f *os.File) int {
	width, _, _ := term.GetSize(int(f.Fd()))
	return max(width, 0)
}

// Plural returns a number with its noun: "1 file", "2 files".
func Plural(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// Text from others, such as a value of the tree, must neither end its line and forge the next one,
// nor control the terminal.

// PrintableValue returns a value for the end of a line: unchanged, or quoted as in Go if it contains a
// character that could break the line or control the terminal.
func PrintableValue(value string) string {
	if !utf8.ValidString(value) || strings.ContainsFunc(value, isHarmful) || strings.Contains(value, "\n") {
		return strconv.Quote(value)
	}
	return value
}

// PrintableText returns text with each character that could control the terminal, and each byte that is
// not UTF-8, escaped as in Go. It keeps line feeds.
func PrintableText(text string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, isHarmful) {
		return text
	}
	var b strings.Builder
	for len(text) > 0 {
		r, n := utf8.DecodeRuneInString(text)
		if isHarmful(r) || r == utf8.RuneError && n == 1 {
			quoted := strconv.Quote(text[:n])
			b.WriteString(quoted[1 : len(quoted)-1])
		} else {
			b.WriteString(text[:n])
		}
		text = text[n:]
	}
	return b.String()
}

// JSONOutput returns a writer for whole lines of JSON. For a terminal, it also escapes the control and
// text-direction characters that a JSON encoder leaves alone. The decoded data stays the same.
func JSONOutput(w io.Writer, isTerminal bool) io.Writer {
	if isTerminal {
		return printableJSON{w}
	}
	return w
}

type printableJSON struct{ io.Writer }

// Write implements io.Writer.
func (w printableJSON) Write(line []byte) (int, error) {
	escaped := line
	if bytes.ContainsFunc(line, isHarmful) {
		escaped = nil
		for _, r := range string(line) {
			if isHarmful(r) {
				escaped = fmt.Appendf(escaped, `\u%04x`, r)
			} else {
				escaped = utf8.AppendRune(escaped, r)
			}
		}
	}
	if _, err := w.Writer.Write(escaped); err != nil {
		return 0, err
	}
	return len(line), nil
}

// isHarmful reports whether a character is a control character other than a tab or a line feed,
// separates lines, or changes the direction of the text after it.
func isHarmful(r rune) bool {
	switch {
	case r == '\t', r == '\n':
		return false
	case r == '\u2028', r == '\u2029':
		return true
	}
	return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)
}

// ShellWord quotes a word for a POSIX shell, if necessary.
func ShellWord(word string) string {
	isSpecial := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("/.,:_-", r)
	}
	if !strings.ContainsFunc(word, isSpecial) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
