package health

import (
	"io/fs"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/doc"
)

// Each fault leads to a heading of the manual, and the page about scripts has the name of its cause.
func TestEachCauseHasSteps(t *testing.T) {
	read := func(page string) string {
		text, err := fs.ReadFile(doc.Pages, page)
		assert.Equal(t, nil, err)
		return string(text)
	}
	for _, s := range situations {
		f := healthy(s.members)
		s.change(&f)
		for _, found := range Assess(f) {
			if found.State == Well {
				assert.Equal(t, "", found.Steps())
				continue
			}
			page, heading, _ := strings.Cut(found.Section(), "#")
			words := regexp.MustCompile("(?im)^#+ " + strings.ReplaceAll(heading, "-", "[ -]") + "$")
			assert.T(t, words.MatchString(read(page)), found.Section())
			assert.Equal(t, "doozer help doc/"+page+"#"+heading, found.Steps())
			assert.T(t, strings.Contains(read("operations.md"), "`"+found.Name+"`"), "operations.md lacks", found.Name)
		}
	}
}
