package main

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// published is the text of the appendix, which has all measured tables. The page, its chart and the
// README take their figures from it, so they cannot disagree.
type published string

// between returns the text between the two comments that have a name.
func (p published) between(name string) string {
	_, text, _ := strings.Cut(string(p), "<!-- "+name+" -->")
	text, _, _ = strings.Cut(text, "<!-- end of "+name+" -->")
	return strings.TrimSpace(text)
}

// footer returns the line below a table, with its rounds and its setting.
func (p published) footer(name string) string {
	text := p.between(name)
	return text[strings.LastIndex(text, "\n")+1:]
}

// setting returns the versions and the machine of a table.
func (p published) setting(name string) string {
	footer := p.footer(name)
	return footer[max(0, strings.Index(footer, "Doozer ")):]
}

// publishedRow has the figures of a row by the titles of their columns.
type publishedRow map[string]string

// findRow returns a row from the part of a table that has a title, or an empty one.
func (p published) findRow(name, title, row string) publishedRow {
	split := func(line string) []string { return strings.Split(strings.Trim(line, "| \n"), " | ") }
	found := make(publishedRow)
	for part := range strings.SplitSeq(p.between(name), "\n\n") {
		header, body, _ := strings.Cut(part, "\n")
		columns := split(header)
		for line := range strings.Lines(body) {
			if cells := split(line); columns[0] == title && cells[0] == row && len(cells) == len(columns) {
				for i, column := range columns {
					found[column] = cells[i]
				}
			}
		}
	}
	return found
}

// figures returns the cells of some columns, with slashes between them.
func (r publishedRow) figures(columns ...string) string {
	var cells []string
	for _, column := range columns {
		cells = append(cells, cmp.Or(r[column], "-"))
	}
	return strings.Join(cells, " / ")
}

// number returns the figure of a column, or 0 if it has none.
func (r publishedRow) number(column string) float64 {
	value, _ := strconv.ParseFloat(strings.ReplaceAll(r[column], ",", ""), 64)
	return value
}

// formatRatio formats a ratio with about two digits.
func formatRatio(ratio float64) string {
	if ratio >= 9.95 {
		return strconv.FormatFloat(ratio, 'f', 0, 64) + "×"
	}
	return strconv.FormatFloat(ratio, 'f', 1, 64) + "×"
}

func (b *bench) appendixPath() string {
	return filepath.Join(filepath.Dir(b.out), "dev", "bench-appendix.md")
}

// checkSummaryMarkers returns an error unless each summary has its place.
func (b *bench) checkSummaryMarkers() error {
	for _, s := range b.summaries() {
		if _, err := pageWith(s.page, s.marker, ""); err != nil {
			return err
		}
	}
	return nil
}

// publishSummaries writes the tables and the chart of the page, and the README's table.
func (b *bench) publishSummaries() error {
	text, err := os.ReadFile(b.appendixPath())
	if err != nil {
		return err
	}
	appendix, chart := published(text), filepath.Join(filepath.Dir(b.out), chartFile)
	for _, s := range b.summaries() {
		if err := replaceInPage(s.page, s.marker, s.derive(appendix)); err != nil {
			return err
		}
	}
	return errors.Join(os.MkdirAll(filepath.Dir(chart), 0o755), os.WriteFile(chart, []byte(appendix.chart()), 0o644))
}
