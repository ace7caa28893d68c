package examples

import (
	"os"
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

func TestHTTP(t *testing.T) {
	t.Parallel()
	newShell(t).follow(docs + "http.md")
}

// Some pages assume a node that was started with "make run".

func TestPage(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.lease = expiryLease
	s.startNode()
	s.alsoAwaited = []string{countCandidates}
	s.follow(examples + "README.md")
}

func TestDataModel(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.startNode()
	s.follow(docs + "data-model.md")
}

func TestSessions(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.lease = longLease
	s.startNode()
	s.follow(docs + "sessions.md")
}

// The other sections of the page need DNS, and internal/test/e2e runs them.
func TestHealthChecks(t *testing.T) {
	t.Parallel()
	_, section, _ := strings.Cut(readFile(t, docs+"services.md"), "\n## Health checks\n")
	section, _, _ = strings.Cut(section, "\n## ")
	s := newShell(t)
	path := filepath.Join(s.dir, "health-checks.md")
	assert.Equal(t, nil, os.WriteFile(path, []byte(section), 0o600))
	s.lease = longLease
	s.startNode()
	s.alsoAwaited = []string{"./bin/doozer get /ctl/unhealthy/services/web/a", "./bin/doozer get /services/web/a"}
	s.follow(path)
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

// TestQuotes compares the code in README.md with the programs. The section of an example quotes the
// programs of its folder. The first two sections have whole programs, which internal/test/e2e runs.
func TestQuotes(t *testing.T) {
	sections := strings.Split(readFile(t, examples+"README.md"), "\n## ")[1:]
	folders := []string{"", "", "saved", "nameservice", "master", "config"}
	assert.Equal(t, len(folders), len(sections))
	for i, section := range sections {
		all := quotes(section)
		assert.T(t, len(all) > 0, section)
		if folders[i] == "" {
			assert.T(t, len(all) == 1 && strings.HasPrefix(all[0], "package main\n"), all)
			continue
		}
		for _, code := range all {
			if !strings.Contains(programs(t, folders[i]), unindented(code)) {
				t.Errorf("README.md quotes code that is in no program of %s:\n%s", folders[i], code)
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
