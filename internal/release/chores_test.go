//go:build linux

package release

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// This file has the everyday work of a script and of an operator, for TestMaintenanceThereAndBack. A package
// replaces the commands at once, and the nodes only in the roll. In between, each command has to work, or to fail
// with its cause. "While releases are mixed" in doc/upgrade.md lists those that fail.

// pairing says which release the commands and the nodes have. It is also a part of the names that chores create.
type pairing string

const (
	newAtOld pairing = "new-at-old"
	newAtNew pairing = "new-at-new"
	oldAtNew pairing = "old-at-new"
)

// outcome is the exit status of a line, and a part of its output.
type outcome struct {
	status int
	text   string
}

// chore is a line for a shell, in which $P is the pairing, and $D a directory for it. A line can depend on
// earlier ones.
type chore struct {
	line   string
	usual  outcome
	except exceptions
}

// exceptions has the outcomes that differ from the usual one.
type exceptions map[pairing]outcome

func prints(text string) outcome { return outcome{0, text} }

const upgradeNodes = "upgrade the nodes first"

// failsAtOld is for a command that needs a new node.
var failsAtOld = exceptions{newAtOld: {127, upgradeNodes}}

// isNew is for a command that needs a new node, and that the old doozer refuses with this text.
func isNew(usage string) exceptions {
	return exceptions{newAtOld: {127, upgradeNodes}, oldAtNew: {64, usage}}
}

