package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// smallDisk mounts a disk of the given size. It needs root.
func smallDisk(t *testing.T, kilobytes int) (dir string) {
	t.Helper()
	dir = t.TempDir()
	if os.Geteuid() != 0 {
		testenv.SkipWithout(t, "root")
	}

	out, err := exec.Command("mount", "-t", "tmpfs", "-o", fmt.Sprintf("size=%dk", kilobytes), "tmpfs",
		dir).CombinedOutput()
	if err != nil {
		t.Logf("%s", out)
		testenv.SkipWithout(t, "the right to mount a disk")
	}

	t.Cleanup(func() {
		if out, err := exec.Command("umount", "--lazy", dir).CombinedOutput(); err != nil {
			// a journal may be about to end
			t.Errorf("umount: %s", out)
		}
	})
	return dir
}

// When the disk is full, the backup stops writing, says so, keeps trying, and loses nothing. When
// there is room again, it continues where it was.
func TestBackupDiskFull(t *testing.T) {
	t.Parallel()
	n := startNode(t, "A")
	dir := smallDisk(t, 512)
	ballast := filepath.Join(dir, "ballast")
	assert.Equal(t, nil, os.WriteFile(ballast, make([]byte, 200<<10), 0o600))
	journal := filepath.Join(dir, "journal")
	b := startBackup(t, journal, n.addr)
	durable(t, n.c, 1)
	base := archive(t, journal).Snapshots[0].Rev
	r := record(t, base+1, n.addr)
	for i := range 100 {
		set(t, n.c, fmt.Sprintf("/big/%d", i%10), client.Clobber, strings.Repeat(fmt.Sprint(i%10), 5000))
	}
	b.logged(t, "cannot write to the disk; trying again")
	b.logged(t, "no space left on device")
	poll.UntilNil(t, "the status tells of it", func() error {
		_, errs, status := shell(t, n.addr, "doozer-backup status -d "+journal)
		if status != 65 || !strings.Contains(errs, "no space left") {
			return fmt.Errorf("status %d: %s", status, errs)
		}
		return nil
	})
	before := archive(t, journal)
	sound(t, before)
	end, _, err := before.End()
	assert.Equal(t, nil, err)
	sameAsNode(t, before, n, end)

	assert.Equal(t, nil, os.Remove(ballast))
	b.logged(t, "writes to the disk succeed again")
	b.Kill() // the disk is too small for everything: see what was saved
	a := archive(t, journal)
	after, _, err := a.End()
	assert.Equal(t, nil, err)
	assert.T(t, after > end)
	sameAsWatch(t, a, base+1, after, r.upTo(after))
	sameAsNode(t, a, n, after)
	sound(t, a)
}

// A backup whose disk is full still ends on a signal, and says what it could not write. The next
// run fetches that from the cluster.
func TestBackupEndsOnFullDisk(t *testing.T) {
	t.Parallel()
	n := startNode(t, "A")
	disk := smallDisk(t, 512)
	dir := filepath.Join(disk, "j")
	b := startBackup(t, dir, n.addr)
	durable(t, n.c, 1)
	fill(t, filepath.Join(disk, "ballast"))
	mark := set(t, n.c, "/big", client.Missing, strings.Repeat("x", 9000))
	b.logged(t, "cannot write to the disk; trying again")
	b.Signal(syscall.SIGTERM)
	assert.Equal(t, 0, b.status(t, patience))
	b.logged(t, "exiting with unwritten changes")
	assert.Equal(t, nil, os.Remove(filepath.Join(disk, "ballast")))
	startBackup(t, dir, n.addr)
	durable(t, n.c, mark)
	sameAsNode(t, archive(t, dir), n, mark)
}
