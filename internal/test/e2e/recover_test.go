package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/journal"
)

// hosts are a cluster with journals.
type hosts struct {
	cluster *testcluster.Cluster
	t       *testing.T
	addrs   []string
	procs   []*process     // the latest node of each host
	env     []string       // of the nodes that start from now on
	c       *client.Client // it lives through all outages
}

// startJoinedHosts starts three hosts with TLS, and waits until a file that it writes is on disk.
func startJoinedHosts(t *testing.T, args ...string) *hosts {
	t.Helper()
	return startHostsOf(t, testcluster.Config{}, "", args...)
}

// startHosts is like startJoinedHosts, for n hosts without TLS or secrets.
func startHosts(t *testing.T, n int, args ...string) *hosts {
	t.Helper()
	return startHostsWithSecret(t, n, "", args...)
}

// startHostsWithSecret is startHosts for a cluster where writes take a secret, unless that is
// empty.
func startHostsWithSecret(t *testing.T, n int, secret string, args ...string) *hosts {
	t.Helper()
	return startHostsOf(t, testcluster.Config{Members: n, Security: testcluster.Open}, secret, args...)
}

func startHostsOf(t *testing.T, cfg testcluster.Config, secret string, args ...string) *hosts {
	t.Helper()
	cfg.Dir, cfg.Name = t.TempDir(), "local" // the name that commands without settings assume
	cfg.Launch = func(name string, cmd *exec.Cmd) (*testcluster.Process, error) {
		p := startCommand(t, name, cmd)
		t.Cleanup(func() { p.SignalGroup(syscall.SIGKILL) })
		return p.Process, nil
	}
	cluster, err := testcluster.NewCluster(timed(t), cfg)
	assert.Equal(t, nil, err)
	t.Cleanup(cluster.Close)

	h := &hosts{cluster: cluster, t: t, addrs: cluster.Addrs(), procs: make([]*process, len(cluster.Machines))}
	if secret != "" {
		h.env, cluster.Admin.Secret = []string{"DOOZER_RWSECRET=" + secret}, secret
	}
	for i := range h.procs {
		h.start(i, args...)
	}
	h.c, err = cluster.Admin.Dial(timed(t))
	assert.Equal(t, nil, err)
	t.Cleanup(func() { h.c.Close() })
	h.writeToDisks(t, "/kept", "1")
	return h
}

func (h *hosts) journal(i int) string { return h.cluster.Machines[i].DataDir }

// start switches a host on.
func (h *hosts) start(i int, args ...string) {
	h.t.Helper()
	m := h.cluster.Machines[i]
	m.Flags, m.Env = args, h.env
	assert.Equal(h.t, nil, h.cluster.Start(i))
	h.procs[i] = &process{m.Process, h.t}
}

// dial returns a client of the administrator that uses only one host.
func (h *hosts) dial(i int) *client.Client {
	h.t.Helper()
	cfg := h.cluster.Admin.Config()
	cfg.Pinned, cfg.Patient = true, true
	c, err := cfg.Dial(timed(h.t), h.addrs[i])
	assert.Equal(h.t, nil, err)
	h.t.Cleanup(func() { c.Close() })
	return c
}

// cutPower ends the programs of hosts at once.
func (h *hosts) cutPower(hosts ...int) {
	noteFault(h.t)
	h.cluster.Kill(hosts...)
}

// stopJournals lets the disks of some hosts hang, or of all.
func (h *hosts) stopJournals(hosts ...int) {
	h.t.Helper()
	if runtime.GOOS != "linux" {
		testenv.SkipWithout(h.t, "Linux")
	}
	noteFault(h.t)
	assert.Equal(h.t, nil, h.cluster.PauseJournals(hosts...))
}

