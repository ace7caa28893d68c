package main

import (
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// table has a row for each figure, and the values of all rounds in each cell.
type table struct {
	columns []string // the first one is that of the rows' names
	rows    []*row
	goals   []goal
	spread  bool // the cells also show the least and the greatest value
	counted bool // a round is a number of operations, and not a time
}

type row struct {
	name  string
	cells [][]float64 // for each column; the first one has the name instead
}

// add adds the value of a round. The first value of a row adds the row.
func (t *table) add(name string, column int, value float64) {
	i := slices.IndexFunc(t.rows, func(r *row) bool { return r.name == name })
	if i < 0 {
		i = len(t.rows)
		t.rows = append(t.rows, &row{name, make([][]float64, len(t.columns))})
	}
	t.rows[i].cells[column] = append(t.rows[i].cells[column], value)
}

// String returns the table in Markdown.
func (t *table) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "| %s |\n|---|%s\n", strings.Join(t.columns, " | "), strings.Repeat("---:|", len(t.columns)-1))
	for _, r := range t.rows {
		cells := []string{r.name}
		for _, values := range r.cells[1:] {
			cells = append(cells, t.formatCell(r, values))
		}
		fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | "))
	}
	return b.String()
}

func (t *table) formatCell(r *row, values []float64) string {
	switch {
	case len(values) == 0:
		return "-"
	case t.spread:
		return formatSpread(values)
	}
	return formatFigure(r.summarize(values))
}

// summarize returns the median, or the greatest value if the row has the longest pauses.
func (r *row) summarize(values []float64) float64 {
	if strings.HasPrefix(r.name, "longest") {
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
	s := strconv.FormatFloat(math.Round(v/unit)*unit, 'f', 0, 64)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// formatSpread formats the median, the least and the greatest value.
func formatSpread(values []float64) string {
	least, most := formatFigure(slices.Min(values)), formatFigure(slices.Max(values))
	return fmt.Sprintf("%s (%s to %s)", formatFigure(median(values)), least, most)
}

// goal is a bound for a cell, or for its ratio to another cell of the same row.
type goal struct {
	row         string
	column      int     // 0: the first one after the names
	to          int     // the column of the other cell; 0: no ratio
	least, most float64 // one of them is set
}

func (t *table) withGoals(goals ...goal) *table {
	if t != nil {
		t.goals = goals
	}
	return t
}

// checkGoals returns a line for each goal whose row was measured.
func (t *table) checkGoals() (text string) {
	for _, g := range t.goals {
		i := slices.IndexFunc(t.rows, func(r *row) bool { return r.name == g.row })
		if i < 0 {
			continue
		}

		r, column := t.rows[i], max(g.column, 1)
		name, values := t.columns[column], slices.Clone(r.cells[column])
		if g.to > 0 {
			name += " / " + t.columns[g.to]
			for i, v := range r.cells[g.to] {
				values[i] /= v // of the same round: the machine is not always equally fast
			}
		}

		is, bound, verdict := r.summarize(values), "at least "+formatFigure(g.least), "met"
		if g.most > 0 {
			bound = "at most " + formatFigure(g.most)
		}
		if is < g.least || g.most > 0 && is > g.most {
			verdict = "MISSED"
		}
		text += fmt.Sprintf("goal %s: %s, %s: %s, and it is %s\n", verdict, g.row, name, bound, formatSpread(values))
	}
	return text
}

// publishTable prints a table, and replaces it in the page, if there is one.
func (b *bench) publishTable(name string, t *table) error {
	length := fmt.Sprint(" of ", b.round)
	if t.counted {
		length = ""
	}

	text := fmt.Sprintf("%s\n`%s`, %s: medians of %d rounds%s, %s\n",
		t, b.command, time.Now().UTC().Format(time.DateOnly), b.rounds, length, describeMachine())
	fmt.Fprintf(b.stdout, "%s\n%s\n", text, t.checkGoals())
	if b.out == "" {
		return nil
	}
	page, err := os.ReadFile(b.out)
	if err != nil {
		return err
	}
	updated, err := replaceBlock(string(page), name, "\n\n"+text+"\n")
	if err != nil {
		return err
	}
	return os.WriteFile(b.out, []byte(updated), 0o644)
}

// replaceBlock replaces the text between the two comments in a page that have a name.
func replaceBlock(page, name, text string) (string, error) {
	begin, end := "<!-- "+name+" -->", "<!-- end of "+name+" -->"
	before, rest, _ := strings.Cut(page, begin)
	_, after, found := strings.Cut(rest, end)
	if !found || strings.Contains(after, begin) {
		return "", fmt.Errorf("the page needs %s and then %s, once", begin, end)
	}
	return before + begin + text + end + after, nil
}

// describeMachine describes the machine, as far as figures depend on it.
func describeMachine() string {
	facts := fmt.Sprintf("%d cores", runtime.NumCPU())
	info, _ := os.ReadFile("/proc/cpuinfo") // only Linux has it
	for line := range strings.Lines(string(info)) {
		if name, model, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			return facts + " of " + strings.TrimSpace(model)
		}
	}
	return facts
}
