package examples

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const (
	docs     = "../../../doc/"
	examples = docs + "examples/"
	goPage   = repository + "client/README.md"
)

func TestNameService(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	s := newShell(t)
	s.lease = expiryLease
	s.alsoAwaited = []string{"./bin/doozer find '/services/www/*'"}
	s.follow(examples + "nameservice/transcript.txt")
}

const countCandidates = "./bin/doozer find '/db/master/*' | wc -l"

func TestMaster(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	s := newShell(t)
	s.lease = expiryLease
	s.alsoAwaited = []string{countCandidates}
	s.follow(examples + "master/transcript.txt")
}

func TestSavedMirror(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	s := newShell(t)
	s.alsoAwaited = []string{"ls web.copy", "curl -s 127.0.0.1:8091"}
	s.follow(examples + "saved/transcript.txt")
}

// onThreeNodes types steps at the cluster of try.md. Where a page sleeps until all nodes are members,
// it waits for that.
func (s *shell) onThreeNodes(all []step) {
	s.t.Helper()
	try := steps(readFile(s.t, docs+"try.md"))
	members := slices.IndexFunc(try, func(st step) bool { return st.command == "doozer members" })
	assert.T(s.t, members >= 0, try)
	for _, st := range all {
		if strings.HasPrefix(st.command, "sleep ") {
			st = try[members]
		}
		s.do(st)
	}
}

func TestThreeNodes(t *testing.T) {
	t.Parallel()
	newShell(t).onThreeNodes(steps(readFile(t, docs+"try.md")))
}

// The page on DNS works on the cluster of try.md. So do the counterparts of Consul's definition,
// commands and names.
func TestDNSOnThreeNodes(t *testing.T) {
	testenv.NeedsTool(t, "dig", "python3")
	t.Parallel()
	start, _, _ := strings.Cut(readFile(t, docs+"try.md"), "\n## Failover\n")
	dns := readFile(t, docs+"dns.md")
	const byTag = "dig +short @127.0.0.1 -p 8052 _web._eu.doozer"
	s := newShell(t)
	s.alsoAwaited = []string{byTag}
	for _, st := range steps(dns) {
		if strings.HasPrefix(st.command, "dig ") {
			s.alsoAwaited = append(s.alsoAwaited, st.command)
		}
	}
	assert.Equal(t, 3, len(s.alsoAwaited))
	s.onThreeNodes(steps(start))
	s.setLease(longLease)
	s.onThreeNodes(steps(strings.NewReplacer(
		// The shell disowns its jobs, so it cannot wait for them.
		"wait $N1 $N2 $N3", "for n in $N1 $N2 $N3; do while kill -0 $n 2>/dev/null; do sleep 0.1; done; done",
	).Replace(dns)))

	register := printed.Block(t, "moving.md", "ExecStart=", "ExecStart=", "", "\\\n", "", "10.0.1.1", "127.0.0.1",
		"/srv/web/server\n", "python3 -m http.server -d public -b 127.0.0.1 9001")
	s.do(step{command: "mkdir public; touch public/health; " + register + " >register.log 2>&1 &"})
	s.do(step{byTag, "127.0.0.1"})
	for _, name := range []string{"web/web1", "-host 127.0.0.1"} {
		s.do(step{"doozer drain -f -m disk " + name, "/services/web/web1 is drained"})
		s.do(step{"doozer undrain " + name,
			"doozer: /services/web/web1: this has ended the drain …: disk (by …\n/services/web/web1 is listed"})
	}
}

func TestShell(t *testing.T) {
	t.Parallel()
	newShell(t).follow("testdata/shell.txt")
}

var applied = regexp.MustCompile(`(?m)^at revision (\d+): (.*)$`)

func TestConfig(t *testing.T) {
	testenv.SkipIfShort(t)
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

// TestQuotes compares the code in goPage and in the examples' page with the programs. Each section
// quotes the programs of one folder. Whole programs and the test fixture run in tests of their own.
func TestQuotes(t *testing.T) {
	folders := map[string]string{
		"A service that starts during an outage": "saved",
		"Find a service's servers":               "nameservice",
		"A name service":                         "nameservice",
		"Elections":                              "master",
		"An elected master":                      "master",
		"Mirrors":                                "config",
		"A shared configuration":                 "config",
	}
	for section := range strings.SplitSeq(readFile(t, goPage)+readFile(t, examples+"README.md"), "\n## ") {
		heading, _, _ := strings.Cut(section, "\n")
		all := quotes(section, "go")
		folder, quotesExample := folders[heading]
		if !quotesExample {
			for _, code := range all {
				assert.T(t, strings.HasPrefix(code, "package main\n") || strings.Contains(code, "func TestPort"), code)
			}
			continue
		}

		delete(folders, heading)
		assert.T(t, len(all) > 0, section)
		for _, code := range all {
			if !strings.Contains(programs(t, folder), unindented(code)) {
				t.Errorf("the section %q quotes code that is in no program of %s:\n%s", heading, folder, code)
			}
		}
	}
	assert.Equal(t, 0, len(folders), folders)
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
