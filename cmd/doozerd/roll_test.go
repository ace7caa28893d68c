package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/doozerd/internal/roll"
	"github.com/ha/doozer/internal/test/kit/freeaddr"
	"github.com/ha/doozer/internal/test/kit/require"
)

// A substitute for ssh shows what the shell of the other machine would run.
func TestRollCommandLines(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("PATH", dir)
	const ssh = `#!/bin/sh
		host=$4; eval "set -- ${5#*\'; }"; printf '[%s]' "$host" "$@" >&2; exit 255`
	assert.Equal(t, nil, os.WriteFile("ssh", []byte(ssh), 0o700))
	expect := func(status int, says string, args ...string) {
		t.Helper()
		var out bytes.Buffer
		assert.Equal(t, status, run(t.Context(), args, &out, &out), args, &out)
		require.Contains(t, out.String(), says)
	}

	expect(0, "Wrote", "init", "prod", "db1", "db2", "fd00::3")
	expect(2, "give the cluster file", "roll")
	expect(2, "names no node", "roll", "prod.cluster", "-without=")
	expect(1, "[fd00::3][sudo][doozer][status]", "roll", "prod.cluster")
	expect(1, "[db1][sudo][doozer][status]", "roll", "prod.cluster", "-without", "fd00::3", "-without", "db2", "-backup", "b")

	text, err := os.ReadFile("prod.cluster")
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, os.WriteFile("mtls", append(text, "tlsclients = true\n"...), 0o600))
	expect(1, "[doozer][-tlscert][/etc/doozer/node.pem][-tlskey][a b;'$c][status]", "roll", "mtls", "-tlskey", "a b;'$c")

	const open = "cluster-name = a\npeers = db1:9000\nmembers = 1\nhttp-port = 80\ntls = false\nopen = all\n"
	assert.Equal(t, nil, os.WriteFile("open", []byte(open), 0o600))
	expect(1, "[doozer][-a][db1:9000][status]", "roll", "open")
}

func TestJoinNamesLimitBelowTree(t *testing.T) {
	dir, addr := t.TempDir(), startNode(t).addr()
	assert.Equal(t, nil, os.WriteFile(dir+"/doozerd.conf", []byte("listen = "+addr+"\npeers = "+addr), 0o600))
	m, err := openMachine(t.Context(), dir, false)
	assert.Equal(t, nil, err)
	for limit, want := range map[int64]bool{0: false, 512: true, 512e6: false} {
		var said bytes.Buffer
		v := joinVerb{machine: m, console: console{&said, &said}}
		v.warnOfLimit(t.Context(), limit)
		assert.Equal(t, want, strings.Contains(said.String(), "max-bytes is"), limit, &said)
	}
}

func TestGreetingIsNoOutput(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	const ssh = `#!/bin/sh
		printf '%9000s' Welcome; echo Banner >&2; sudo() { "$@"; }; [ "$4" = locked ] || eval "$5"`
	assert.Equal(t, nil, os.WriteFile(dir+"/ssh", []byte(ssh), 0o700))
	var out, errs bytes.Buffer
	c := roll.Command{
		Host: "a", Args: []string{"sh", "-c", "cat; echo two >&2"}, Stdin: strings.NewReader("one"), Stdout: &out, Stderr: &errs,
	}
	assert.Equal(t, nil, new(sshShell).runCommand(t.Context(), c))
	assert.Equal(t, []string{"one", "two\n"}, []string{out.String(), errs.String()})

	c.Host = "locked"
	assert.T(t, errors.Is(new(sshShell).runCommand(t.Context(), c), roll.ErrUnreachable))
	require.Contains(t, errs.String(), "WelcomeBanner")
}

