package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf8"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/jsonlines"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/internal/served"
)

// The formats of -o.
const (
	inText = "text"
	inJSON = "json" // an object a line
	inRaw  = "raw"  // values, and nothing else
)

// entry is the JSON object for a file, a directory or a change.
type entry struct {
	Path  string `json:"path"`
	Rev   *int64 `json:"rev,omitempty"`
	Event string `json:"event,omitempty"`
	Len   *int   `json:"len,omitempty"`
	Dir   *int   `json:"entries,omitempty"`

	Session string `json:"session,omitempty"` // to which the file belongs, in an export

	Created int64 `json:"created,omitempty"` // see client.Since
	Writes  int64 `json:"writes,omitempty"`

	served.LifetimeJSON
	origin.JSON
	jsonlines.Body
}

// printJSON prints an object on a line of its own. Like all methods that print, it returns the
// first error of the output. That error stays, and run reports it: a caller needs it only to end
// early.
func (inv *invocation) printJSON(object any) error {
	return jsonlines.NewEncoder(inv.out).Encode(object)
}

// printf prints text.
func (inv *invocation) printf(format string, args ...any) error {
	_, err := fmt.Fprintf(inv.out, format, args...)
	return err
}

// printLine prints an object with -o json, and otherwise a line of text.
func (inv *invocation) printLine(object any, format string, args ...any) error {
	if inv.format == inJSON {
		return inv.printJSON(object)
	}
	return inv.printf(format+"\n", args...)
}

// report prints a message for people on standard error.
func (inv *invocation) report(format string, args ...any) {
	fmt.Fprintf(inv.errs, "doozer: "+format+"\n", args...)
}

// warn is report for a warning.
func (inv *invocation) warn(format string, args ...any) {
	cli.Warn(inv.errs, "doozer", fmt.Sprintf(format, args...))
}

// printField prints a value. As JSON, it is an object with one field.
func (inv *invocation) printField(name string, value any) error {
	return inv.printLine(map[string]any{name: value}, "%v", value)
}

// printRev prints the revision of a write.
func (inv *invocation) printRev(path string, rev int64) error {
	return inv.printLine(entry{Path: path, Rev: &rev}, "%d", rev)
}

// printValue prints a file or a change. As text that is head, the length of the value, LF, the
// value, LF. On a terminal it escapes control characters.
func (inv *invocation) printValue(object entry, head string, value []byte) error {
	if inv.format == inRaw {
		return inv.printf("%s", value)
	}
	length := len(value)
	if inv.terminal {
		value = []byte(cli.PrintableText(string(value)))
	}
	return inv.printLine(object, "%s %d\n%s", head, length, value)
}

// printFile prints a file after a head.
func (inv *invocation) printFile(head string, f client.File) error {
	return inv.printValue(entry{Path: f.Path, Rev: &f.Rev, Body: jsonlines.NewBody(f.Value)}, head, f.Value)
}

// printEvent prints a change: "<path> <rev> <set|del> <len>", LF, the value, LF.
func (inv *invocation) printEvent(ev client.Event) error {
	e := newChange(ev)
	return inv.printValue(e, fmt.Sprintf("%s %d %s", inv.paint(pathColor, e.Path), ev.Rev, e.Event), ev.Value)
}

func newChange(ev client.Event) entry {
	e := entry{Path: ev.Path, Rev: &ev.Rev, Event: "del", JSON: origin.ToJSON(ev.Fields)}
	if !ev.Del {
		e.Event, e.Body = "set", jsonlines.NewBody(ev.Value)
	}
	return e
}

// readOptions returns the options for -r, -at and -local.
func (inv *invocation) readOptions() (opts []client.ReadOption) {
	switch {
	case inv.rev != nil && !inv.at.IsZero():
		opts = append(opts, client.Past(*inv.rev))
	case inv.rev != nil:
		opts = append(opts, client.At(*inv.rev))
	}
	if inv.local {
		opts = append(opts, client.Local())
	}
	return opts
}

// globArg returns the only argument, or the glob that matches every file.
func globArg(args []string) string { return argOr(args, 0, "/**") }

// argOr returns an argument, or another text if it was left out.
func argOr(args []string, i int, other string) string {
	if i < len(args) {
		return args[i]
	}
	return other
}

// warnOfDirectory prints a warning if the glob in args is the path of a directory: it matches no
// file below that.
func (inv *invocation) warnOfDirectory(ctx context.Context, args []string) {
	glob := globArg(args)
	if _, rev, err := inv.client.Stat(ctx, glob, client.Local()); err == nil && rev == client.Dir {
		inv.warn("%s is a directory: did you mean '%s**'?", glob, dirPrefix(glob))
	}
}

// columnGap is the number of spaces between two columns.
const columnGap = 2

// table prints text in columns, or with -o json an object for each row.
type table struct {
	inv     *invocation
	columns int
	rows    []string // with a tab between two cells
}

func (inv *invocation) newTable(titles ...string) *table {
	return &table{inv, len(titles), []string{strings.Join(titles, "\t")}}
}

// addRow adds a row. Only the last cell can have spaces or a colour, since both would change the
// width of a column.
func (t *table) addRow(object any, cells ...any) {
	if t.inv.format == inJSON {
		t.inv.printJSON(object)
		return
	}
	texts := make([]string, t.columns) // a row with fewer cells would end the columns
	for i, cell := range cells {
		texts[i] = cmp.Or(fmt.Sprint(cell), "-")
		if i < t.columns-1 {
			texts[i] = quotedWord(texts[i])
		}
	}
	t.rows = append(t.rows, strings.Join(texts, "\t"))
}

// print prints all rows as text. Objects have been printed already.
func (t *table) print() {
	if t.inv.format == inJSON {
		return
	}
	var aligned strings.Builder
	w := tabwriter.NewWriter(&aligned, 0, 0, columnGap, ' ', 0)
	fmt.Fprintln(w, strings.Join(t.rows, "\n"))
	w.Flush()
	for line := range strings.Lines(aligned.String()) {
		t.inv.printf("%s\n", strings.TrimRight(line, " \n"))
	}
}

// filesText returns a number of files in words: "1 file", "2 files".
func filesText(n int) string { return cli.Plural(n, "file", "files") }

// quotedWord returns a value of the tree as one word of a line, quoted if necessary.
func quotedWord(text string) string {
	odd := func(r rune) bool { return !unicode.IsPrint(r) || r == ' ' }
	if !utf8.ValidString(text) || strings.ContainsFunc(text, odd) {
		return fmt.Sprintf("%.40q", text)
	}
	return text
}

// The colours, as parameters of the terminal's escape sequence.
const (
	pathColor  = "1"  // bold
	dirColor   = "34" // blue
	errorColor = "31" // red
	wellColor  = "32" // green
	riskColor  = "33" // yellow
)

// paint returns a text in a colour, if -color or else the kind of output asks for colours. -color
// takes precedence over NO_COLOR, which disables them with any value.
func (inv *invocation) paint(color, text string) string {
	auto := inv.terminal && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
	if inv.color == "always" || inv.color != "never" && auto {
		return "\x1b[" + color + "m" + text + "\x1b[0m"
	}
	return text
}
