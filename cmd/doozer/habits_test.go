//go:build unix

package main

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/testnode"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

var update = flag.Bool("update", false, "write the tables of doc/other-tools.md")

// adviceFor runs a command line, and returns its exit status and the command that its error names.
func adviceFor(args ...string) (status int, advice string) {
	var stderr bytes.Buffer
	status = run(args, strings.NewReader(""), io.Discard, &stderr)
	_, advice, _ = strings.Cut(strings.TrimSpace(stderr.String()), ", try: ")
	return status, advice
}

// adviceWithoutManual is a faster adviceFor. For an unknown verb doozer searches its whole manual,
// only for a hint that the advice replaces.
func adviceWithoutManual(args ...string) (status int, advice string) {
	p := program(newPatientInvocation(strings.NewReader(""), io.Discard, io.Discard))
	if cli.IsFlag(args[0]) || p.LookupVerb(args[0]) != nil {
		return adviceFor(args...)
	}
	p.Manual = nil
	var stderr bytes.Buffer
	status = subcmd.ReportError(&stderr, addAdvice(p, args, p.Run(args)))
	_, advice, _ = strings.Cut(strings.TrimSpace(stderr.String()), ", try: ")
	return status, advice
}

// Each pattern fails, and names the command of its row. A shell then runs that command.
func TestAdvisedCommandsWork(t *testing.T) {
	testenv.SkipIfRace(t)
	ctx, dir := t.Context(), t.TempDir()
	cluster := testcluster.ForTest(t, testcluster.Config{Members: 1})
	for _, pair := range cluster.Admin.Env() {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv(name, value)
	}
	t.Setenv(steadyNodes, "1")
	admin, err := cluster.Admin.Dial(ctx)
	assert.Equal(t, nil, err)
	defer admin.Close()
	shell := func(command string) {
		cmd := exec.CommandContext(ctx, "sh", "-ec", command)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		assert.Equal(t, nil, err, command, string(out))
	}
	shell(`doozer user add ann; doozer put /services/web/a x; echo '[{"key":"k","flags":0,"value":"dg=="}]' >kv.json`)

	for _, tool := range habitTable() {
		for i, h := range tool.habits {
			top := fmt.Sprintf("/%s/%d", tool.tool, i)
			rev, err := admin.Set(ctx, top+"/a", client.Missing, []byte("1"))
			assert.Equal(t, nil, err)

			path, script := top+"/a", "%s"
			switch verb := advisedVerb(h.advice); {
			case verb == "deldir", verb == "undo":
				path, script = top, "%s -f" // there is no terminal
			case strings.HasSuffix(h.advice, " -"), verb == "set":
				script = "echo v | %s"
			case verb == "watch":
				script = "%s -r " + fmt.Sprint(rev) + " -exec sh -c 'exit 42' || test $? = 42"
			case verb == "leader":
				path, script = top+"/job", "doozer elect "+top+"/job me %s"
			case verb == "add", verb == "session", verb == "lock":
				path = top + "/new"
			case verb == "find", verb == "walk":
				path, script = top, "%s >found; test -s found"
			case strings.Contains(h.advice, "<path>/"):
				path = top
			}
			fill := strings.NewReplacer("<path>", path, "<prefix>", top+"/", "<glob>", top+"/*", "<to>", top+"/b",
				"<rev>", fmt.Sprint(rev), "<time>", "600", "<value>", "v", "<text>", "v", "<name>", "a", "<user>", "ann",
				"<file>", "tree.snap", "<export>", "kv.json", "<login>", "ann:secret", "<command...>", "true",
				"<count>", "3", "<address>", admin.Addr(), "<client-file>", os.Getenv("DOOZER_CLIENT_FILE")).Replace

			want, wantStatus := strings.ReplaceAll(fill(h.advice), "//", "/"), cli.ExitUsage
			if h.after != nil {
				wantStatus = subcmd.ExitStatus(h.after)
			}
			for _, pattern := range patternsOf(h.typed) {
				if status, advice := adviceWithoutManual(strings.Fields(fill(pattern))...); status != wantStatus || advice != h.advice {
					t.Errorf("%s: status %d and %q, want %d and %q", pattern, status, advice, wantStatus, h.advice)
				}
			}
			shell(fmt.Sprintf(script, want))
		}
	}
}

// The advice is a row of the table, with none of the user's words. Other errors get no advice.
func TestAdviceIsARowOrAbsent(t *testing.T) {
	addr := testnode.MustServe(t)
	t.Setenv("DOOZER_URI", addr)
	testnode.Write(t, addr, "/d/a")
	export := filepath.Join(t.TempDir(), "kv.json")
	assert.Equal(t, nil, os.WriteFile(export, []byte(`[{"key": "a b", "flags": 0, "value": "dg=="}]`), 0o600))
	for line, want := range map[string]string{
		"-a " + addr + " rm -r -f d/":             "doozer deldir <path>",
		"kv put db/password secret":               "doozer put <path> <value>",
		"get /d/a -w json":                        "doozer get -o json <path>",
		"get /d --prefix --limit 5":               "doozer walk '<prefix>**'",
		"get /d --keys-only --prefix":             "doozer find '<prefix>**'",
		"KEYS user:*":                             "doozer find '<glob>'",
		"member list -w table":                    "doozer members",
		"maint -disable -service web":             "doozer help undrain",
		"history":                                 "doozer log <path>",
		"import " + export + " /":                 "",
		"put /a -x":                               "",
		"deldir -f /d/":                           "",
		"get /a;b":                                "",
		"get -r 5":                                "",
		"set /a 5 -z":                             "",
		"log -user ann -limit x":                  "",
		"lock -lease x /a curl --cacert=ca.pem /": "",
	} {
		if status, advice := adviceFor(strings.Split(line, " ")...); status == 0 || advice != want {
			t.Errorf("%s: status %d and %q, want %q", line, status, advice, want)
		}
	}
}

func TestManualHasHabits(t *testing.T) {
	const page = "../../doc/other-tools.md"
	text, err := os.ReadFile(page)
	assert.Equal(t, nil, err)

	const marker = "<!-- \"make man\" writes the rest of this page from cmd/doozer/habits.go. -->\n"
	want, _, _ := strings.Cut(string(text), marker)
	want += marker
	for _, tool := range habitTable() {
		if !slices.Contains([]string{"etcdctl", "consul", "zkCli"}, tool.tool) {
			continue // the page is for people who move from another coordination store
		}
		want += fmt.Sprintf("\n## %s\n\n| instead of | type | note |\n|---|---|---|\n", tool.tool)
		for _, h := range tool.habits {
			typed := "`" + shownPattern(patternsOf(h.typed)[0]) + "`"
			want += fmt.Sprintf("| %s | `%s` | %s |\n", typed, h.advice, h.note)
		}
	}
	if *update {
		assert.Equal(t, nil, os.WriteFile(page, []byte(want), 0o644))
		return
	}
	assert.T(t, string(text) == want, `run "make man"`)
}
