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
