package examples

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// These pages tell a story with several users, so each needs a secure cluster.

// circumstances matches the times, the authors' addresses and the git commits of a story.
var circumstances = regexp.MustCompile(`\b(\d{4}-\d\d-\d\dT[\d:]{8}Z|10\.0\.3\.\d+|[0-9a-f]{7})\b`)

// newAdminShell returns a shell with the administrator's client file of a new cluster.
func newAdminShell(t *testing.T) *shell {
	t.Helper()
	s := newShell(t)
	cluster := testcluster.ForTest(t, testcluster.Config{Members: 1})
	s.prepare("export DOOZER_CLIENT_FILE='" + cluster.Admin.File + "'")
	return s
}

// prepare runs a script whose output no page shows. Each of its commands has to succeed.
func (s *shell) prepare(script string) {
	s.t.Helper()
	s.save("prepare.sh", "trap 'failed=$BASH_COMMAND' ERR\n"+script+"\ntrap - ERR\n")
	s.do(step{command: `. ./prepare.sh >prepare.log 2>&1; echo "$failed"`})
}

// tell types steps of a story.
func (s *shell) tell(story []step) {
	s.t.Helper()
	assert.T(s.t, len(story) > 0)
	for _, st := range story {
		s.do(step{st.command, circumstances.ReplaceAllString(st.shows, "…")})
	}
}

func TestConfigurationStory(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	testenv.NeedsTool(t, "git", "gunicorn", "jq")
	const page, askService = "guide-configuration.md", "curl -s 127.0.0.1:8000"
	s := newAdminShell(t)
	const askCanary, listCrashing = "curl -s 127.0.0.1:8002", "doozer watchers /prod/shop | grep crash.py"
	s.alsoAwaited = []string{askService, askCanary, listCrashing}
	s.save("stage.sh", printed.Block(t, page, "to promote"))
	s.save("promote.sh", printed.Block(t, page, "doozer cp"))
	s.save("app.py", printed.Block(t, page, "def application"))
	s.save("serve.sh", printed.Block(t, page, "--bind 127.0.0.1:8000"))
	s.save("canary.sh", printed.Block(t, page, "SHOP=/canary/shop"))
	s.prepare(`unset "${!GIT_@}" XDG_CONFIG_HOME; export HOME=$PWD # so that git sees only this repository
		git init; git config user.name Ann; git config user.email ann@example.com`)
	s.prepare(printed.Block(t, page, "user add") + printed.Block(t, page, "mkdir config"))

	// Requests go to either worker, so a third mirror can appear. A wait ends at the first rejection.
	story := steps(strings.NewReplacer(
		"2 of 2 mirrors run revision 49120", "… of … mirrors run revision 49120",
		"2 of 2 mirrors reject", "… of … mirrors reject…",
	).Replace(readFile(t, docs+page)))
	source := filepath.Dir(s.inRepository("client/python/src/doozer"))
	python := "PYTHONDONTWRITEBYTECODE=1 PYTHONPATH='" + source + "' "
	for _, service := range []struct{ script, ask, dir string }{
		{"serve.sh", askService, "/prod/shop"},
		{"canary.sh", askCanary, "/canary/shop"},
	} {
		asked := slices.IndexFunc(story, func(st step) bool { return st.command == service.ask })
		assert.T(t, asked > 0, story)
		s.tell(story[:asked])
		s.do(step{command: python + "sh " + service.script + " >" + service.script + ".log 2>&1 &"})
		s.tell(story[asked : asked+1])
		story = story[asked+1:]

		countMirrors := "doozer watchers -each " + service.dir + " | grep -c ' current '"
		s.alsoAwaited = append(s.alsoAwaited, countMirrors)
		s.do(step{countMirrors, "2"}) // the main process, and the worker that has answered
	}
	s.tell(story)

	// A hotfix is discarded with the revision in the error.
	s.prepare(`doozer put /prod/shop/extra x
		doozer put /published/prod "$(sh promote.sh "$(doozer rev)" x 2>&1 | sed -n 's/.*-unchanged-since //p')"
		sh promote.sh "$(doozer rev)" x
		doozer diff -exit-code -exclude secrets /prod/shop /staging/shop`)
	s.prepare(`test "$(doozer get -o raw /staging/shop/secrets/db)" = staging-password
		test "$(doozer get -o raw /prod/shop/secrets/db)" = prod-password`)

	// A promotion fails if a program crashes on it, although all remaining programs run it.
	s.save("crash.py", "import os, signal, doozer\n"+
		"m = doozer.Client.from_file().mirror('/prod/shop/**', check=lambda v: '/prod/shop/crash' not in v or os._exit(1))\n"+
		"signal.pause()\n")
	s.do(step{command: python + "python3 crash.py >crash.log 2>&1 &"})
	s.do(step{listCrashing, "… current …"})
	s.prepare("echo now >config/crash; DOOZER_CLIENT_FILE=ci.client sh stage.sh")
	s.do(step{`sh promote.sh "$(doozer rev)" x; echo $?`, "…\n… crash.py… gone …\n…\n80"})

	// "Without staging": an undone import is refused until the file's next edit.
	s.prepare(`export DOOZER_CLIENT_FILE=ci.client
		echo '{"greeting": 5}' >config/app.json; sh stage.sh; doozer undo -f /staging/shop`)
	s.do(step{"sh stage.sh; echo $?", "…\n5"})
	s.prepare(`echo '{"greeting": 5, "sale": true}' >config/app.json; sh stage.sh`)
}

func TestWatchersStory(t *testing.T) {
	t.Parallel()
	testenv.NeedsTool(t, "jq")
	s := newAdminShell(t)
	s.alsoAwaited = []string{"doozer watchers /config/shop"}
	s.tell(steps(readFile(t, docs+"watchers.md")))
}

func TestUndoStory(t *testing.T) {
	t.Parallel()
	s := newAdminShell(t)
	s.prepare(`for user in ann bob; do doozer user add $user write '/config/**' -save $user.client; done
		ann() { DOOZER_CLIENT_FILE=ann.client doozer "$@"; }
		bob() { DOOZER_CLIENT_FILE=bob.client doozer "$@"; }
		mkdir db
		printf 10.0.0.1 >db/host; printf 10 >db/pool; bob import db /config/db
		printf localhost >db/host; printf 20 >db/pool; ann import -f -m 'raise the pool' db /config/db
		bob put -m 'autumn sale' /config/sale on`)
	s.tell(steps(readFile(t, docs+"undo.md")))
	s.do(step{"doozer get -o raw /config/sale", "on"})

	for _, host := range []string{"localhost", "10.0.0.1"} { // each undo undoes the one before
		s.prepare("doozer undo -f /config/db")
		s.do(step{"doozer get -o raw /config/db/host", host})
	}

	s.prepare(`ann put /config/n 1; bob put /config/n 2; ann put /config/n 3; ann put /config/n 4
		doozer undo -f -user ann -since 2h /config/n`)
	s.do(step{"doozer get -o raw /config/n", "2"})
}