// scriptChores run as the restricted user app.
var scriptChores = []chore{
	{"doozer put $D/rate first && doozer get $D/rate", prints("first"), nil},
	{"r=$(doozer put $D/rate second) && echo third | doozer set $D/rate $r && doozer get $D/rate", prints("third"), nil},
	{"echo stale | doozer set $D/rate 1", outcome{5, "mismatch"}, nil},
	{"r=$(doozer put $D/gone 1) && doozer rm $D/gone && echo back | doozer set $D/gone $r", outcome{5, "deleted"}, nil},
	{"r=$(doozer put $D/gone 1) && doozer del $D/gone $r && doozer get $D/gone", outcome{22, "no such file"}, nil},
	{"echo new | doozer add $D/added", prints(""), nil},
	{"echo new | doozer set $D/created $(doozer rev)", prints(""), failsAtOld},
	{`r=$(doozer put $D/a 1) && doozer txn "set $D/a $r one" "set $D/b 0 two" && doozer get $D/b`, prints("two"), nil},
	{"EDITOR='sed -i s/two/edited/' doozer edit $D/b && doozer touch $D/b && doozer get $D/b", prints("edited"), nil},
	{"doozer put -ttl 1h -durable $D/temporary 1 && doozer stat -o json $D/temporary", prints("lifetime_ms"), nil},

	{"doozer ls -l $D && doozer tree $D", prints("rate"), nil},
	{`doozer walk "$D/**"`, prints("third"), nil},
	{"doozer walk $D", prints("third"), failsAtOld},
	{"doozer find $D", prints("/rate"), failsAtOld},
	{`r=$(doozer put $D/a seen) && doozer watch -r $r "$D/**" -exec sh -c 'cat; exit 9'`, outcome{9, "seen"}, nil},
	{`r=$(doozer put $D/a seen) && doozer watch -r $r $D -exec sh -c 'cat; exit 9'`, outcome{9, "seen"}, failsAtOld},
	{"r=$(doozer put $D/a seen) && doozer wait -r $r $D/a", prints("seen"), failsAtOld},

	{"doozer put -m typo $D/rate wrong && doozer log -p -limit 1 $D/rate", prints("+wrong"), nil},
	{"doozer log -commands -limit 1 $D", prints("typo"), nil},
	{"doozer undo -f $D/rate && doozer get $D/rate", prints("third"), nil},
	{"r=$(doozer put $D/a 1) && doozer put $D/later 1 && doozer undo -f -r $r $D && doozer get $D/later", outcome{22, "no such file"}, nil},
	{"doozer cp $D $D-copy && doozer mv $D-copy $D-moved && doozer diff -exit-code $D $D-moved", prints(""), nil},
	{"r=$(doozer deldir -f $D-moved) && doozer undo -f -change $r && doozer get $D-moved/rate", prints("third"), nil},
	{"doozer export $D $P.d && doozer import $P.d $D-imported && doozer get $D-imported/rate", prints("third"), nil},
	{"rm $P.d/a && echo 1 >$P.d/c && doozer import -delete -unchanged-since $(doozer rev) $P.d $D-imported && " +
		"doozer get $D-imported/c", prints(""), nil},
	{"doozer cp -delete -unchanged-since $(doozer rev) $D $D-imported && doozer diff -exit-code $D $D-imported", prints(""), nil},

	{`doozer lock $D-lock sh -c 'doozer txn "check $DOOZER_LOCK_FILE $DOOZER_LOCK_TOKEN" "set $D/a -1 1" && ` +
		`doozer locks $D-lock'`, prints("-lock"), nil},
	{"doozer lock -n /app/go-old/lock true", outcome{76, "lock"}, nil},
	{"doozer elect $D-election me doozer leader $D-election", prints(" me"), nil},
	{"doozer session -set $D-session=mine doozer get $D-session", prints("mine"), nil},

	{`echo "{{getv \"$D/rate\"}}" >$P.tmpl && doozer template -once $P.tmpl $P.txt && cat $P.txt`, prints("third"), nil},
	{`echo '{{service "web"}}' >$P.tmpl && doozer template -once $P.tmpl $P.txt && cat $P.txt`, prints(":8001"), nil},
	{"doozer exec $D printenv RATE", prints("third"), nil},
	{"doozer watchers /app/settings", prints("template"), isNew("no subcommand watchers")},
	// The template of the old doozer follows all files, and does not report what it runs.
	{"doozer put -wait $D/rate fourth", outcome{80, "the files are written, but 1 watch cannot confirm"}, exceptions{
		newAtOld: {80, upgradeNodes}, oldAtNew: {64, "-wait"},
	}},

	{"doozer register -t $([ $P = new-at-old ] && echo 5 || echo 50) web/$P 10.0.0.1:8002 doozer get /services/web/$P", prints(":8002"), exceptions{
		newAtOld: {127, upgradeNodes + ", and then the libraries; waiting"},
	}},
	{"doozer services web", prints("healthy"), nil},
	{"doozer services -gone", prints(""), nil},
	{"doozer drain -f web/a && doozer get /services/web/a", outcome{22, "is drained"}, failsAtOld},
	{"doozer undrain web/a && doozer get /services/web/a", prints(":8001"), failsAtOld},

	{"doozer can write $D", prints("yes"), nil},
	{"doozer user rule", prints("write /app/**"), isNew("usage: doozer user")},
	{"doozer client-file refresh -n app.client", prints("unchanged"), nil},
}

