package main

import (
	"slices"
)

// The README shows some rows of one table. They replace the text between the markers of this name.
const (
	headlineTable  = "secure"
	headlineMarker = "figures"
)

// headline returns the rows for the README, with the columns of Doozer and etcd.
func headline(t *table) *table {
	short := &table{columns: slices.Clone(t.columns[:3]), cells: t.cells}
	short.columns[2] += " " + etcdVersion
	short.rows = slices.DeleteFunc([]string{someWritesRow, someReadsRow, loneWriteMicrosRow, writePause},
		func(row string) bool { return !slices.Contains(t.rows, row) })
	return short
}

// publishHeadline prints the figures for the README, and replaces them there, if it is given.
func (b *bench) publishHeadline(t *table) error {
	text := headline(t).String() + "\n" + b.describeSetting() + "\n"
	b.printResult("For the README:\n\n%s", text)
	if b.readme == "" {
		return nil
	}
	return replaceInPage(b.readme, headlineMarker, text)
}
