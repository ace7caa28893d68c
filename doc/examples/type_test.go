package examples

import (
	"regexp"
	"time"

	"github.com/bmizerany/assert"
)

// readOnly matches commands that change nothing. They are repeated until they show the expected
// output.
var readOnly = regexp.MustCompile(`^(\./bin/doozer (find |walk |get |members$)|cat |tail |grep )`)

// do types a command, and compares its output.
func (s *shell) do(st step) {
	s.t.Helper()
	line := s.revs.typed(s.here(st.command))
	for end := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		err := s.revs.match(s.here(st.shows), s.run(line))
		if err == nil {
			return
		}
		if !readOnly.MatchString(line) || time.Now().After(end) {
			s.t.Fatalf("$ %s\n%v", line, err)
		}
	}
}

// startNode starts a node like "make run", without its web page.
func (s *shell) startNode() {
	s.t.Helper()
	for _, st := range []step{
		{command: "export DOOZER_URI=127.0.0.1:8046"},
		{command: "./bin/doozerd -l 127.0.0.1:8046 -w false 2>doozerd.log &"},
		{command: "./bin/doozer find '/ctl/node/*/writable'", shows: "…/writable"},
	} {
		s.do(st)
	}
}

// follow types all commands of a page.
func (s *shell) follow(page string) {
	s.t.Helper()
	all := steps(readFile(s.t, page))
	assert.T(s.t, len(all) > 0, page)
	for _, st := range all {
		s.do(st)
	}
}
