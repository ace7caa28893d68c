package manual_test

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/printed"
)

// notForUsers matches the pages, by their paths from doc, that are for Doozer's developers, or describe
// earlier releases.
var notForUsers = regexp.MustCompile(`^(dev/|\.\./(internal/|CHANGELOG))`)

// Each block of the manual that sets something up has a test that runs it twice, or a reason why not.
func TestSetupsAreRepeated(t *testing.T) {
	setups := printed.Setups()
	scripts := make([]string, len(setups))
	for _, path := range slices.Concat(files(t, ".md"), files(t, "/transcript.txt")) {
		page, err := filepath.Rel(root+"/doc", path)
		assert.Equal(t, nil, err)
		if notForUsers.MatchString(page) {
			continue
		}
		for _, script := range printed.SetupScripts(read(t, path)) {
			if i := printed.FindSetup(setups, page, script); i >= 0 {
				scripts[i] += script
			} else {
				t.Errorf("%s: no test runs this twice: add it to internal/test/kit/printed/setups.go\n%s", page, script)
			}
		}
	}

	tests := testNames(t)
	for i, s := range setups {
		if tests[s.Test] == (s.Once != "") {
			t.Errorf("%s %q: give either a test that exists, or a reason", s.Page, s.Blocks)
		}
		if scripts[i] == "" || slices.ContainsFunc(s.Blocks, func(text string) bool { return !strings.Contains(scripts[i], text) }) {
			t.Errorf("%s %q: the page lacks such a block: correct internal/test/kit/printed/setups.go", s.Page, s.Blocks)
		}
	}
}

func TestSetupScripts(t *testing.T) {
	const page = "Run `doozerd init` first.\n\n" +
		"    $ doozer user add a -save a\n    doozer user add is the output\n    $ doozer get /a\n\n" +
		"1. A step:\n\n   ```sh\n   cd a\n\n   sudo doozerd join f\n   ```\n\n" +
		"```python\n# doozer user add a\n```\n\n" +
		"    doozerd init <name>\n\n    doozer import -dry-run a /\n\n    doozer -a b members add 1"
	assert.Equal(t, []string{"doozer user add a -save a\n", "cd a\n\nsudo doozerd join f\n", "doozer -a b members add 1\n"},
		printed.SetupScripts(page))
}
