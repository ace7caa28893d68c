package main

import (
	"fmt"
	"os"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
)

func TestSandboxOfTheJournal(t *testing.T) {
	disk, link := t.TempDir(), t.TempDir()+"/link"
	assert.Equal(t, nil, os.Symlink(disk, link))
	for _, c := range []struct{ dir, property, value, want string }{
		{"/var/lib/doozer-journal/", "", "", "<nil>"},
		{"/var/lib/doozer-journal2", "", "", "ReadWritePaths="},
		{disk + "/new", "ReadWritePaths", "/other -" + disk, "<nil>"},
		{disk + "/new", "ReadWritePaths", disk + "/new", "cannot create"},
		{disk, "NeedDaemonReload", "yes", "<nil>"},
		{link, "ReadWritePaths", disk, "<nil>"},
		{disk, "ProtectSystem", "full", "<nil>"},
		{"/home/ann/data", "ProtectHome", "yes", "ProtectHome="},
	} {
		shown := map[string]string{"ProtectSystem": "strict", "StateDirectory": "doozer-journal"}
		shown[c.property] = c.value
		require.Contains(t, fmt.Sprint(checkSandbox(shown, c.dir)), c.want)
	}
}

func TestDropInMayPrepareTheDataDir(t *testing.T) {
	disk := t.TempDir()
	for _, c := range []struct{ property, value, want string }{
		{"RequiresMountsFor", "/var/lib/doozer-journal", "cannot create"},
		{"RequiresMountsFor", "/var/lib/doozer-journal " + disk, "<nil>"},
		{"ExecStartPre", "{ argv[]=/usr/bin/doozer-backup run -check }", "cannot create"},
		{"ExecStartPre", "{ argv[]=/usr/local/bin/prepare-disk }", "<nil>"},
	} {
		shown := map[string]string{"ReadWritePaths": disk + "/new", c.property: c.value}
		require.Contains(t, fmt.Sprint(checkSandbox(shown, disk+"/new")), c.want)
	}
}
