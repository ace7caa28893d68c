package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf8"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/jsonlines"
	"github.com/ha/doozer/internal/origin"
)

// format is the output format, from -o.
type format string

const (
	inText format = "text"
	inJSON format = "json" // an object a line
	inRaw  format = "raw"  // values, and nothing else
)

// formatFlag is the flag -o, for a verb with other formats besides text.
type formatFlag struct {
	format *format
	others string
}

func (f *formatFlag) Set(s string) error {
	if !slices.Contains(f.Values(), s) {
		return fmt.Errorf("%q is not one of text, %s", s, f.others)
	}
	*f.format = format(s)
	return nil
}

func (f *formatFlag) String() string { return "" }

// Values returns all formats.
func (f *formatFlag) Values() []string { return append(strings.Split(f.others, ", "), string(inText)) }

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

	origin.JSON
	jsonlines.Body
}

// printJSON prints an object on a line of its own.
func (inv *invocation) printJSON(v any) error {
	return jsonlines.NewEncoder(inv.out).Encode(v)
}

// printField prints a value. As JSON, it is an object with one field.
func (inv *invocation) printField(name string, value any) error {
	if inv.format == inJSON {
		return inv.printJSON(map[string]any{name: value})
	}
	_, err := fmt.Fprintln(inv.out, value)
	return err
}

// printRev prints the revision of a write.
func (inv *invocation) printRev(path string, rev int64) error {
	if inv.format == inJSON {
		return inv.printJSON(entry{Path: path, Rev: &rev})
	}
	_, err := fmt.Fprintln(inv.out, rev)
	return err
}

// printFile prints a file: head, its length, LF, the value, LF.
func (inv *invocation) printFile(head string, f client.File) error {
	switch inv.format {
	case inJSON:
		return inv.printJSON(entry{Path: f.Path, Rev: &f.Rev, Body: jsonlines.NewBody(f.Value)})
	case inRaw:
		_, err := inv.out.Write(f.Value)
		return err
	}
	inv.out.WriteString(head)
	return inv.printBody(f.Value)
}

// printEvent prints a change: "<path> <rev> <set|del> <len>", LF, the value, LF.
func (inv *invocation) printEvent(ev client.Event) error {
	switch inv.format {
	case inJSON:
		return inv.printJSON(newChange(ev))
	case inRaw:
		_, err := inv.out.Write(ev.Value)
		return err
	}
	fmt.Fprintf(inv.out, "%s %d %s", inv.color.paintPath(ev.Path), ev.Rev, eventName(ev))
	return inv.printBody(ev.Value)
}

func newChange(ev client.Event) entry {
	e := entry{Path: ev.Path, Rev: &ev.Rev, Event: eventName(ev), JSON: origin.ToJSON(ev.Fields)}
	if !ev.Del {
		e.Body = jsonlines.NewBody(ev.Value)
	}
	return e
}

func eventName(ev client.Event) string {
	if ev.Del {
		return "del"
	}
	return "set"
}

// printBody completes a line with the length of a value, and prints the value and a line feed. On a terminal it escapes
// control characters.
func (inv *invocation) printBody(body []byte) error {
	fmt.Fprintf(inv.out, " %d\n", len(body))
	if inv.color.terminal {
		body = []byte(cli.PrintableText(string(body)))
	}
	inv.out.Write(body)
	return inv.out.WriteByte('\n') // the first error of a bufio.Writer stays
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
func globArg(args []string) string {
	if len(args) == 0 {
		return "/**"
	}
	return args[0]
}

// warnOfDirectory prints a warning if the glob in args is the path of a directory: it matches no file below that.
func (inv *invocation) warnOfDirectory(ctx context.Context, args []string) {
	glob := globArg(args)
	if _, rev, err := inv.client.Stat(ctx, glob, client.Local()); err == nil && rev == client.Dir {
		fmt.Fprintf(inv.errs, "doozer: warning: %s is a directory: did you mean '%s**'?\n", glob, dirPrefix(glob))
	}
}

// table prints text in columns.
type table struct{ *tabwriter.Writer }

func (inv *invocation) newTable(titles ...any) table { return newTable(inv.out, titles...) }

func newTable(w io.Writer, titles ...any) table {
	t := table{tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)}
	t.addRow(titles...)
	return t
}

// addRow adds a row. Only the last cell can have spaces or a colour, since both would change the width of a column.
func (t table) addRow(cells ...any) {
	for i, c := range cells {
		if i > 0 {
			fmt.Fprint(t, "\t")
		}
		if text, ok := c.(string); ok && i < len(cells)-1 {
			c = quotedWord(text)
		}
		if c == "" {
			c = "-"
		}
		fmt.Fprint(t, c)
	}
	fmt.Fprintln(t)
}

// quotedWord returns a value of the tree as one word of a line, quoted if necessary.
func quotedWord(text string) string {
	odd := func(r rune) bool { return !unicode.IsPrint(r) || r == ' ' }
	if !utf8.ValidString(text) || strings.ContainsFunc(text, odd) {
		return fmt.Sprintf("%.40q", text)
	}
	return text
}

// colors decides whether to print with colours: by -color, or else by the kind of output.
type colors struct {
	terminal bool
	asked    string
}

// Set takes -color.
func (c *colors) Set(s string) error {
	switch s {
	case "auto", "always", "never":
		c.asked = s
		return nil
	}
	return usageError(fmt.Sprintf("%q is not one of auto, always, never", s))
}

func (c *colors) String() string { return "auto" }

// Values returns those of -color.
func (c *colors) Values() []string { return []string{"auto", "always", "never"} }

// enabled reports whether to print with colours. -color takes precedence over NO_COLOR, which disables them with any
// value.
func (c *colors) enabled() bool {
	switch c.asked {
	case "always":
		return true
	case "never":
		return false
	}
	return c.terminal && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

func (c *colors) paintPath(s string) string { return c.paint("1", s) } // bold

func (c *colors) paintDir(s string) string { return c.paint("34", s) } // blue

func (c *colors) paintError(s string) string { return c.paint("31", s) } // red

func (c *colors) paint(code, s string) string {
	if !c.enabled() {
		return s
	}
	return "\x1b[" + code + "m" + s + "\x1b[0m"
}