// writeToDisks sets a file, and waits until all journals have it.
func (h *hosts) writeToDisks(t *testing.T, path, value string) {
	t.Helper()
	rev := set(t, h.c, path, client.Clobber, value)
	poll.UntilNil(t, path+" is on all disks", func() error {
		saved := 0
		for f, err := range h.c.Walk(timed(t), "/ctl/recovery/saved/*") {
			if err != nil {
				return err
			}
			var upTo int64
			if _, err := fmt.Sscan(string(f.Value), &upTo); err == nil && upTo >= rev {
				saved++
			}
		}
		if saved < len(h.procs) {
			return fmt.Errorf("it is on %d", saved)
		}
		return nil
	})
}

// continues checks that the cluster serves again with all durable files, and that it is another one
// in which writes work.
func (h *hosts) continues(t *testing.T, before string) (id string) {
	t.Helper()
	began := time.Now()
	assert.Equal(t, "1", getAfterOutage(t, h.c, "/kept"))
	t.Logf("serves %v later", ms(time.Since(began)))
	poll.UntilNil(t, "another cluster serves", func() error {
		// until its read lease ends, a survivor serves the one before
		if id = getAfterOutage(t, h.c, "/ctl/id"); id == before {
			return fmt.Errorf("it is still %s", id)
		}
		return nil
	})
	set(t, h.c, "/after/"+id, client.Missing, "")
	return id
}

func (h *hosts) clusterID(t *testing.T) string {
	t.Helper()
	id, _ := get(t, h.c, "/ctl/id")
	return id
}

// After a power cut of all hosts, the data is back without a person. The secret for writes changes
// nothing, though nodes compare their access for reads before they join.
func TestPowerCutWithSecret(t *testing.T) {
	t.Parallel()
	h := startHostsWithSecret(t, 3, "open-sesame-open-sesame")
	id := h.clusterID(t)
	h.cutPower(0, 1, 2)
	for i := range 3 {
		h.start(i)
	}
	h.continues(t, id)
}

// Two of three hosts lose their disks. The third one has the only copy, and too few journals are
// there to continue. So it keeps its tree, and clients can read it. The cluster continues when a
// new journal replaces a lost one by its id.
func TestOnlyCopyStaysReadable(t *testing.T) {
	t.Parallel()
	h := startJoinedHosts(t)
	id := h.clusterID(t)
	lost, err := journal.ReadID(h.journal(0))
	assert.Equal(t, nil, err)
	noteFault(t)
	assert.Equal(t, nil, h.cluster.Wipe(0, 1))
	h.start(0)
	h.start(1)
	h.procs[0].logged(t, "a majority of the journals")
	pause(3 * time.Second) // in which it would give up
	third := h.dial(2)
	value, _, err := third.Get(timed(t), "/kept", client.Local())
	assert.Equal(t, nil, err)
	assert.Equal(t, "1", string(value))

	assert.Equal(t, nil, h.cluster.Wipe(0))
	assert.Equal(t, nil, os.WriteFile(filepath.Join(h.journal(0), "id"), []byte(lost+"\n"), 0o600))
	h.start(0)
	h.continues(t, id)
}

// Two of three hosts lose power, and return with other addresses. Their journals show the third one
// that both members have ended. So it does not wait for them, in the fast mode either.
func TestTwoOfThreeMove(t *testing.T) {
	testenv.NeedsLoopbackRange(t)
	t.Parallel()
	h := startJoinedHosts(t)
	h.setMode(t, "false")
	id := h.clusterID(t)
	h.cutPower(0, 1)
	moved, err := testcluster.FreeAddrs("127.0.0.1", "127.0.0.2")
	assert.Equal(t, nil, err)
	copy(h.addrs, moved)
	for i, addr := range moved {
		h.start(i, "-listen", addr, "-advertise", addr, "-peers", strings.Join(h.addrs, ","))
	}
	h.continues(t, id)
}

// setMode sets the mode of writes, and waits until that is on disk.
func (h *hosts) setMode(t *testing.T, mode string) {
	t.Helper()
	h.writeToDisks(t, "/ctl/recovery/durable", mode)
}

