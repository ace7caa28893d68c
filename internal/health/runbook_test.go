package health

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// runbookRow is a row of the table with which the runbook begins.
type runbookRow struct {
	words *regexp.Regexp // the beginning of a finding's line
	cause string
	rest  string // the cell with the link
}

func readRunbookRows(t *testing.T) (rows []runbookRow) {
	t.Helper()
	page, err := os.ReadFile("../../doc/recover.md")
	assert.Equal(t, nil, err)
	row := regexp.MustCompile("(?m)^\\| `((?:well|at risk|down): .*)` \\| `([a-z-]+)` \\| (.*) \\|$")
	for _, cells := range row.FindAllStringSubmatch(string(page), -1) {
		words := strings.ReplaceAll(regexp.QuoteMeta(cells[1]), "…", ".*")
		rows = append(rows, runbookRow{regexp.MustCompile("^" + words), cells[2], cells[3]})
	}
	return rows
}

// A reader takes the first row that has the words of a finding. That row has the finding's cause,
// and leads to the same section as Steps. No row has words that are never printed.
func TestRunbookHasTheWords(t *testing.T) {
	rows := readRunbookRows(t)
	used := make([]bool, len(rows))
	for _, s := range situations {
		f := healthy(s.members)
		s.change(&f)
		for _, found := range Assess(f) {
			i := slices.IndexFunc(rows, func(r runbookRow) bool { return r.words.MatchString(found.String()) })
			if i < 0 {
				t.Errorf("no row has the words of %q", found)
				continue
			}
			used[i] = true
			assert.Equal(t, found.Cause.Name, rows[i].cause, found)
			if found.State == Well {
				assert.Equal(t, "", found.Steps())
				continue
			}
			link := "](" + strings.TrimPrefix(found.Steps(), runbook) + ")"
			assert.T(t, strings.Contains(rows[i].rest, link), found, link)
		}
	}
	for i, r := range rows {
		assert.T(t, used[i], "no situation gives the words", r.words)
	}
}
