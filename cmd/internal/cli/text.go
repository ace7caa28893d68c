package cli

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// Topic is a part of the manual page that the help can show, too.
type Topic struct {
	Name  string // the argument for "help"; if empty, only the manual page has the topic
	Title string
	Text  string // printed before the items
	Items []Item
	Notes string // printed after the items
}

// Item is a flag, a variable or an exit status, with its explanation.
type Item struct{ Name, Text string }

func (t *Topic) String() string {
	var parts []string
	for _, part := range []string{t.Text, formatColumns(t.Items), t.Notes} {
		if part != "" {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, "\n")
}

// Unlisted is the usage of a flag that scripts may still pass, and that a user no longer needs. The help, the man
// page and shell completion leave such a flag out.
const Unlisted = "unlisted"

// visitListed calls visit for each flag of a set that is not Unlisted.
func visitListed(fs *flag.FlagSet, visit func(*flag.Flag)) {
	fs.VisitAll(func(f *flag.Flag) {
		if f.Usage != Unlisted {
			visit(f)
		}
	})
}

// FlagItems returns the flags of a set that have these names, or all that are not Unlisted.
func FlagItems(fs *flag.FlagSet, names ...string) (items []Item) {
	if len(names) == 0 {
		visitListed(fs, func(f *flag.Flag) { names = append(names, f.Name) })
	}
	for _, name := range names {
		items = append(items, flagItem(fs.Lookup(name)))
	}
	return items
}

func flagItem(f *flag.Flag) Item {
	value, text := flag.UnquoteUsage(f)
	if value != "" {
		value = " <" + value + ">"
	}
	switch f.DefValue {
	case "", "0", "0B", "0s", "false", "[]":
	default:
		text += " (default " + f.DefValue + ")"
	}
	return Item{"-" + f.Name + value, text}
}

const (
	screen    = 80 // the width of the help, in columns
	maxColumn = 22 // the last column at which an item's explanation can begin
)

// formatColumns formats a list of items, with their texts in a column of their own.
func formatColumns(items []Item) string {
	column := 0
	for _, it := range items {
		column = max(column, min(2+utf8.RuneCountInString(it.Name)+2, maxColumn))
	}

	indent := strings.Repeat(" ", column)
	var b strings.Builder
	for _, it := range items {
		head := "  " + it.Name
		if utf8.RuneCountInString(head)+2 > column {
			head += "\n"
			fmt.Fprint(&b, head, indent)
		} else {
			fmt.Fprintf(&b, "%-*s", column, head)
		}
		b.WriteString(strings.ReplaceAll(wrapText(it.Text, screen-column), "\n", "\n"+indent) + "\n")
	}
	return b.String()
}

// wrapText breaks text into lines of a width.
func wrapText(text string, width int) string {
	var b strings.Builder
	column := 0
	for word := range strings.FieldsSeq(text) {
		length := utf8.RuneCountInString(word)
		switch {
		case column == 0:
		case column+1+length > width:
			b.WriteByte('\n')
			column = 0
		default:
			b.WriteByte(' ')
			column++
		}
		b.WriteString(word)
		column += length
	}
	return b.String()
}

// capitalizeFirst returns s with a capital letter at its start.
func capitalizeFirst(s string) string { return strings.ToUpper(s[:1]) + s[1:] }

// ExitStatus returns the help topic about exit statuses. It lists those in own, and those that all
// programs share.
func ExitStatus(own map[int]string, notes string) Topic {
	all := map[int]string{
		ExitUsage:       "usage error",
		ExitUnreachable: "all nodes are unreachable",
		ExitIO:          "local I/O error",
		ExitInterrupted: "interrupted",
	}

	maps.Copy(all, own)
	t := Topic{
		Name: "exit", Title: "Exit status", Notes: notes,
		Text: "An error is one line on standard error, and an exit status:\n",
	}

	for _, status := range slices.Sorted(maps.Keys(all)) {
		t.Items = append(t.Items, Item{fmt.Sprint(status), all[status]})
	}
	return t
}

// Environment returns the help topic about environment variables. It lists the variables that every
// client reads, followed by more.
func Environment(notes string, more ...Item) Topic {
	return Topic{Name: "environment", Title: "Environment", Notes: notes, Items: append([]Item{
		{"DOOZER_URI", "the default of -a"},
		{"DOOZER_USER", "a user's <name>:<secret>, if the address has no secret"},
		{"DOOZER_RWSECRET", "the read-write secret, if there is no user"},
		{"DOOZER_ROSECRET", "the read-only secret, if there is no other"},
		{
			"DOOZER_USER_FILE, DOOZER_RWSECRET_FILE, DOOZER_ROSECRET_FILE",
			"files with these secrets; must not be world-readable",
		},
		{
			"DOOZER_RWSECRET_OLD, DOOZER_ROSECRET_OLD",
			"the previous secrets, during a rotation; also with _FILE",
		},
		{"DOOZER_TLSCA, DOOZER_TLSCERT, DOOZER_TLSKEY", "as -tlsca, -tlscert and -tlskey"},
	}, more...)}
}
