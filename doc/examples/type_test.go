package examples

import (
	"regexp"
	"slices"
	"time"

	"github.com/bmizerany/assert"
)

// awaited matches the commands that show the progress of background processes: they read a log, or
// wait for nodes to join.
var awaited = regexp.MustCompile(`^(cat|tail|grep) .*\.log\b|^\./bin/doozer (members|find '/ctl/node/\*/writable')$`)

// slowRelease matches doozer's note that a release took more than 2 s, as it does in a stall of the
// machine. The scripts of cmd/doozer allow a minute, and check that there is no such note.
var slowRelease = regexp.MustCompile(`(?m)^doozer: what was held is released when .*: context deadline exceeded\n`)

// awaits reports whether a command shows the progress of background processes.
func (s *shell) awaits(command string) bool {
	return awaited.MatchString(command) || slices.Contains(s.alsoAwaited, command)
}

// do types a command, and compares its output. It polls only for background processes: any other
// read has to show all earlier writes at once.
func (s *shell) do(st step) {
	s.t.Helper()
	line := s.revs.typed(s.here(st.command))
	for end := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		err := s.revs.match(s.here(st.shows), slowRelease.ReplaceAllString(s.run(line), ""))
		if err == nil {
			return
		}
		if !s.awaits(st.command) || time.Now().After(end) {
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

// useLongLease sets a session lease that outlasts a stall of the machine. It is for pages that do
// not wait for a lease to pass.
func (s *shell) useLongLease() {
	s.t.Helper()
	s.do(step{command: "./bin/doozer put /ctl/lease 1m >/dev/null"})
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
