package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/journaling/status"
)

// This file prints "doozer status" for a terminal.

// glanceWidth is the number of columns that the output fits into.
const glanceWidth = 100

// printGlance prints a row for each node, and a summary.
func printGlance(inv *subcmd.Invocation, cl *cluster) {
	latest := cl.latest()
	now := cmp.Or(latest.Time, time.Now())
	rows := [][]string{{"ADDR", "ROLE", "LAG", "JOURNAL", "FREE", "HISTORY", "VERIFIED", "VERSION", "ANSWERS"}}
	var notes string
	for _, n := range cl.nodes {
		name, lag, answers := subcmd.QuotedWord(cmp.Or(n.Addr, n.ID)), "", "yes"
		c := status.CellsOf(n.Addr, latest.Recovery, n.ownJournal(), now)
		if n.Lag != nil {
			lag = fmt.Sprint(*n.Lag)
		}
		if !n.Answers {
			answers = "no"
			notes += name + " does not answer from here: " + cli.PrintableText(n.Error) + "\n"
		}
		rows = append(rows,
			[]string{name, n.Role, lag, c.Journal, c.Free, c.History, c.Verified, subcmd.QuotedWord(n.Version),
				answers})
	}

	optional := []string{"VERSION", "HISTORY", "LAG", "VERIFIED", "FREE"}
	if cl.hasMixedVersions() {
		// During an upgrade, keep VERSION, and drop other columns instead. The lines around the table
		// still report any fault that those columns would show.
		optional = append(optional[1:], "JOURNAL", "ANSWERS", "ROLE")
	}
	t := &subcmd.Table{Inv: inv}
	for _, row := range fitColumns(rows, optional...) {
		t.Rows = append(t.Rows, strings.Join(row, "\t"))
	}
	t.Print()

	var summary []string
	if latest.Bytes > 0 { // the status is empty if no node has answered
		summary = append(summary, describeRoom("the store", latest.Bytes, latest.MaxBytes),
			cli.Plural(latest.Sessions, "session", "sessions"))
	}
	if recovery := status.Summary(latest.Recovery, now); recovery != nil {
		summary = append(summary, strings.Join(recovery, "\n"))
	}
	inv.Printf("\n%s\n", wrapLines(notes+cl.describeSlowMembers()+strings.Join(summary, "; ")))
}

// hasMixedVersions reports whether the nodes run different releases, as during an upgrade.
func (cl *cluster) hasMixedVersions() bool {
	versions := make(map[string]bool)
	for _, n := range cl.nodes {
		if n.Version != "" {
			versions[n.Version] = true
		}
	}
	return len(versions) > 1
}

// fitColumns removes the columns without a value, and then optional ones, in their order, until the
// table fits into glanceWidth. It fills empty cells. The first row has the titles.
func fitColumns(rows [][]string, optional ...string) [][]string {
	widths, total := make(map[string]int), -subcmd.ColumnGap
	for i, title := range rows[0] {
		for _, row := range rows[1:] {
			if row[i] != "" {
				widths[title] = max(widths[title], subcmd.ColumnGap+max(len(title), utf8.RuneCountInString(row[i])))
			}
		}
		total += widths[title]
	}
	for _, title := range optional {
		if total > glanceWidth {
			total -= widths[title]
			delete(widths, title)
		}
	}

	fitted := make([][]string, len(rows))
	for r, row := range rows {
		for i, cell := range row {
			if widths[rows[0][i]] > 0 {
				fitted[r] = append(fitted[r], cmp.Or(cell, "-"))
			}
		}
	}
	return fitted
}

// wrapLines breaks the lines that exceed glanceWidth, after a clause if possible, and indents their
// rest. It breaks no word.
func wrapLines(text string) string {
	const indent = "  "
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		line := lines[i]
		if len(line) <= glanceWidth {
			continue
		}
		head := line[:glanceWidth+1]
		at := max(strings.LastIndex(head, "; "), strings.LastIndex(head, ". ")) + 1
		if at == 0 {
			at = strings.LastIndex(head, " ")
		}
		if at > len(indent) {
			lines = slices.Replace(lines, i, i+1, line[:at], indent+line[at+1:])
		}
	}
	return strings.Join(lines, "\n")
}
