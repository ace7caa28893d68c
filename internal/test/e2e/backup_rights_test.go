package e2e

import (
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/journal"
)

// awaitInBackup waits until the backup in dir has the tree of a revision.
func awaitInBackup(t *testing.T, dir string, rev int64) {
	t.Helper()
	poll.UntilNil(t, "the backup has the revision", func() error {
		a, err := journal.Read(dir)
		if err == nil {
			_, err = a.At(rev, nil)
		}
		return err
	})
}

// addAdministrator creates the user "ops", and returns the environment of its programs.
func addAdministrator(t *testing.T, n *node) []string {
	t.Helper()
	login, errs, status := runs(t, secrets("rw", ""), "", "doozer", "-a", n.addr, "user", "add", "-admin", "ops")
	assert.Equal(t, 0, status, errs)
	return []string{"DOOZER_USER=" + strings.TrimSpace(login)}
}

// A backup continues without a gap under a user that was created while the backup was stopped.
func TestBackupResumesAsNewUser(t *testing.T) {
	t.Parallel()
	n, dir := startGuarded(t, 1)[0], t.TempDir()
	b := startProgram(t, "doozer-backup", secrets("rw", ""), "the backup", "run", "-d", dir, "-a", n.addr)
	awaitInBackup(t, dir, set(t, n.c, "/a", client.Missing, "1"))
	b.Stop()

	set(t, n.c, "/b", client.Missing, "2")
	env := addAdministrator(t, n)
	b = startProgram(t, "doozer-backup", env, "the resumed backup", "run", "-d", dir, "-a", n.addr)
	last := set(t, n.c, "/a", client.Clobber, "3")
	awaitInBackup(t, dir, last)
	assert.T(t, !strings.Contains(b.Stderr.String(), "snapshot of the cluster"), b.Stderr.String())
	sameAsNode(t, archive(t, dir), n, last)
}

// A backup misses no file silently, however briefly its user loses the permission to read it.
func TestBackupNoticesBriefDenial(t *testing.T) {
	t.Parallel()
	n, dir := startGuarded(t, 1)[0], t.TempDir()
	env := addAdministrator(t, n)
	userFile := rights.FilePath("ops")
	admin, _, err := n.c.Get(timed(t), userFile)
	assert.Equal(t, nil, err)
	restricted := strings.Replace(string(admin), "admin\n", "", 1) + "read /app/**\n"

	b := startProgram(t, "doozer-backup", env, "the backup", "run", "-d", dir, "-a", n.addr)
	awaitInBackup(t, dir, set(t, n.c, "/app/a", client.Missing, "1"))

	// The backup is frozen, so it cannot ask for its permissions while they are restricted.
	b.Signal(syscall.SIGSTOP)
	set(t, n.c, userFile, client.Clobber, restricted)
	set(t, n.c, "/hidden", client.Missing, "2")
	set(t, n.c, userFile, client.Clobber, string(admin))
	b.Signal(syscall.SIGCONT)
	b.logged(t, "the rights of the user have changed")
	poll.Until(t, "the backup has a second snapshot", func() bool {
		return strings.Count(b.Stderr.String(), "saved a snapshot of the cluster") == 2
	})
	last := set(t, n.c, "/app/b", client.Missing, "3")
	awaitInBackup(t, dir, last)
	sameAsNode(t, archive(t, dir), n, last)

	set(t, n.c, userFile, client.Clobber, restricted)
	assert.Equal(t, 127, b.status(t, patience))
}
