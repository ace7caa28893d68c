package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/journal"
)

// expectRun runs a command, and checks its status and a part of its output.
func (h *hosts) expectRun(t *testing.T, status int, says string, command ...string) {
	t.Helper()
	env := append([]string{"DOOZER_URI=" + strings.Join(h.addrs, ",")}, h.env...)
	out, errs, got := runs(t, env, "", command[0], command[1:]...)
	if got != status || !strings.Contains(out+errs, says) {
		t.Fatalf("%v ends with %d; want %d and %q:\n%s%s", command, got, status, says, out, errs)
	}
}

// doozerdAt returns a command line with the settings of a host.
func (h *hosts) doozerdAt(i int, args ...string) []string {
	return append([]string{"doozerd", "-l", h.addrs[i], "-recover", h.journal(i)}, args...)
}

// followAsLogged types the command that a waiting node has logged, and returns the snapshot that
// its journal has kept.
func (h *hosts) followAsLogged(t *testing.T, i int) (snapshot string) {
	t.Helper()
	h.procs[i].logged(t, " -follow ")
	command := strings.Fields(regexp.MustCompile(`doozerd -[^;"]* -follow \w+`).FindString(h.procs[i].Stderr.String()))
	h.expectRun(t, 1, "confirm with -yes", command...)
	for range 2 {
		h.expectRun(t, 0, "The node serves", append(command, "-yes")...)
	}
	kept, err := filepath.Glob(journal.DiscardedPattern(h.journal(i)))
	assert.Equal(t, nil, err)
	assert.Equal(t, 1, len(kept), kept)
	return kept[0]
}

// awaitStatus waits until "doozer status" prints a text.
func (h *hosts) awaitStatus(t *testing.T, text string) {
	t.Helper()
	poll.UntilNil(t, "the status says "+text, func() error {
		out, errs, _ := runs(t, h.env, "", "doozer", "-a", strings.Join(h.addrs, ","), "status")
		if !strings.Contains(out+errs, text) {
			return fmt.Errorf("%s%s", out, errs)
		}
		return nil
	})
}

func TestRestoredDiskWaitsForOperator(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := startHostsWithSecret(t, 3, "the secret of all nodes")
	id, snapshot := h.clusterID(t), filepath.Join(t.TempDir(), "night.snap")
	h.expectRun(t, 0, "", "doozer-backup", "snapshot", "-o", snapshot)
	set(t, h.c, "/later", client.Missing, "paid")
	h.cutPower(2)
	assert.Equal(t, nil, os.RemoveAll(h.journal(2)))
	h.expectRun(t, 0, "", h.doozerdAt(2, "-members", "3", "-restore-journal", snapshot)...)
	h.start(2)

	h.awaitStatus(t, h.addrs[2]+" has data of the cluster")
	h.expectRun(t, 1, "will not discard its data", h.doozerdAt(0, "-follow", "ANOTHER", "-yes")...)
	h.expectRun(t, 1, "no reachable node serves", h.doozerdAt(2, "-follow", "ANOTHER", "-yes")...)
	h.expectRun(t, 1, "resolve that conflict first", h.doozerdAt(0, "-raise-revisions", "-yes")...)
	h.expectRun(t, 1, "both would serve", h.doozerdAt(2, "-force-quorum", "-supersede=false", "-yes")...)
	h.expectRun(t, 1, "no need to force a quorum", h.doozerdAt(0, "-force-quorum", "-supersede=false", "-yes")...)
	_, errs, status := runs(t, nil, "", "doozerd", h.doozerdAt(2, "-follow", id, "-yes")[1:]...)
	assert.T(t, status == 1 && strings.Contains(errs, "the secrets differ"), status, errs)

	h.expectRun(t, 0, "/kept", "doozer-backup", "show", h.followAsLogged(t, 2))
	assert.Equal(t, "paid", getAfterOutage(t, dial(t, h.addrs[2]), "/later"))
	h.expectRun(t, 0, "Nothing was changed", h.doozerdAt(2, "-raise-revisions")...) // the restored disk never served
	assert.Equal(t, id, h.clusterID(t))
}

