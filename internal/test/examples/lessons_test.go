package examples

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// These functions type the lessons and their reference at a running node. A reader waits a second after
// a command in the background, so each function names the commands that show its effect.

// tryPrograms types clients.md.
func tryPrograms(s *shell) {
	s.savePrograms()
	s.follow(docs + "clients.md")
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

	// The mirror writes its copy in the background, and at the latest when it is closed.
	s.do(step{command: "for p in $PRICE $NODE; do kill $p; while kill -0 $p 2>/dev/null; do sleep 0.1; done; done"})
	s.do(step{command: "python3 price.py >outage.log 2>&1 &"})
	s.do(step{"cat outage.log", "…saved copy…\nthe price is 22"})
}

// tryLocks types sessions.md.
func tryLocks(s *shell) {
	s.alsoAwaited = []string{"doozer locks /locks/import", "doozer leader /shop/leader"}
	s.follow(docs + "sessions.md")
}

// tryServices types services.md, which waits for a session to expire.
func tryServices(s *shell) {
	s.alsoAwaited = []string{"doozer get /services/shop/a", "doozer services shop", "doozer services -gone shop"}
	s.setLease(expiryLease)
	s.follow(docs + "services.md")
	s.setLease(longLease)
}

// tryReference types reference.md.
func tryReference(s *shell) {
	s.alsoAwaited = []string{"doozer get /ctl/unhealthy/services/web/a", "doozer services db"}
	s.follow(docs + "reference.md")
}