// Two of three hosts lose power, and only one of them returns. No process answers for the other
// one. In the fast mode, that one could have the only copy of a write, so the survivor waits for
// it, until a person restarts the survivor.
func TestSurvivorWaitsForHost(t *testing.T) {
	t.Parallel()
	h := startJoinedHosts(t, "-drain", "1s")
	h.setMode(t, "false")
	id := h.clusterID(t)
	set(t, h.c, "/last", client.Missing, "2")
	expect(t, h.dial(2), "/last", "2")
	h.cutPower(0, 1)
	h.start(0)
	h.procs[2].logged(t, "waiting for a member that may have the only copy of the latest writes")
	h.procs[0].logged(t, h.addrs[2]+" still runs")
	says, err := h.dial(2).Status(timed(t))
	assert.Equal(t, nil, err)
	assert.Equal(t, h.addrs[1], says.Recovery.Awaits)

	h.procs[2].Signal(syscall.SIGTERM)
	assert.Equal(t, 0, h.procs[2].status(t, patience))
	h.start(2)
	h.continues(t, id)
	assert.Equal(t, "2", getAfterOutage(t, h.c, "/last"))
	h.start(1)
	joined(t, h.c, serving(t, h.procs[1]))
}

// One host is cut off while the other two answer writes. Then one of these fails, returns, and
// reaches only the first one. Together they have a majority of the journals, and not the latest
// write. So they wait for the third one, which has it. Hosts are cut off here because their nodes
// are stopped.
//
// Promise: fast-mode-loss
func TestHostFailsWhileAnotherIsCutOff(t *testing.T) {
	t.Parallel()
	h := startJoinedHosts(t)
	h.setMode(t, "false")
	id := h.clusterID(t)
	second := h.dial(1)
	h.procs[0].Signal(syscall.SIGSTOP)
	h.stopJournals(2)
	set(t, second, "/last", client.Missing, "2")
	h.procs[1].Signal(syscall.SIGSTOP)
	h.cutPower(2)
	h.procs[0].Signal(syscall.SIGCONT)
	h.start(2)
	h.procs[0].logged(t, "waiting for a member that may have the only copy of the latest writes")

	h.procs[1].Signal(syscall.SIGCONT)
	assert.Equal(t, "2", getAfterOutage(t, h.c, "/last"))
	assert.Equal(t, id, h.clusterID(t))
	joined(t, h.c, serving(t, h.procs[2]))
}

