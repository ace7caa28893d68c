package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/journal"
)

// loneNode is a cluster of one node that writes its own journal.
type loneNode struct {
	*process
	t         *testing.T
	dir, addr string
	c         *client.Client
}

// startLone starts a node whose journal is in dir.
func startLone(t *testing.T, dir string, args ...string) *loneNode {
	t.Helper()
	p := start(t, "A", append([]string{"-l", "127.0.0.1:0", "-w", "false", "-recover", dir}, args...)...)
	node, err := p.AwaitNode(timed(t))
	assert.Equal(t, nil, err)
	return &loneNode{p, t, dir, node.Addr, dial(t, node.Addr)}
}

// writer returns the id of the process that writes the journal, as its status says.
func (n *loneNode) writer() int { return journalWriter(n.t, n.dir) }

func journalWriter(t *testing.T, dir string) (pid int) {
	t.Helper()
	poll.UntilNil(t, "the journal has a writer", func() error {
		text, err := os.ReadFile(filepath.Join(dir, "status.json"))
		if err != nil {
			return err
		}
		var status struct{ PID int }
		if err := json.Unmarshal(text, &status); err != nil {
			return err
		}
		if pid = status.PID; pid == 0 {
			return errors.New("it has ended")
		}
		return nil
	})
	return pid
}

// saved writes a file once, and waits until that write is on disk. It has to get there, also while
// the journal changes hands. That can take longer than the node waits for the disk. Then reads tell
// when it is there, because a node in the durable mode shows only changes that are on disk.
func (n *loneNode) saved(path, value string) {
	n.t.Helper()
	_, before := get(n.t, n.c, path)
	_, err := n.c.Durable().Set(timed(n.t), path, client.Clobber, []byte(value))
	if !errors.Is(err, client.ErrOutcomeUnknown) {
		assert.Equal(n.t, nil, err)
		return
	}

	expect(n.t, n.c, ctl.Durable, ctl.DurableOn)
	poll.UntilNil(n.t, "the write to "+path+" is on disk", func() error {
		got, rev, err := n.c.Get(timed(n.t), path)
		if err == nil && (rev == before || string(got) != value) {
			err = fmt.Errorf("it is %q at revision %d", got, rev)
		}
		return err
	})
}

// One program keeps its data. Ctrl-C sends SIGINT to both processes, and only the node answers it.
func TestJournalEndsLast(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "new", "journal")
	for i := range 3 {
		n := startLone(t, dir)
		if i > 0 {
			got, _ := get(t, n.c, "/a")
			assert.Equal(t, fmt.Sprint(i-1), got)
		}
		writer := n.writer()
		assert.NotEqual(t, n.Cmd.Process.Pid, writer)
		set(t, n.c, "/a", client.Clobber, fmt.Sprint(i))
		for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
			assert.Equal(t, nil, syscall.Kill(writer, sig))
		}
		n.saved("/b", "after the signals")
		assert.Equal(t, writer, n.writer())
		n.Signal(syscall.SIGINT)
		assert.Equal(t, 0, n.status(t, patience))
		assert.T(t, !journal.Locked(dir))
	}
}

// When a node is killed, its child still writes what has arrived.
func TestKilledNodeLosesNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := startLone(t, dir, "-fast-writes")
	awaitValue(t, n.c, ctl.Durable, ctl.DurableOff)
	first := set(t, n.c, "/first", client.Missing, "1")
	id, err := journal.ReadID(dir)
	assert.Equal(t, nil, err)
	poll.UntilNil(t, "the tree says that the mode is on disk, so writes no longer wait for that", func() error {
		text, _ := get(t, n.c, ctl.Saved+"/"+id)
		var rev int64
		if _, err := fmt.Sscan(text, &rev); err != nil || rev < first {
			return fmt.Errorf("%q, not %d: %w", text, first, err)
		}
		return nil
	})

	writer := n.writer()
	assert.Equal(t, nil, testcluster.Freeze(writer))
	for i := range 20 {
		set(t, n.c, "/fast", client.Clobber, fmt.Sprint(i))
	}

	n.Signal(syscall.SIGKILL)
	<-n.Ended()
	_ = syscall.Kill(writer, syscall.SIGCONT) // the system may have done that, and the child have ended
	got, _ := get(t, startLone(t, dir).c, "/fast")
	assert.NotEqual(t, "", got) // the node may not have sent the last ones yet
}

// A node begins when the child of the one before has ended.
func TestNextNodeWaitsForJournal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	before, err := new(journal.Disk).TakeTurn(dir)
	assert.Equal(t, nil, err)
	n := start(t, "A", "-l", "127.0.0.1:0", "-w", "false", "-recover", dir)
	n.logged(t, "the journal writer of another node still writes this journal")
	assert.Equal(t, (*testcluster.Node)(nil), n.Node())
	assert.Equal(t, nil, before.End())
	_, err = n.AwaitNode(timed(t))
	assert.Equal(t, nil, err)
}