// The survivor has missed a write. A lost machine returns with it.
func TestForceQuorum(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := startHostsWithSecret(t, 3, "the secret of all nodes")
	id := h.clusterID(t)
	h.cutPower(0)
	h.expectRun(t, 0, "", "doozer", "put", "/missed", "paid")
	_, rev := get(t, dial(t, h.addrs[1]), "/missed")
	poll.UntilNil(t, "the tree shows that the write is durable", func() error {
		s, err := h.c.Status(timed(t))
		if err == nil && s.Recovery.Durable < rev {
			err = fmt.Errorf("it shows %d", s.Recovery.Durable)
		}
		return err
	})
	h.expectRun(t, 0, "", "doozer", "put", "/flush", "")
	snapshot := filepath.Join(t.TempDir(), "night.snap")
	h.expectRun(t, 0, "", "doozer-backup", "snapshot", "-o", snapshot)
	h.cutPower(1, 2)

	h.expectRun(t, 1, "the node must be running", h.doozerdAt(0, "-force-quorum", "-supersede=false", "-yes")...)
	h.start(0)
	h.procs[0].logged(t, "-force-quorum")
	h.expectRun(t, 1, "Writes after that revision are lost", h.doozerdAt(0, "-force-quorum")...)
	for backup, says := range map[string]string{
		h.journal(1): " set /missed", snapshot: " set /missed", h.journal(0): "no write that the survivors lack",
	} {
		h.expectRun(t, 1, says, h.doozerdAt(0, "-force-quorum", "-backup", backup)...)
	}
	piped, _, _ := runs(t, h.env, "", "doozer-backup", "restore", "-d", h.journal(1), "-o", "-") // as for a pod
	out, errs, _ := runs(t, h.env, piped, "doozerd", h.doozerdAt(0, "-force-quorum", "-backup", "/dev/stdin")[1:]...)
	assert.T(t, strings.Contains(out, " set /missed"), out, errs)
	h.expectRun(t, 1, "cannot read the backup", h.doozerdAt(0, "-force-quorum", "-supersede=false", "-yes", "-backup", t.TempDir())...)
	h.expectRun(t, 1, "no node of a drill answers", h.doozerdAt(0, "-force-quorum", "-yes", "-drill")...)
	h.expectRun(t, 2, "a drill cannot supersede a cluster", h.doozerdAt(0, "-force-quorum", "-supersede", "-drill")...)
	h.expectRun(t, 2, "needs -force-quorum", h.doozerdAt(0, "-supersede")...)
	h.expectRun(t, 1, "will supersede the other members", h.doozerdAt(0, "-force-quorum", "-supersede")...)
	h.expectRun(t, 2, "needs a choice: -supersede", h.doozerdAt(0, "-force-quorum", "-yes")...)
	h.expectRun(t, 0, "The cluster serves", h.doozerdAt(0, "-force-quorum", "-supersede=false", "-yes")...)
	h.expectRun(t, 1, "no need to force a quorum", h.doozerdAt(0, "-force-quorum", "-supersede=false", "-yes")...)
	id = h.continues(t, id)

	h.start(1)
	h.start(2)
	for _, i := range []int{1, 2} {
		h.awaitStatus(t, "Durable changes are missing")
		h.procs[i].logged(t, " -follow ")
		plan, _, _ := runs(t, h.env, "", "doozerd", h.doozerdAt(i, "-follow", id)[1:]...)
		assert.T(t, strings.Contains(plan, fmt.Sprintf("gives up these writes:\n  %d ", rev)), plan)
		h.expectRun(t, 0, "/missed", "doozer-backup", "show", h.followAsLogged(t, i))
		joined(t, h.c, serving(t, h.procs[i]))
		poll.Until(t, "the changes that it has given up can be listed", func() bool {
			command := strings.Fields(regexp.MustCompile(`doozer-backup log .*`).FindString(plan))
			kept, _ := filepath.Glob(strings.TrimSuffix(command[3], "/") + "[0-9]") // as a shell, without the snapshot
			if len(kept) != 1 {
				return false
			}
			command[3] = kept[0]
			out, _, _ := runs(t, nil, "", command[0], command[1:]...)
			return strings.Contains(out, "/missed")
		})
	}
	assert.Equal(t, id, h.clusterID(t))
}

// A quorum is forced by mistake, and that side is given up. Its revisions are the higher ones.
func TestRaiseProtectsSessions(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	const secret = "the secret of all nodes"
	h := startHostsWithSecret(t, 3, secret)
	h.cutPower(0)
	drill := freeAddr(t)
	h.start(0, "-drill", "-listen", drill, "-advertise", drill) // it cannot reach the others, as in a partition
	h.procs[0].logged(t, "-drill=true")
	force := []string{"doozerd", "-l", drill, "-recover", h.journal(0), "-force-quorum", "-supersede=false", "-yes"}
	h.expectRun(t, 1, "runs a drill: add -drill", append(force, "-supersede")...)
	h.expectRun(t, 0, "The cluster serves", append(force, "-drill")...)
	h.expectRun(t, 0, "", "doozer", "-a", h.addrs[1], "put", "/real", "")
	h.cutPower(0)
	h.start(0)
	h.followAsLogged(t, 0)
	h.awaitStatus(t, "-raise-revisions")

	h.expectRun(t, 0, "", "doozer", "put", "/ctl/lease", "3s")
	_, err := h.dial(1).NewSession(timed(t))
	assert.Equal(t, nil, err)
	own, err := client.Config{Secret: secret, SessionLease: 8 * time.Second}.Dial(timed(t), h.addrs[1])
	assert.Equal(t, nil, err)
	defer own.Close()
	session, err := own.NewSession(timed(t))
	assert.Equal(t, nil, err)
	h.expectRun(t, 1, "That includes sessions with a lease of their own", h.doozerdAt(1, "-raise-revisions")...)
	h.expectRun(t, 0, "Waiting 4s, until all sessions have the longer lease.\nThe cluster serves above",
		h.doozerdAt(1, "-raise-revisions", "-yes")...)
	assert.Equal(t, "3s", getAfterOutage(t, dial(t, h.addrs[1]), "/ctl/lease"))
	assert.Equal(t, nil, session.Err())
}
