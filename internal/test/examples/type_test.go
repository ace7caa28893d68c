package examples

import (
	"regexp"
	"slices"
	"time"

	"github.com/bmizerany/assert"
)

// awaited matches the commands that show the progress of background processes: they read a log, or
// wait for nodes to join.
var awaited = regexp.MustCompile(`^(cat|tail|grep) .*\.log\b|^(\./bin/)?doozer (members|find '/ctl/node/\*/writable')$`)

// awaitNodes is the command by which a page waits until its new cluster takes writes.
const awaitNodes = "./bin/doozer find '/ctl/node/*/writable'"

// A client gives up its session if the machine stalls for almost half of the session lease.
// So tests of pages with sessions replace the default of 6 s.
const (
	longLease   = "1m"
	expiryLease = "15s" // for a page that waits until a lease has passed
)

// stallNotes matches the notes that doozer prints in a stall of the machine: that a release took more than 2 s, and
// the progress of -wait. The tests of cmd/doozer check when there are such notes.
var stallNotes = regexp.MustCompile(
	`(?m)^doozer: (the session's locks .* expires: .*context deadline exceeded|waiting: .*)\n`)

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
		err := s.revs.match(s.here(st.shows), stallNotes.ReplaceAllString(s.run(line), ""))
		if err == nil {
			break
		}
		if !s.awaits(st.command) || time.Now().After(end) {
			s.t.Fatalf("$ %s\n%v", line, err)
		}
	}

	if st.command == awaitNodes && s.lease != "" {
		s.setLease(s.lease)
		s.lease = ""
	}
}

func (s *shell) setLease(lease string) {
	s.t.Helper()
	s.do(step{command: "./bin/doozer put /ctl/lease " + lease + " >/dev/null"})
}

// startNode starts a node like "make run".
func (s *shell) startNode() {
	s.t.Helper()
	for _, st := range []step{
		{command: "export DOOZER_URI=127.0.0.1:8046"},
		{command: "./bin/doozerd -data-dir data -listen 127.0.0.1:8046 -http 127.0.0.1:8080 2>doozerd.log &"},
		{command: awaitNodes, shows: "…/writable"},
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
	assert.Tf(s.t, s.lease == "", "the lease was not set, because %s does not type %s", page, awaitNodes)
}