// The node starts its child again if that is killed.
func TestJournalIsRestarted(t *testing.T) {
	t.Parallel()
	n := startLone(t, t.TempDir())
	for i := range 3 {
		writer := n.writer()
		noteFault(t)
		assert.Equal(t, nil, syscall.Kill(writer, syscall.SIGKILL))
		n.saved("/a", fmt.Sprint(i))
		poll.UntilNil(t, "the status is of the next process", func() error {
			if n.writer() == writer {
				return errors.New("it is still the old one")
			}
			return nil
		})
	}
}

// A journal that runs by itself goes before the child, whichever began first. When it ends, the
// child continues.
func TestOwnJournalTakesOver(t *testing.T) {
	t.Parallel()
	n := startLone(t, t.TempDir())
	child := n.writer()
	for i := range 2 {
		own := startProgram(t, "doozer-backup", nil, "journal", "run", "-member", "-d", n.dir, "-a", n.addr)
		own.logged(t, `msg="the journal is connected to its node"`)
		n.saved("/a", fmt.Sprint(i))
		assert.Equal(t, own.Cmd.Process.Pid, n.writer())

		second := startProgram(t, "doozer-backup", nil, "second journal", "run", "-member", "-d", n.dir, "-a", n.addr)
		assert.Equal(t, 75, second.status(t, patience))

		own.Signal([]syscall.Signal{syscall.SIGTERM, syscall.SIGKILL}[i])
		<-own.Ended()
		n.saved("/b", fmt.Sprint(i))
		poll.UntilNil(t, "the child continues", func() error {
			if pid := n.writer(); pid != child {
				return fmt.Errorf("process %d writes", pid)
			}
			return nil
		})
	}
	n.Stop()

	own := startProgram(t, "doozer-backup", nil, "journal", "run", "-member", "-d", n.dir, "-a", n.addr)
	own.logged(t, "opened the journal")
	next := start(t, "B", "-l", n.addr, "-w", "false", "-recover", n.dir)
	_, err := next.AwaitNode(timed(t))
	assert.Equal(t, nil, err)
	assert.Equal(t, own.Cmd.Process.Pid, journalWriter(t, n.dir))
}

// Without doozer-backup the node says what is missing, and where it looked. It continues when the
// program is installed. A journal that runs by itself is enough, too.
func TestJournalWithoutProgram(t *testing.T) {
	t.Parallel()
	t.Run("installed", func(t *testing.T) {
		journalWithoutProgram(t, func(bin, _, _ string) {
			program, err := exec.LookPath("doozer-backup")
			assert.Equal(t, nil, err)
			assert.Equal(t, nil, os.Link(program, filepath.Join(bin, "doozer-backup")))
		})
	})
	t.Run("by itself", func(t *testing.T) {
		journalWithoutProgram(t, func(_, dir, addr string) {
			startProgram(t, "doozer-backup", nil, "journal", "run", "-member", "-d", dir, "-a", addr)
		})
	})
}

func journalWithoutProgram(t *testing.T, cure func(bin, dir, addr string)) {
	bin, dir := t.TempDir(), filepath.Join(t.TempDir(), "journal")
	program, err := exec.LookPath("doozerd")
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, os.Link(program, filepath.Join(bin, "doozerd")))
	addr, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	cmd := exec.Command(filepath.Join(bin, "doozerd"), "-l", addr, "-w", "false", "-recover", dir)
	cmd.Env = []string{"PATH=/nowhere"}
	p := startCommand(t, "A", cmd)
	p.logged(t, "-data-dir needs the program doozer-backup, which is neither in "+bin+" nor in PATH")
	p.logged(t, "go -C cmd/doozer-backup install .")
	cure(bin, dir, addr)
	_, err = p.AwaitNode(timed(t))
	assert.Equal(t, nil, err)
}

// A node that ends with the only copy of some data says so.
func TestLastCopy(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args []string
		data bool
	}{{nil, true}, {nil, false}, {[]string{"-recover", t.TempDir()}, true}} {
		p := start(t, "A", append([]string{"-l", "127.0.0.1:0", "-w", "false"}, c.args...)...)
		node, err := p.AwaitNode(timed(t))
		assert.Equal(t, nil, err)
		if c.data {
			set(t, dial(t, node.Addr), "/a", client.Missing, "1")
		}
		p.Signal(syscall.SIGTERM)
		assert.Equal(t, 0, p.status(t, patience))
		lost := strings.Contains(p.Stderr.String(), "its data was in memory only: it is lost")
		assert.Equal(t, c.data && c.args == nil, lost, c)
	}
}
