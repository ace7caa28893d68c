package main

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

// table has a row for each figure, and the values of all rounds in each cell.
type table struct {
	columns []string // the first one is that of the rows' names
	rows    []string
	cells   map[cell][]float64
	goals   []goal
	spread  bool     // the cells also show the least and the greatest value
	counted bool     // a round is a number of operations, and not a time
	once    bool     // there is one round, whatever -rounds says
	method  string   // follows the number of rounds in the last line
	note    string   // stands below the table
	parts   []*table // if there are any, they stand in place of this table
}

// cell is a place in a table.
type cell struct {
	row    string
	column int
}

// add adds the values of a round, from a column on. The first value of a row adds the row.
func (t *table) add(row string, column int, values ...float64) {
	if t.cells == nil {
		t.cells = make(map[cell][]float64)
	}
	if !slices.Contains(t.rows, row) {
		t.rows = append(t.rows, row)
	}
	for i, value := range values {
		at := cell{row, column + i}
		t.cells[at] = append(t.cells[at], value)
	}
}

// column returns a function that adds values to a column.
func (t *table) column(column int) record {
	return func(row string, value float64) { t.add(row, column, value) }
}

// String returns the table in Markdown.
func (t *table) String() string {
	if len(t.parts) > 0 {
		var texts []string
		for _, part := range t.parts {
			texts = append(texts, part.String())
		}
		return strings.Join(texts, "\n")
	}

	text := formatHeader(t.columns...)
	for _, row := range t.rows {
		text += "| " + row
		for column := 1; column < len(t.columns); column++ {
			switch values := t.cells[cell{row, column}]; {
			case len(values) == 0:
				text += " | -"
			case t.spread && len(values) > 1:
				text += " | " + formatSpread(values)
			default:
				text += " | " + formatFigure(summarize(row, values))
			}
		}
		text += " |\n"
	}
	if t.note != "" {
		text += "\n" + t.note + "\n"
	}
	return text
}