func TestAccountThatMayRunOnlySudo(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	const ssh = `#!/bin/sh
		sudo() { "$@"; }; sh() { echo 'sh: not found' >&2; }; echo Banner >&2
		case $4:$5 in *unlisted*|forced:sh*) exit 1;; esac; eval "$5"`
	assert.Equal(t, nil, os.WriteFile("ssh", []byte(ssh), 0o700))

	var shell sshShell
	for _, host := range []string{"forced", "rbash"} {
		var out bytes.Buffer
		runThere := func(stdin io.Reader, args ...string) error {
			return shell.runCommand(t.Context(), roll.Command{Host: host, Args: args, Stdin: stdin, Stdout: &out, Stderr: io.Discard})
		}
		err := runThere(nil, "unlisted")
		assert.T(t, err != nil && !errors.Is(err, roll.ErrUnreachable), err)
		assert.Equal(t, nil, runThere(nil, "echo", "active"))
		assert.Equal(t, nil, runThere(strings.NewReader("file"), "cat"))
		assert.Equal(t, nil, runThere(nil, "mkdir", host)) // a second run would fail
		assert.Equal(t, "active\nfile", out.String())
	}
}

func TestMarkerInPieces(t *testing.T) {
	var out bytes.Buffer
	w := &afterMarker{to: &out}
	for _, b := range "hello" + outputMarker + "\nactive\n" {
		fmt.Fprint(w, string(b))
	}
	assert.Equal(t, "active\n", out.String())
}

// A roll reads the sentences of join, also those of later releases.
func TestRollReadsJoin(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("PATH", dir)
	assert.Equal(t, nil, os.WriteFile("doozer-backup", nil, 0o700)) // join only looks for it
	mustRun := func(out io.Writer, args ...string) {
		t.Helper()
		assert.Equal(t, 0, run(t.Context(), args, out, out), args, out)
	}
	addrs, err := freeaddr.ReserveRange("127.0.0.1", 1)
	assert.Equal(t, nil, err)
	addr := addrs[0]
	mustRun(new(bytes.Buffer), "init", "prod", addr)
	text, err := os.ReadFile("prod.cluster")
	assert.Equal(t, nil, err)
	join := func(out io.Writer, lines string, flags ...string) {
		assert.Equal(t, nil, os.WriteFile("next", []byte(string(text)+lines), 0o600))
		mustRun(out, append([]string{"join", "-dir", "node", "-http", "false", "next"}, flags...)...)
	}
	join(new(bytes.Buffer), "hosts = a\n")

	for lines, wants := range map[string][]string{
		"":                              {": restart\n", "hosts: removed (was a), at", "removes values of: hosts"},
		"hosts = a":                     {": nothing to do\n"},
		"hosts = a\nloglevel = warn":    {": reload\n"},
		"hosts = a\nfast-writes = true": {": write doozerd.conf\n"},
		"hosts = a\nhistbytes = 512":    {"Warning at 127.0.0.1: histbytes is only 512 bytes"},
	} {
		var out bytes.Buffer
		shell := func(_ context.Context, c roll.Command) error {
			switch c.Args[1] {
			case "join":
				join(c.Stdout, lines, c.Args[2])
			case "-v":
				fmt.Fprintln(c.Stdout, "doozerd v1.11.0")
			case "show":
				fmt.Fprintln(c.Stdout, "active")
			case "status":
				fmt.Fprintf(c.Stdout, `{"addr":%q,"says":{"version":"v1.11.0"}}`, addr)
			}
			return nil
		}
		assert.Equal(t, nil, roll.Run(t.Context(), roll.Config{Peers: []string{addr}, DryRun: true, Shell: shell, Out: &out}))
		for _, want := range wants {
			require.Contains(t, out.String(), want)
		}
	}
}

