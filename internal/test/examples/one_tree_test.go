package examples

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A reader keeps the node of "make run", and tries the pages in any order. So no example may use a
// path in another way than the other pages, or leave a limit behind that stops them.

const repository = "../../../"

// developerPage tries the examples of one page.
type developerPage struct {
	name string
	try  func(*shell)
}

func developerPages() []developerPage {
	typeAll := func(name string) developerPage {
		return developerPage{name, func(s *shell) { s.follow(docs + name) }}
	}
	return []developerPage{
		{"README", tryReadme},
		{"data-model.md", tryFirstSteps},
		{"clients.md", tryPrograms},
		{"sessions.md", tryLocks},
		{"services.md", tryServices},
		{"reference.md", tryReference},
		typeAll("http.md"),
		{"Go", tryGo},
		{"Python", tryPython},
		{"TypeScript", tryTypeScript},
		{"guides", tryGuides},
	}
}

func TestPagesShareOneNode(t *testing.T) {
	t.Parallel()
	tryOnOneNode(t, developerPages())
}

// With the test above, each page runs both before and after each other one.
func TestPagesShareOneNodeBackwards(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	pages := developerPages()
	slices.Reverse(pages)
	tryOnOneNode(t, pages)
}

// tryOnOneNode runs each page as a subtest, so that a missing tool skips only its page.
func tryOnOneNode(t *testing.T, pages []developerPage) {
	s := newShell(t)
	s.lease = longLease
	s.startNode()
	for _, page := range pages {
		passed := t.Run(page.name, func(t *testing.T) {
			reader := *s
			reader.t, reader.revs = t, make(numbers)
			page.try(&reader)
		})
		if !passed {
			return
		}
	}
}

// save writes a file in the shell's folder, with the address of its node.
func (s *shell) save(name, text string) {
	s.t.Helper()
	text = s.here(strings.ReplaceAll(text, "//localhost:", "//127.0.0.1:"))
	path := filepath.Join(s.dir, name)
	assert.Equal(s.t, nil, os.MkdirAll(filepath.Dir(path), 0o700))
	assert.Equal(s.t, nil, os.WriteFile(path, []byte(text), 0o600))
}

// inRepository returns the absolute path of a file or folder that a command reads.
func (s *shell) inRepository(name string) string {
	s.t.Helper()
	path, err := filepath.Abs(repository + name)
	assert.Equal(s.t, nil, err)
	testenv.TrackFile(s.t, path)
	return path
}

// tryReadme types the watch in the background. It starts at the present revision, because the write
// could overtake it. The revision is read first: the shell expands a background command only later.
func tryReadme(s *shell) {
	all := steps(readFile(s.t, repository+"README.md"))
	assert.Equal(s.t, 2, len(all), all)
	watch, put := all[0], all[1]
	s.do(step{command: "REV=$(./bin/doozer rev)"})
	fromNow := strings.Replace(watch.command, " /", " -r $REV /", 1)
	s.do(step{command: fromNow + " >readme.log 2>&1 & WATCH=$!"})
	s.do(put)
	s.do(step{"cat readme.log", "/message " + strings.TrimSpace(put.shows) + " set 12\nhello, world"})
	s.do(step{command: "kill $WATCH"})
}

// tryGo builds the whole programs in this module. internal/test/e2e follows the steps for a new one.
func tryGo(s *shell) {
	programs := quotes(readFile(s.t, goPage), "go")
	for i, shows := range []string{printed.Block(s.t, "client/README.md", "read hello"), "imported at …"} {
		s.save("main.go", programs[i])
		s.do(step{`go -C '` + s.inRepository(".") + `' run "$PWD/main.go"`, shows})
	}

	s.setLease(expiryLease)
	s.alsoAwaited = []string{countCandidates}
	s.follow(examples + "README.md")
	s.setLease(longLease)
}

func tryPython(s *shell) {
	testenv.NeedsTool(s.t, "python3")
	blocks := quotes(readFile(s.t, repository+"client/python/README.md"), "python")
	s.save("first.py", strings.Join(blocks[:3], ""))
	source := filepath.Dir(s.inRepository("client/python/src/doozer"))
	s.tryClient("PYTHONPATH='" + source + "' python3 -B -u first.py")
}

func tryTypeScript(s *shell) {
	testenv.NeedsTool(s.t, "node")
	const module = "node_modules/doozer-client/"
	s.save(module+"package.json", `{"type": "module", "main": "index.js"}`)
	const esbuild = "github.com/evanw/esbuild/cmd/esbuild"
	assert.Equal(s.t, nil, testenv.BuildProgramsIn(repository+"internal/test/ext", s.dir, esbuild))
	bundle := "./esbuild --bundle --format=esm --log-level=error --outfile=" + module + "index.js"
	s.do(step{command: bundle + " '" + s.inRepository("client/typescript/src") + "/index.ts'"})

	s.save("first.mjs", strings.Join(quotes(readFile(s.t, repository+"client/typescript/README.md"), "ts"), ""))
	s.tryClient("node first.mjs")
}

// tryClient runs the first program of a client, followed by its examples of a lock and a mirror.
func (s *shell) tryClient(command string) {
	s.t.Helper()
	for _, st := range []step{
		{command: command + " >client.log 2>&1 & CLIENT=$!"},
		{"cat client.log", "10.0.0.2\n10.0.0.2"},
		{"./bin/doozer get -o raw /report && ./bin/doozer rm /report", "done"},
		{"./bin/doozer put /config/db/host 10.0.0.3", "…"},
		{"tail -n 1 client.log", "/config/db/host was 10.0.0.2 and is 10.0.0.3"},
		{command: "kill $CLIENT; rm client.log"},
	} {
		s.do(st)
	}
}

// tryGuides makes the guides' writes, without their users. The import must leave the files of the
// other pages alone. Each guide also has a test of its own, with a secure cluster.
func tryGuides(s *shell) {
	const configuration, election = "guide-configuration.md", "guide-election.md"
	s.save("report.sh", printed.Block(s.t, election, "sending the report"))
	s.save("stage.sh", printed.Block(s.t, configuration, "to promote", "git rev-parse --short HEAD", "echo 9f3c1e7"))
	s.save("promote.sh", printed.Block(s.t, configuration, "doozer cp"))
	s.save("guides.sh", printed.Block(s.t, configuration, "-save", "doozer user", "# doozer user")+
		printed.Block(s.t, configuration, "mkdir config", "export", "# export", "git add", "# git add")+
		"sh stage.sh\nsh promote.sh $(doozer rev) 9f3c1e7 || test $? = 80 # nobody follows the files\n"+
		printed.Block(s.t, election, "-save", "doozer user add", "# doozer user add")+
		printed.Block(s.t, election, "echo never")+"sh report.sh\n")
	s.do(step{"sh -e guides.sh", strings.Repeat("…\n…1 file written, 0 deleted…\n", 2) + "…\nsending the report of …"})
}