func formatRow(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

func formatHeader(columns ...string) string {
	return formatRow(columns...) + "|---|" + strings.Repeat("---:|", len(columns)-1) + "\n"
}

// summarize returns the median, or the greatest value if the row has the worst case.
func summarize(row string, values []float64) float64 {
	if strings.HasPrefix(row, "longest") || strings.HasPrefix(row, "most ") {
		return slices.Max(values)
	}
	return median(values)
}

// median returns the middle value, or the mean of the two in the middle.
func median(values []float64) float64 {
	s := slices.Sorted(slices.Values(values))
	return (s[(len(s)-1)/2] + s[len(s)/2]) / 2
}

// formatFigure formats a number with three digits.
func formatFigure(v float64) string {
	if v < 999.5 || math.IsInf(v, 0) {
		return strconv.FormatFloat(v, 'g', 3, 64)
	}
	unit := math.Pow10(int(math.Log10(v)) - 2)
	return humanize.Commaf(math.Round(v/unit) * unit)
}

// formatSpread formats the median, the least and the greatest value.
func formatSpread(values []float64) string {
	least, most := formatFigure(slices.Min(values)), formatFigure(slices.Max(values))
	return fmt.Sprintf("%s (%s to %s)", formatFigure(median(values)), least, most)
}

// goal is a bound for a cell, or for its ratio to another cell.
type goal struct {
	row         string
	column      int     // 0: the first one after the names
	to          int     // the column of the other cell; 0: no ratio
	toRow       string  // the row of the other cell; empty: the same
	least, most float64 // most counts if least is 0
}

// isRate reports whether a row has a rate. Of a rate more is better, and of all else less.
func isRate(row string) bool { return strings.Contains(row, " per second") }

// checkGoals returns a line for each goal whose row was measured.
func (t *table) checkGoals() (text string) {
	for _, part := range t.parts {
		text += part.columns[0] + ":\n" + part.checkGoals()
	}
	for _, g := range t.goals {
		column := max(g.column, 1)
		name, values := t.columns[column], slices.Clone(t.cells[cell{g.row, column}])
		others := t.cells[cell{cmp.Or(g.toRow, g.row), g.to}]
		if len(values) == 0 || g.to > 0 && len(others) != len(values) {
			continue
		}

		if g.to > 0 {
			name += " / " + t.columns[g.to]
			if g.toRow != "" {
				name += " (" + g.toRow + ")"
			}
			for i, v := range others {
				values[i] /= v // of the same round: the machine is not always equally fast
			}
		}

		is, bound, verdict := summarize(g.row, values), "at least "+formatFigure(g.least), "met"
		if g.least == 0 {
			bound = "at most " + formatFigure(g.most)
		}
		if is < g.least || g.least == 0 && is > g.most || math.IsNaN(is) { // NaN: neither side answered
			verdict = "MISSED"
		}
		figure := formatSpread(values)
		if len(values) == 1 {
			figure = formatFigure(is)
		}
		text += fmt.Sprintf("goal %s: %s, %s: %s, and it is %s\n", verdict, g.row, name, bound, figure)
	}
	return text
}

// publishTable prints a table, and replaces it in the appendix, if there is a page.
func (b *bench) publishTable(name string, t *table) error {
	rounds := fmt.Sprintf("Medians of %d rounds", b.rounds)
	if t.once || b.rounds == 1 {
		rounds = "One round"
	}
	if !t.once && !t.counted {
		rounds += fmt.Sprint(" of at least ", b.round)
	}
	if b.sustained > 0 {
		rounds += fmt.Sprintf("; %d of %d loads of writes included a snapshot of each journal",
			b.withSnapshots, b.sustained)
	}

	text := fmt.Sprintf("%s\nTable `%s`. %s. %s\n", t, name, rounds+t.method, b.describeSetting())
	b.printResult("%s\n%s", text, t.checkGoals())
	if b.out == "" {
		return nil
	}
	return replaceInPage(b.appendixPath(), name, text)
}

// replaceInPage replaces the text between the two comments that have a name.
func replaceInPage(path, name, text string) error {
	updated, err := pageWith(path, name, "\n\n"+text+"\n")
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(updated), 0o644)
}

// pageWith returns a page, with another text between the two comments that have a name.
func pageWith(path, name, text string) (string, error) {
	page, err := os.ReadFile(path)
	begin, end := "<!-- "+name+" -->", "<!-- end of "+name+" -->"
	before, rest, _ := strings.Cut(string(page), begin)
	_, after, found := strings.Cut(rest, end)
	if err == nil && (!found || strings.Contains(after, begin)) {
		err = fmt.Errorf("%s needs %s and then %s, once", path, begin, end)
	}
	return before + begin + text + end + after, err
}

// describeSetting names the versions and the machine.
func (b *bench) describeSetting() string {
	return fmt.Sprintf("Doozer %s, etcd %s, %s.", describeBuild(b.version), etcdVersion, describeMachine())
}

// untaggedVersion matches the version of a build on the way to a release, with that release and the commit.
var untaggedVersion = regexp.MustCompile(`^(v[\d.]+)-DEV\+(?:[\d.]+\.)?g(\w+)$`)

// describeBuild names the release that a build leads to. The tables are part of that release, so they are
// measured before it has a tag.
func describeBuild(version string) string {
	return untaggedVersion.ReplaceAllString(version, "$1 (commit $2)")
}

// describeMachine describes the machine, as far as figures depend on it.
func describeMachine() string {
	facts := fmt.Sprintf("%d cores", runtime.NumCPU())
	info, _ := os.ReadFile("/proc/cpuinfo") // only Linux has it
	if model := regexp.MustCompile(`model name\s*:\s*(.*\S)`).FindSubmatch(info); model != nil {
		facts += " of " + string(model[1])
	}
	return facts
}
