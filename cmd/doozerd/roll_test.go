package main

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
)

// A substitute for ssh shows what the shell of the other machine would run.
func TestRollCommandLines(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("PATH", dir)
	const ssh = `#!/bin/sh
		host=$1; shift; eval "set -- $*"; printf '[%s]' "$host" "$@" >&2; exit 255`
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