// checkLivez checks that a node is alive. The node answers 503 if its loop takes no turn for 0.8 s,
// as on a busy machine. Service managers forgive some of these answers, and so does checkLivez
// if they have an excuse.
func checkLivez(t *testing.T, page string) {
	t.Helper()
	began := time.Now()
	assert.Equal(t, nil, repeatExpired(t, 800*time.Millisecond, func() (bool, error) {
		resp, err := http.Get(strings.TrimSuffix(page, "/") + "/livez")
		if err != nil {
			return false, err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err == nil && (resp.StatusCode != http.StatusOK || string(text) != "ok\n") {
			err = fmt.Errorf("/livez: status %d: %s", resp.StatusCode, text)
		}
		return resp.StatusCode == http.StatusServiceUnavailable && time.Since(began) < maxPause, err
	}))
}

// A node that gives up its cluster is alive all the time, and not ready before the cluster serves
// again. Otherwise a service manager would end it, and its memory may be the last copy.
func TestHealthOfSurvivor(t *testing.T) {
	t.Parallel()
	h := startHosts(t, 3)
	id, page := h.clusterID(t), h.cluster.Machines[2].HTTP
	joined(t, h.c, serving(t, h.procs[2]))
	status := func(path string) int {
		resp, err := http.Get("http://" + page + path)
		if err != nil {
			t.Errorf("%s: %v", path, err)
			return 0
		}
		resp.Body.Close()
		return resp.StatusCode
	}

	poll.UntilNil(t, "it is ready", func() error {
		if code := status("/readyz"); code != http.StatusOK {
			return fmt.Errorf("status %d", code)
		}
		return nil
	})

	h.cutPower(0, 1)
	becomes := func(ready bool) {
		t.Helper()
		poll.UntilNil(t, fmt.Sprintf("it is ready: %t", ready), func() error {
			checkLivez(t, "http://"+page)
			if code := status("/readyz"); (code == http.StatusOK) != ready {
				return fmt.Errorf("status %d", code)
			}
			return nil
		})
	}

	becomes(false)
	h.procs[2].logged(t, "lost quorum: writes fail")
	for _, i := range []int{0, 1} {
		h.start(i)
	}
	becomes(true)
	h.continues(t, id)
}

// A watch gets "too late" after a recovery, a mirror shows the new tree, and a write that depends
// on a lost revision fails.
//
// Promise: recovery-preserves-tree
func TestClientsThroughRecovery(t *testing.T) {
	t.Parallel()
	h := startJoinedHosts(t, "-fast-writes")
	id := h.clusterID(t)
	w, err := h.c.Watch(timed(t), "/lost/*", 0)
	assert.Equal(t, nil, err)
	defer w.Close()

	m, err := h.c.Mirror(timed(t), "/**")
	assert.Equal(t, nil, err)
	defer m.Close()
	h.stopJournals()
	rev := set(t, h.c, "/lost/a", client.Missing, "")
	_, err = w.Next()
	assert.Equal(t, nil, err)
	h.cutPower(0, 1, 2)

	for i := range 3 {
		h.start(i)
	}
	h.continues(t, id)
	_, err = w.Next()
	require.ErrorIs(t, err, client.ErrTooLate)
	for v, err := range m.Views(timed(t)) {
		assert.Equal(t, nil, err)
		_, lost := v.Get("/lost/a")
		if _, ok := v.Get("/kept"); ok && !lost {
			break
		}
	}

	_, at := get(t, h.c, "/lost/a")
	assert.Equal(t, int64(client.Missing), at)
	for i := range h.addrs {
		// a node refuses all writes while it waits for its cluster
		n, c := serving(t, h.procs[i]), h.dial(i)
		joined(t, c, n)
		_, err = c.Set(timed(t), "/lost/a", rev, nil) // this client has not seen the old cluster
		require.ErrorIs(t, err, client.ErrRevMismatch)
	}
}

// A member was stopped for good, and not removed before. doozer status names its slot. After doozer
// members remove, no journal on disk counts it.
func TestForgottenSlot(t *testing.T) {
	t.Parallel()
	h := startJoinedHosts(t)
	assert.Equal(t, nil, h.cluster.AwaitWell(timed(t)))
	id, env := h.clusterID(t), h.cluster.Admin.Env()
	slot := filepath.Base(slotOf(t, h.c, h.procs[2].Node().ID))
	h.procs[2].Signal(syscall.SIGTERM)
	assert.Equal(t, 0, h.procs[2].status(t, patience))

	out, errs, status := runs(t, env, "", "doozer", "-a", h.addrs[0], "status")
	assert.Equal(t, 0, status, errs)
	require.Contains(t, out, "take it away by doozer members remove "+slot+"\n")
	_, errs, status = runs(t, env, "", "doozer", "-a", h.addrs[0], "members", "remove", slot)
	assert.Equal(t, 0, status, errs)

	h.cutPower(0, 1)
	h.start(0)
	h.start(1)
	h.continues(t, id)
	journals, _ := get(t, h.c, "/ctl/recovery/journals")
	assert.Equal(t, 2, len(strings.Fields(journals)), journals)
	out, _, _ = runs(t, env, "", "doozer", "-a", h.addrs[0], "status")
	assert.T(t, strings.Contains(out, "; 2 members, 2 of them answering") && !strings.Contains(out, "slot"), out)
}
