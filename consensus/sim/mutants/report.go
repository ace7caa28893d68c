package main

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/dustin/go-humanize"

	"github.com/ha/doozer/internal/test/kit/planted"
)

// median returns the median of all starts, or 0 if half of them or more found nothing.
func (o *outcome) median() int {
	if 2*len(o.found) <= o.starts {
		return 0
	}
	slices.Sort(o.found)
	return o.found[o.starts/2]
}

// listKinds returns the kinds of findings, the most frequent first.
func (o *outcome) listKinds() string {
	kinds := slices.SortedFunc(maps.Keys(o.by), func(a, b string) int {
		return cmp.Or(cmp.Compare(o.by[b], o.by[a]), strings.Compare(a, b))
	})
	return strings.Join(kinds, ", ")
}

// row is a line of the report.
type row struct{ median, most, name, by string }

// row returns the line for m.
func (o *outcome) row(m *planted.Bug, limit int) row {
	r := row{withCommas(o.median()), "-", m.Name, o.listKinds()}
	if len(o.found) == o.starts {
		r.most = withCommas(slices.Max(o.found))
	}

	switch {
	case len(o.found) == 0:
		r.median = notFound
	case o.median() == 0:
		r.median = ">" + withCommas(limit)
	}

	if o.script {
		r.by = strings.TrimPrefix(r.by+", `"+m.Script+"`", ", ")
	}
	r.by = cmp.Or(r.by, "-")
	return r
}

// notFound is the median of a bug that no random schedule found.
const notFound = "none"

// report returns the whole text, in the order of groups. It leaves out bugs without a row.
func (b *bench) report(groups []planted.Group, rows map[string]row) string {
	var tried, chance, script int
	var text bytes.Buffer
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, g := range groups {
		fmt.Fprintf(table, "\n%s\n\nmedian\tmost\tplanted bug\tfound by\n", g.Part)
		for i := range g.Bugs {
			m := &g.Bugs[i]
			r, ok := rows[m.Name]
			if !ok {
				continue
			}
			fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", r.median, r.most, r.name, r.by)
			switch {
			case len(m.Edits) == 0:
				continue
			case r.median != notFound:
				chance++
			case r.by != "-":
				script++
			}
			tried++
		}
		_ = table.Flush() // writing to a buffer cannot fail
	}
	return fmt.Sprintf(head, b.starts, withCommas(b.limit), tried, chance, script, tried-chance-script) +
		text.String()
}

// head explains the columns.
const head = `How soon the simulator finds each planted bug, as written by consensus/sim/mutants.

From each of %d starting seeds, schedules ran until the first that failed, up to %s.
"median" and "most" count them. A test in "found by" was written for that bug.

Of %d planted bugs, %d were found by random schedules, %d only by their own test, %d not at all.
`

// rowsOf returns the rows of a report by the names of the bugs.
func rowsOf(report string) map[string]row {
	rows := make(map[string]row)
	for line := range strings.Lines(report) {
		if c := regexp.MustCompile(`  +`).Split(strings.TrimSpace(line), -1); len(c) == 4 {
			rows[c[2]] = row{c[0], c[1], c[2], c[3]}
		}
	}
	delete(rows, "planted bug")
	return rows
}

// withCommas formats n with thousands separators.
func withCommas(n int) string { return humanize.Comma(int64(n)) }
