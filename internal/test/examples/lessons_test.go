package examples

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// These functions type the lessons and their reference at a running node. A reader waits a second after
// a command in the background, so each function names the commands that show its effect.

// onThisMachine matches the parts of a lesson's output that differ for each reader: a time, an author, an
// age, a session, and a process with the padding of its column.
var onThisMachine = regexp.MustCompile(
	`\d{4}-\d\d-\d\dT[\d:]{8}Z|127\.0\.0\.1| 1s +|\b[A-Z2-7]{26}\b|sleep\[\d+\]@web1 *|OWNER {3,}`)

// learn types all commands of a lesson.
func (s *shell) learn(page string) {
	s.t.Helper()
	all := steps(readFile(s.t, docs+page))
	assert.T(s.t, len(all) > 0, page)
	for _, st := range all {
		s.do(step{st.command, onThisMachine.ReplaceAllString(st.shows, "…")})
	}
}

// tryFirstSteps types data-model.md.
func tryFirstSteps(s *shell) { s.learn("data-model.md") }

// tryPrograms types clients.md.
func tryPrograms(s *shell) {
	s.savePrograms()
	s.learn("clients.md")
	s.do(step{command: "export DOOZER_URI=127.0.0.1:8046"}) // the page has unset it
}

// savePrograms saves the programs of clients.md, and puts their library where a clone has it.
func (s *shell) savePrograms() {
	s.t.Helper()
	testenv.NeedsTool(s.t, "python3")
	s.save("sell.py", printed.Block(s.t, "clients.md", "/shop/stock"))
	s.save("price.py", printed.Block(s.t, "clients.md", "db.mirror"))
	client := filepath.Join(s.inRepository("client/python/src/doozer"), "../../..")
	assert.Equal(s.t, nil, os.Symlink(client, filepath.Join(s.dir, "client")))
	s.do(step{command: "export PYTHONDONTWRITEBYTECODE=1"})
}

// The program of clients.md starts from its saved copy after the reader has stopped the node.
func TestLessonStartsDuringOutage(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.savePrograms()
	s.startNode()
	s.do(step{command: "NODE=$!"})
	all := steps(readFile(t, docs+"clients.md"))
	shutdown := slices.IndexFunc(all, func(st step) bool { return st.command == "kill $PRICE" })
	assert.T(t, shutdown > 0, all)
	for _, st := range all[:shutdown] {
		s.do(st)
	}

	// The mirror writes its copy in the background, so the program ends first.
	s.do(step{command: "for p in $PRICE $NODE; do kill $p; while kill -0 $p 2>/dev/null; do sleep 0.1; done; done"})
	s.do(step{command: "python3 price.py >outage.log 2>&1 &"})
	s.do(step{"cat outage.log", "…saved copy…\nthe price is 22"})
}

// tryLocks types sessions.md.
func tryLocks(s *shell) {
	s.alsoAwaited = []string{"doozer locks /locks/import", "doozer leader /shop/leader"}
	s.learn("sessions.md")
}

// tryServices types services.md, which waits for a session to expire.
func tryServices(s *shell) {
	s.alsoAwaited = []string{"doozer get /services/shop/a", "doozer services shop", "doozer services -gone shop"}
	s.setLease(expiryLease)
	s.learn("services.md")
	s.setLease(longLease)
}

// tryReference types the pages for look-up that have transcripts.
func tryReference(s *shell) {
	s.alsoAwaited = []string{"doozer get /ctl/unhealthy/services/web/a", "doozer services db"}
	s.follow(docs + "reference.md")
	s.follow(docs + "service-reference.md")
}
