package examples

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

const (
	docs     = "../../../doc/"
	examples = docs + "examples/"
	goPage   = repository + "client/README.md"
)

func TestNameService(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.lease = expiryLease
	s.alsoAwaited = []string{"./bin/doozer find '/services/www/*'"}
	s.follow(examples + "nameservice/transcript.txt")
}

const countCandidates = "./bin/doozer find '/db/master/*' | wc -l"

func TestMaster(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.lease = expiryLease
	s.alsoAwaited = []string{countCandidates}
	s.follow(examples + "master/transcript.txt")
}

func TestSavedMirror(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.alsoAwaited = []string{"ls web.copy"}
	s.follow(examples + "saved/transcript.txt")
}

func TestThreeNodes(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	all := steps(readFile(t, docs+"try.md"))
	members := slices.IndexFunc(all, func(st step) bool { return st.command == "doozer members" })
	assert.T(t, members >= 0, all)
	for _, st := range all {
		if strings.HasPrefix(st.command, "sleep ") { // the page sleeps until all nodes are members
			st = all[members]
		}
		s.do(st)
	}
}

func TestShell(t *testing.T) {
	t.Parallel()
	newShell(t).follow("testdata/shell.txt")
}

var applied = regexp.MustCompile(`(?m)^at revision (\d+): (.*)$`)

func TestConfig(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.follow(examples + "config/transcript.txt")
	at := make(map[int64]string) // the configuration that all processes saw at a revision
	for _, log := range []string{"app1.log", "app2.log", "app3.log"} {
		last := int64(0)
		for _, line := range applied.FindAllStringSubmatch(readFile(t, filepath.Join(s.dir, log)), -1) {
			rev, config := parse(line[1]), line[2]
			assert.T(t, rev > last, log, line)
			assert.T(t, at[rev] == "" || at[rev] == config, at[rev], config)
			at[rev], last = config, rev
		}
	}
	assert.T(t, len(at) >= 4, at)
}

// TestQuotes compares the code in goPage with the programs. The section of an example quotes the
// programs of its folder. The first two sections have whole programs, which internal/test/e2e runs.
func TestQuotes(t *testing.T) {
	sections := strings.Split(readFile(t, goPage), "\n## ")[1:]
	folders := []string{"", "", "saved", "nameservice", "master", "config"}
	assert.Equal(t, len(folders), len(sections))
	for i, section := range sections {
		all := quotes(section, "go")
		assert.T(t, len(all) > 0, section)
		if folders[i] == "" {
			assert.T(t, len(all) == 1 && strings.HasPrefix(all[0], "package main\n"), all)
			continue
		}
		for _, code := range all {
			if !strings.Contains(programs(t, folders[i]), unindented(code)) {
				t.Errorf("client/README.md quotes code that is in no program of %s:\n%s", folders[i], code)
			}
		}
	}
}

// programs returns the code of an example.
func programs(t *testing.T, dir string) (code string) {
	t.Helper()
	files, err := filepath.Glob(examples + dir + "/*/*.go")
	assert.Equal(t, nil, err)
	for _, path := range files {
		code += unindented(readFile(t, path)) + "\n"
	}
	return code
}
