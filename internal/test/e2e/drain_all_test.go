package e2e

import (
	"errors"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// longDrain is a value of -drain with which a handover outlasts a stall of the machine of 10 s,
// also if the node has waited for half of that time.
const longDrain = "24s"

// begun starts a cluster of n machines with a file in it.
func begun(t *testing.T, n int, args ...string) (m *machines, id string) {
	t.Helper()
	m = newMachines(t, n)
	for i := range m.procs {
		m.on(i, args...)
	}
	id, nodes := m.together()
	set(t, nodes[0].c, "/x", client.Missing, "kept")
	return m, id
}

// kept checks that all nodes are together again in the same cluster, and that nothing was lost.
func (m *machines) kept(id string) {
	m.t.Helper()
	again, nodes := m.together()
	assert.Equal(m.t, id, again)
	got, _ := get(m.t, nodes[0].c, "/x")
	assert.Equal(m.t, "kept", got)
}

// stop ends machines cleanly, all at the same time, and calls then for each as soon as it has
// ended.
func (m *machines) stop(then func(i int), which ...int) {
	m.t.Helper()
	var stopping sync.WaitGroup
	for _, i := range which {
		m.procs[i].Signal(syscall.SIGTERM)
	}
	for _, i := range which {
		stopping.Go(func() {
			<-m.procs[i].Ended()
			then(i)
		})
	}
	stopping.Wait()
}

// One command restarts all nodes at the same time. Each node waits for those that restarted faster,
// and the tree is kept.
func TestAllRestartAtOnce(t *testing.T) {
	t.Parallel()
	for _, n := range []int{2, 3} {
		m, id := begun(t, n, "-drain", longDrain)
		var which []int
		for i := range n {
			which = append(which, i)
		}
		m.stop(func(i int) { m.on(i) }, which...)
		m.kept(id)
	}
}

// One member has failed, and the other two are restarted at the same time. The tree is kept,
// whether the failed member was killed or only paused, and whether or not it was already removed.
func TestRestartWithoutThird(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	for name, fail := range map[string]struct {
		signal syscall.Signal
		args   []string
	}{
		"killed":  {syscall.SIGKILL, nil},
		"paused":  {syscall.SIGSTOP, nil},
		"removed": {syscall.SIGKILL, []string{"-timeout", shortTimeout}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, id := begun(t, 3, append(fail.args, "-drain", longDrain)...)
			m.procs[2].Signal(fail.signal)
			if fail.args != nil {
				poll.UntilNil(t, "the third member is removed", func() error {
					if !strings.Contains(m.procs[0].Stderr.String()+m.procs[1].Stderr.String(),
						"removed an unreachable member") {
						return errors.New("it is not")
					}
					return nil
				})
			}

			m.stop(func(i int) { m.on(i, fail.args...) }, 0, 1)
			if fail.signal == syscall.SIGSTOP {
				m.procs[2].Signal(syscall.SIGCONT)
			} else {
				m.on(2, fail.args...)
			}
			m.kept(id)
		})
	}
}

// A node reports that it serves only when it has its slot. From then on the next node may fail.
func TestServesAsMember(t *testing.T) {
	t.Parallel()
	m, _ := begun(t, 3)
	for i := range m.procs {
		m.off(i)
		m.on(i)
		n := serving(t, m.procs[i]).dialed(t)
		assert.T(t, slotOf(t, n.c, n.id) != "", "it has no slot yet")
	}
}

// All nodes are stopped, and each is started again some time after it has ended, as after a reboot.
func TestRestartAllSlowly(t *testing.T) {
	t.Parallel()
	m, id := begun(t, 3, "-drain", longDrain)
	m.stop(func(i int) {
		pause(4 * time.Second)
		m.on(i)
	}, 0, 1, 2)
	m.kept(id)
}

// Two of three nodes are stopped and not replaced. The last one continues alone until they are
// back.
func TestTwoStopForLong(t *testing.T) {
	t.Parallel()
	m, id := begun(t, 3, "-drain", longDrain)
	m.stop(func(int) {}, 0, 1)
	last := dial(t, m.addrs[2])
	set(t, last, "/alone", client.Missing, "")
	m.on(0)
	m.on(1)
	m.kept(id)
}