// operatorChores run as root, with the administrator's client file.
var operatorChores = []chore{
	{"doozer status", prints("3 members, 3 of them answering"), nil},
	{"doozer status -may-stop 10.0.0.2", prints("yes"), nil},
	{"doozer members", prints("10.0.0.3:8046"), nil},
	{"doozer clients", prints("app"), nil},
	{"doozer sessions && doozer locks", prints("/app/go-old/lock"), nil},
	{"doozer end-sessions -dry-run app", prints("would end"), nil},
	{"doozer lock $D-broken sh -c 'echo $DOOZER_LOCK_FILE >$P.entry; doozer rm /ctl/sess/$DOOZER_SESSION && sleep 60'",
		outcome{75, "session lost"}, failsAtOld},
	{"doozer rm -f -now $(cat $P.entry) && doozer lock -n $D-broken echo free", prints("free"), nil},
	{"doozer session sh -c 'doozer rm -now /ctl/sess/$DOOZER_SESSION && sleep 60'", outcome{75, "session lost"}, nil},

	{`doozer user add $P @shop read "$D/**" -save $P.client && doozer -client-file $P.client get $D/rate`, prints(""), nil},
	{`doozer user rule $P none "$D/rate" && doozer -client-file $P.client get $D/rate`, outcome{127, "permission denied"}, nil},
	{"doozer user secret $P -save $P.second && doozer user secret -f $P remove && doozer -client-file $P.second rev", prints(""), nil},
	{"doozer user leave @shop $P && doozer user join @shop $P && doozer user list", prints("kim"), nil},
	{"doozer user join @audit $P", prints("@shop, @audit"), failsAtOld},
	{"doozer user rule $P monitor", prints("monitor"), isNew("usage: doozer user")},
	{"doozer user join -ttl 1h @shop $P", prints(""), isNew("takes no -ttl")},
	{"doozer user upgrade -dry-run", prints("kim: read becomes write"), exceptions{oldAtNew: {64, "takes no -dry-run"}}},
	{"doozer user remove $P", prints(""), nil},

	{"doozer-backup snapshot -o $P.snap && doozer-backup verify $P.snap", prints(" 0 damaged or missing"), nil},
	{`doozer-backup import -from $P.snap -glob "$D/**" -to $D-saved && doozer get $D-saved$D/b`, prints("edited"), nil},
	{"doozer put $D/b wrong && doozer-backup undo -f -from $P.snap $D && doozer get $D/b", prints("edited"), nil},
	{"doozer wait-durable $(doozer put $D/a saved)", prints("/ctl/backup/"), nil},
}

// backupChores run at the backup's host, where the process of the nodes' release writes the directory.
var backupChores = []chore{
	{"doozer-backup status -d /var/lib/doozer-backup", prints(""), nil},
	{"doozer-backup log -d /var/lib/doozer-backup $D/a", prints("set"), nil},
	{"doozer-backup restore -d /var/lib/doozer-backup -o /root/$P.snap", prints("files"), nil},
}

// prepareChores starts the server that the chores drain.
func (h hosts) prepareChores() {
	h.background("web", "doozer -client-file app.client register -check true web/a 10.0.0.1:8001 sleep infinity")
	h.await("sudo doozer get /services/web/a", ":8001")
}

// doChores runs all chores with the installed commands, and checks their outcomes.
func (h hosts) doChores(t *testing.T, p pairing) {
	for _, c := range scriptChores {
		c.do(t, p, func(line string) (string, error) { return h.try("DOOZER_CLIENT_FILE=app.client " + line) })
	}
	for _, c := range operatorChores {
		c.do(t, p, func(line string) (string, error) { return h.try("sudo " + line) })
	}
	for _, c := range backupChores {
		c.do(t, p, func(line string) (string, error) { return h.at[backupHost].run("sh", "-c", line) })
	}
}

// do passes the chore to a shell, and checks the outcome. A chore that hangs ends with the status 137.
func (c chore) do(t *testing.T, p pairing, shell func(line string) (string, error)) {
	want, isException := c.except[p]
	if !isException {
		want = c.usual
	}

	begun, status := time.Now(), 0
	out, err := shell(fmt.Sprintf("P=%s D=/app/%[1]s timeout -s KILL 1m sh -c '%s'", p, strings.ReplaceAll(c.line, "'", `'\''`)))
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		status, err = exit.ExitCode(), nil
	}
	assert.Equal(t, nil, err, c.line)
	t.Logf("%s$ %s # status %d after %v\n%s", p, c.line, status, time.Since(begun).Round(time.Millisecond), out)
	if status != want.status || !strings.Contains(out, want.text) {
		t.Errorf("%s: %s: want status %d and %q", p, c.line, want.status, want.text)
	}
}
