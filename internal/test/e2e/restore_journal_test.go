package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// All machines are lost. One command on one new machine, and ordinary starts, bring back the files,
// users, groups, quotas and the lease. The backup follows, and the new cluster survives a power cut.
func TestRestoreAfterLossOfAllMachines(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := startHostsWithSecret(t, 3, "the secret of all nodes")
	all := strings.Join(h.addrs, ",")
	env := append(h.env, "DOOZER_URI="+all)
	must := func(args ...string) (out, errs string) {
		t.Helper()
		out, errs, status := runs(t, env, "", args[0], args[1:]...)
		assert.Equal(t, 0, status, args, errs)
		return out, errs
	}
	backup := filepath.Join(t.TempDir(), "backup")
	startProgram(t, "doozer-backup", env, "backup", "run", "-d", backup)
	untilInBackup := func(path string) {
		t.Helper()
		poll.UntilNil(t, path+" is in the backup", func() error {
			if out, errs, _ := runs(t, nil, "", "doozer-backup", "export", "-d", backup); !strings.Contains(out, path) {
				return fmt.Errorf("%s%s", out, errs)
			}
			return nil
		})
	}
	must("doozer", "user", "add", "@app", "write", "/app/**")
	credential, _ := must("doozer", "user", "add", "web", "@app")
	set(t, h.c, "/ctl/quota/app", client.Missing, "1kB")
	set(t, h.c, "/ctl/lease", client.Clobber, "7s")
	must("doozer", "drain", "-new", "-m", "new disk", "-ttl", "1h", "/app/server")
	set(t, h.c, "/app/port", client.Missing, "80")
	untilInBackup("/app/port")
	id := h.clusterID(t)

	restore := []string{"-l", h.addrs[1], "-a", all, "-members", "3", "-recover", h.journal(1), "-restore-journal", backup}
	_, errs, status := runs(t, env, "", "doozerd", restore...)
	assert.T(t, status == 1 && strings.Contains(errs, "stop it first"), errs)
	h.cutPower(0, 1, 2)
	_, errs, status = runs(t, env, "", "doozerd", restore...)
	assert.T(t, status == 1 && strings.Contains(errs, "has data already"), errs)
	for i := range 3 {
		assert.Equal(t, nil, os.RemoveAll(h.journal(i)))
	}

	h.start(0) // the others may start before or after
	_, errs = must(append([]string{"doozerd"}, restore...)...)
	require.Contains(t, errs, "also: 1 user, 1 group, 1 quota, /ctl/lease\n")
	assert.Equal(t, 1, strings.Count(errs, "removed or replaced since the backup work again"), errs)
	h.start(1)
	h.start(2)
	id = h.continues(t, id)
	for i := range 3 {
		joined(t, h.c, serving(t, h.procs[i]))
	}

	told, _ := must("doozer", "status")
	require.Contains(t, told, "whose later writes are missing")
	expect(t, h.c, "/ctl/lease", "7s")
	web, err := client.Config{Secret: strings.TrimSpace(credential)}.Dial(timed(t), h.addrs[2])
	assert.Equal(t, nil, err)
	defer web.Close()
	expect(t, web, "/app/port", "80")
	expect(t, web, "/ctl/drained/app/server", "new disk")
	expect(t, web, "/ctl/link/ctl/drained/app/server", "for 1h0m0s")
	set(t, web, "/app/later", client.Missing, "")
	_, err = web.Set(timed(t), "/other", client.Missing, nil)
	require.ErrorIs(t, err, client.ErrPermission)
	_, err = web.Set(timed(t), "/app/large", client.Missing, make([]byte, 2000))
	require.ErrorIs(t, err, client.ErrQuota)
	untilInBackup("/app/later")

	h.cutPower(0, 1, 2)
	for i := range 3 {
		h.start(i)
	}
	h.continues(t, id)
}

// The cluster of a restored journal begins with a recovery, and still knows what the restore lost.
// The command says what a snapshot has, and ends if it cannot write.
func TestRestoreJournalFromSnapshot(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := startHostsWithSecret(t, 1, "the secret of all nodes")
	env := append(h.env, "DOOZER_URI="+h.addrs[0])
	set(t, h.c, "/ctl/quota/app", client.Missing, "10MB")
	set(t, h.c, "/app/large", client.Missing, strings.Repeat("x", 200_000))
	snapshot := filepath.Join(t.TempDir(), "x.snap")
	_, errs, status := runs(t, env, "", "doozer-backup", "snapshot", "-o", snapshot)
	assert.Equal(t, 0, status, errs)
	lost := set(t, h.c, "/app/lost", client.Missing, "")
	id := h.clusterID(t)
	restore := func(dir string) (string, int) {
		_, errs, status := runs(t, env, "", "doozerd", "-l", "127.0.0.1:0", "-recover", dir, "-restore-journal", snapshot)
		return errs, status
	}

	errs, status = restore(h.journal(0))
	assert.T(t, status == 1 && strings.Contains(errs, "a program writes the journal"), errs)
	h.cutPower(0)
	assert.Equal(t, nil, os.RemoveAll(h.journal(0)))
	errs, status = restore(h.journal(0))
	assert.T(t, status == 0 && strings.Contains(errs, ": 2 files, 200001 bytes\nalso: 0 users, 0 groups, 1 quota"), errs)
	require.Contains(t, errs, "left out: members, sessions")
	h.start(0)
	h.continues(t, id)
	savedAt := regexp.MustCompile(`revision \d+ of (\S+): 2 files`).FindStringSubmatch(errs)[1]
	told, _, _ := runs(t, env, "", "doozer", "status")
	require.Contains(t, told, "later writes are missing: all after "+savedAt)
	set(t, h.c, "/ctl/backup/a", client.Missing, fmt.Sprint(set(t, h.c, "/app/later", client.Missing, "")))
	_, errs, status = runs(t, env, "", "doozer", "wait-durable", fmt.Sprint(lost))
	assert.T(t, status == 4 && strings.Contains(errs, "was lost"), status, errs)

	t.Run("damaged", func(t *testing.T) {
		saved, err := os.ReadFile(snapshot)
		assert.Equal(t, nil, err)
		saved[len(saved)/2] ^= 1 // in /app/large
		damaged := filepath.Join(t.TempDir(), "damaged.snap")
		assert.Equal(t, nil, os.WriteFile(damaged, saved, 0o600))
		args := []string{"-l", "127.0.0.1:0", "-recover", t.TempDir(), "-restore-journal", damaged}
		_, errs, status := runs(t, env, "", "doozerd", args...)
		assert.T(t, status == 1 && strings.Contains(errs, "add -salvage"), errs)
		_, errs, status = runs(t, env, "", "doozerd", append(args, "-salvage")...)
		assert.T(t, status == 0 && strings.Contains(errs, "the snapshot lacks 1 of") && strings.Contains(errs, ": 1 file,"), errs)
	})
	t.Run("full disk", func(t *testing.T) {
		errs, status := restore(smallDisk(t, 100))
		assert.T(t, status == 1 && strings.Contains(errs, "no space left on device. Move "), errs)
	})
}

// A refused restore reads all its input, or "kubectl exec -i" would hang.
func TestRefusedRestoreReadsItsInput(t *testing.T) {
	t.Parallel()
	input := strings.NewReader(strings.Repeat("x", 4<<20))
	cmd := exec.CommandContext(timed(t), "doozerd", "-restore-journal", "/dev/stdin")
	cmd.Stdin = input
	out, _ := cmd.CombinedOutput() // it fails
	require.Contains(t, string(out), "the node has no journal")
	assert.Equal(t, 0, input.Len())
}
