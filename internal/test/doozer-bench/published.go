package main

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// published is the text of the page of benchmarks. The chart and the README take their figures from
// it, so they agree with it even if the tables are from different runs.
type published string

// between returns the text between the two comments that have a name.
func (p published) between(name string) string {
	_, text, _ := strings.Cut(string(p), "<!-- "+name+" -->")
	text, _, _ = strings.Cut(text, "<!-- end of "+name+" -->")
	return strings.TrimSpace(text)
}

// setting returns the versions and the machine of a table.
func (p published) setting(name string) string {
	_, footer, _ := strings.Cut(p.between(name), "\nTable `")
	return footer[max(0, strings.Index(footer, "Doozer ")):]
}

// result is a row's figures for both systems.
type result struct {
	doozer, etcd float64
	lead         float64 // how many times better Doozer is; below 1, etcd is ahead
}

// find returns the first row of that name in a table. A single round does not count.
func (p published) find(name, row string) (r result, found bool) {
	text := p.between(name)
	_, rest, _ := strings.Cut(text, "\n| "+row+" |")
	cells := strings.SplitN(strings.ReplaceAll(rest, ",", ""), "|", 3)
	if len(cells) < 3 || strings.Contains(text, oneRound) {
		return r, false
	}
	for i, figure := range []*float64{&r.doozer, &r.etcd} {
		var err error
		if *figure, err = strconv.ParseFloat(strings.TrimSpace(cells[i]), 64); err != nil || *figure <= 0 {
			return r, false
		}
	}
	if r.lead = r.etcd / r.doozer; isRate(row) {
		r.lead = r.doozer / r.etcd
	}
	return r, true
}

// formatRatio formats a ratio with about two digits.
func formatRatio(ratio float64) string {
	if ratio >= 9.95 {
		return strconv.FormatFloat(ratio, 'f', 0, 64) + "×"
	}
	return strconv.FormatFloat(ratio, 'f', 1, 64) + "×"
}

// publishSummaries writes the chart of the page, and the figures of the README if that is given.
func (b *bench) publishSummaries() error {
	page, err := os.ReadFile(b.out)
	if err != nil {
		return err
	}
	chart := filepath.Join(filepath.Dir(b.out), chartFile)
	err = errors.Join(os.MkdirAll(filepath.Dir(chart), 0o755), os.WriteFile(chart, []byte(published(page).chart()), 0o644))
	if err != nil || b.readme == "" {
		return err
	}
	return replaceInPage(b.readme, headlineMarker, published(page).headline())
}