// A backup can report under another name than that of its host.
func TestRollLearnsNameOfBackup(t *testing.T) {
	t.Chdir(t.TempDir())
	assert.Equal(t, 0, run(t.Context(), []string{"init", "prod", "127.0.0.1"}, io.Discard, io.Discard))
	assert.Equal(t, nil, os.Mkdir("b", 0o700))
	shell := func(_ context.Context, c roll.Command) error {
		switch {
		case slices.Contains(c.Args, "-backup"):
			args := []string{"join", "-backup", "-dry-run", "-dir", "b", "prod.cluster"}
			assert.Equal(t, 0, run(t.Context(), args, c.Stdout, c.Stderr), c.Stderr)
		case c.Args[1] == "show":
			fmt.Fprintln(c.Stdout, "active")
		case c.Args[1] == "walk":
			fmt.Fprintln(c.Stdout, `{"path":"/ctl/format","value":"4"}`)
		case c.Args[1] == "status":
			fmt.Fprint(c.Stdout, `{"addr":"db1:8046","says":{"version":"v1.11.0","recovery":{"backups":[{"name":"a"}]}}}`)
		}
		return nil
	}

	for flags, isMissed := range map[string]bool{"-report /ctl/backup/a": false, "-report /ctl/backup/b": true, "-keep-age 1h": true} {
		assert.Equal(t, nil, os.WriteFile("b/backup", []byte("BACKUP_FLAGS="+flags+"\n"), 0o600))
		var out bytes.Buffer
		cfg := roll.Config{Peers: []string{"db1:8046"}, Backups: []string{"db4"}, DryRun: true, Shell: shell, Out: &out}
		assert.Equal(t, nil, roll.Run(t.Context(), cfg))
		assert.Equal(t, isMissed, strings.Contains(out.String(), "does not visit the backup a"), &out)
		assert.T(t, !strings.Contains(out.String(), "unless"), &out)

		var said bytes.Buffer
		assert.Equal(t, 0, run(t.Context(), []string{"join", "-n", "-backup", "-dir", "b", "prod.cluster"}, &said, &said))
		require.Contains(t, said.String(), " "+flags)
	}
}

// A setting with which a node would not start ends a roll before it changes any machine.
func TestRollNamesRefusedSettings(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("PATH", dir)
	assert.Equal(t, nil, os.WriteFile("doozer-backup", nil, 0o700)) // join only looks for it
	addrs, err := freeaddr.ReserveRange("127.0.0.1", 1)
	assert.Equal(t, nil, err)
	assert.Equal(t, 0, run(t.Context(), []string{"init", "prod", addrs[0]}, io.Discard, io.Discard))
	assert.Equal(t, 0, run(t.Context(), strings.Fields("join -dir node -http false prod.cluster"), io.Discard, io.Discard))
	shell := func(_ context.Context, c roll.Command) error {
		switch c.Args[1] {
		case "join":
			assert.Equal(t, "-dry-run", c.Args[2])
			if run(t.Context(), strings.Fields("join -dir node -dry-run prod.cluster"), c.Stdout, c.Stderr) != 0 {
				return errors.New("exit status 1")
			}
		case "-v":
			fmt.Fprintln(c.Stdout, "doozerd v1.11.0")
		case "show":
			fmt.Fprintln(c.Stdout, "active")
		case "status":
			fmt.Fprintf(c.Stdout, `{"addr":%q,"says":{"version":"v1.11.0"}}`, addrs[0])
		}
		return nil
	}

	for _, c := range []struct{ file, line, edited, says string }{
		{"node/doozerd.conf", `data-dir = .*`, "data-dir =", "-data-dir: the value is empty"},
		{"prod.cluster", `DOOZER_METRICS_SECRET=.*`, "DOOZER_METRICS_SECRET='<secret>'", "DOOZER_METRICS_SECRET is a command"},
	} {
		text, err := os.ReadFile(c.file)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, os.WriteFile(c.file, regexp.MustCompile(c.line).ReplaceAll(text, []byte(c.edited)), 0o600))
		said := fmt.Sprint(roll.Run(t.Context(), roll.Config{Peers: addrs, NoLock: true, Shell: shell, Out: io.Discard}))
		require.Contains(t, said, c.says)
		require.Contains(t, said, "Nothing was changed")
		assert.Equal(t, nil, os.WriteFile(c.file, text, 0o600))
	}
}
