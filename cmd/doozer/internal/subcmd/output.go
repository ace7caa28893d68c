package subcmd

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf8"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/jsonlines"
)

// The formats of -o.
const (
	inText = "text"
	InJSON = "json" // an object a line
	InRaw  = "raw"  // values, and nothing else
)

// Entry is the JSON object for a file.
type Entry struct {
	Path string `json:"path"`
	Rev  *int64 `json:"rev,omitempty"`
	jsonlines.Body
}

// PrintJSON prints an object on a line of its own. Like all methods that print, it returns the first
// error of the output. The error is sticky, and doozer reports it on exit, so a caller needs to check it
// only to stop early.
func (inv *Invocation) PrintJSON(object any) error {
	return jsonlines.NewEncoder(cli.JSONOutput(inv.Out, inv.Terminal)).Encode(object)
}

// Printf prints text.
func (inv *Invocation) Printf(format string, args ...any) error {
	_, err := fmt.Fprintf(inv.Out, format, args...)
	return err
}

// PrintLine prints an object with -o json, and otherwise a line of text.
func (inv *Invocation) PrintLine(object any, format string, args ...any) error {
	if inv.Format == InJSON {
		return inv.PrintJSON(object)
	}
	return inv.Printf(format+"\n", args...)
}

// Report prints a message for people on standard error.
func (inv *Invocation) Report(format string, args ...any) {
	fmt.Fprintf(inv.Errs, "doozer: "+format+"\n", args...)
}

// Warn prints a warning on standard error.
func (inv *Invocation) Warn(format string, args ...any) {
	cli.Warn(inv.Errs, "doozer", fmt.Sprintf(format, args...))
}

// PrintField prints a value. As JSON, it is an object with one field.
func (inv *Invocation) PrintField(name string, value any) error {
	return inv.PrintLine(map[string]any{name: value}, "%v", value)
}

// PrintRev prints the revision of a write.
func (inv *Invocation) PrintRev(path string, rev int64) error {
	return inv.PrintLine(Entry{Path: path, Rev: &rev}, "%d", rev)
}

// ArgOr returns args[i], or other if there are too few arguments.
func ArgOr(args []string, i int, other string) string {
	if i < len(args) {
		return args[i]
	}
	return other
}

// ColumnGap is the number of spaces between two columns.
const ColumnGap = 2

// Table prints text in columns, or with -o json an object for each row.
type Table struct {
	Inv     *Invocation
	columns int
	Rows    []string // with a tab between two cells
}

// NewTable returns a table with the titles of its columns.
func (inv *Invocation) NewTable(titles ...string) *Table {
	return &Table{inv, len(titles), []string{strings.Join(titles, "\t")}}
}

// AddRow adds a row, or with -o json prints object at once. Only the last column can have a colour,
// since all other cells go through QuotedWord.
func (t *Table) AddRow(object any, cells ...any) {
	if t.Inv.Format == InJSON {
		t.Inv.PrintJSON(object)
		return
	}
	texts := make([]string, t.columns) // pad short rows, which would break tabwriter's alignment
	for i, cell := range cells {
		texts[i] = cmp.Or(fmt.Sprint(cell), "-")
		if i < t.columns-1 {
			texts[i] = QuotedWord(texts[i])
		}
	}
	t.Rows = append(t.Rows, strings.Join(texts, "\t"))
}

// Print prints all rows as text. Objects have been printed already.
func (t *Table) Print() {
	if t.Inv.Format != InJSON {
		t.Inv.Printf("%s", alignRows(t.Rows))
	}
}

// alignRows returns a line for each row, whose cells are separated by tabs.
func alignRows(rows []string) string {
	var aligned, trimmed strings.Builder
	w := tabwriter.NewWriter(&aligned, 0, 0, ColumnGap, ' ', 0)
	fmt.Fprintln(w, strings.Join(rows, "\n"))
	w.Flush()
	for line := range strings.Lines(aligned.String()) {
		trimmed.WriteString(strings.TrimRight(line, " \n"))
		trimmed.WriteByte('\n')
	}
	return trimmed.String()
}

// FilesText returns a number of files in words: "1 file", "2 files".
func FilesText(n int) string { return cli.Plural(n, "file", "files") }

// QuotedWord returns a value of the tree as one word of a line. A value that needs quotes is cut to 40
// characters.
func QuotedWord(text string) string {
	odd := func(r rune) bool { return !unicode.IsPrint(r) || r == ' ' }
	if !utf8.ValidString(text) || strings.ContainsFunc(text, odd) {
		return fmt.Sprintf("%.40q", text)
	}
	return text
}

// PathColor is bold. A colour is a parameter of the terminal's escape sequence.
const PathColor = "1"

// Paint returns a text in a colour, if -color or else the kind of output asks for colours. -color
// takes precedence over NO_COLOR, which disables them with any value.
func (inv *Invocation) Paint(color, text string) string {
	auto := inv.Terminal && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
	if inv.color == "always" || inv.color != "never" && auto {
		return "\x1b[" + color + "m" + text + "\x1b[0m"
	}
	return text
}

// WarnOfNoValue warns if a value from the command line is blank, as with an unset shell variable.
func (inv *Invocation) WarnOfNoValue(value string) {
	if strings.TrimSpace(value) == "" {
		inv.Warn("the value is empty: is a variable not set?")
	}
}
