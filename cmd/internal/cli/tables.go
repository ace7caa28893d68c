package cli

import (
	"strings"
	"unicode/utf8"

	"github.com/ha/doozer/internal/text/lazy"
)

// maxCell is the length of the longest cell that widens its column. A longer one shifts the rest of
// its own row, so that it does not push all rows off the screen.
const maxCell = 48

var (
	markdownTable = lazy.Regexp(`(?m)^\|.*\|\n\|[-:| ]+\|\n(?:\|.*\|\n)*`)
	tableCell     = lazy.Regexp(`((?:\\.|[^|\\])*)\|`)
)

// alignTables pads the cells of a page's tables, so that the columns line up in a terminal. The
// result is still Markdown.
func alignTables(page string) string { return markdownTable().ReplaceAllStringFunc(page, alignTable) }

func alignTable(table string) string {
	var rows [][]string
	widths := map[int]int{}
	for line := range strings.Lines(table) {
		var row []string
		for column, m := range tableCell().FindAllStringSubmatch(line[1:], -1) {
			cell := strings.TrimSpace(m[1])
			row = append(row, cell)
			if width := utf8.RuneCountInString(cell); width <= maxCell {
				widths[column] = max(widths[column], width)
			}
		}
		rows = append(rows, row)
	}

	var b strings.Builder
	for i, row := range rows {
		excess := 0 // how far long cells have overrun their columns; later cells get less padding
		for column, cell := range row {
			room := widths[column] - utf8.RuneCountInString(cell) - excess
			excess = max(0, -room)
			switch {
			case room <= 0, column == len(row)-1: // padding at the end would only wrap more lines
			case i == 1: // the rule below the header
				cell = strings.Replace(cell, "-", strings.Repeat("-", room+1), 1)
			default:
				cell += strings.Repeat(" ", room)
			}
			b.WriteString("| " + cell + " ")
		}
		b.WriteString("|\n")
	}
	return b.String()
}
