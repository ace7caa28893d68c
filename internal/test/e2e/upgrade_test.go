package e2e

import (
	"fmt"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// upgrade is a cluster whose members are replaced one by one under load.
type upgrade struct {
	t       *testing.T
	members []*node
	load    *load
	record  *recorder
}

// add lets the load use a node, too.
func (u *upgrade) add(n *node) {
	u.load.through(n.addr, 2)
	u.load.readThrough(n.addr)
	u.record.also(n.addr)
}

// replace starts a new node of a release in place of the i-th member. The new node attaches to the
// next member. The old one hands its slot over when it is stopped.
func (u *upgrade) replace(i int, program, name string) {
	u.t.Helper()
	old, next := u.members[i], u.members[(i+1)%len(u.members)]
	n := startNodeOf(u.t, program, nil, name, "-a", next.addr)
	u.add(n)
	slot := slotOf(u.t, next.c, old.id)
	old.Signal(syscall.SIGTERM)
	assert.Equal(u.t, 0, old.status(u.t, patience))
	assert.Equal(u.t, slot, joined(u.t, next.c, n))
	u.members[i] = n
}

// nap stops a member for so long that the others act for it. Then it catches up with what it
// missed.
func (u *upgrade) nap(n *node) {
	u.t.Helper()
	n.Signal(syscall.SIGSTOP)
	pause(300 * time.Millisecond)
	n.Signal(syscall.SIGCONT)
	rev := set(u.t, u.members[0].c, "/awake", client.Clobber, n.Name)
	_, at := get(u.t, n.c, "/awake")
	assert.Equal(u.t, rev, at)
}

// awaitComparison waits until a node of this release has compared its tree with another one. A
// difference fails any test: see testcluster.Process.Crashed.
func awaitComparison(t *testing.T, n *node) {
	t.Helper()
	poll.Until(t, n.Name+" has compared its tree", func() bool {
		st, err := n.c.Status(timed(t))
		return err == nil && st.Trees.Compared > 0
	})
}

// A cluster is upgraded from the latest release to this one, and back, member by member and under
// load. Nodes of the two releases form one cluster whichever has the majority, each can attach to
// the other, and nothing is lost.
func TestUpgradeAndBack(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	old := released(t)
	u := &upgrade{t: t, members: startClusterOf(t, old, nil, 3), load: newLoad(t, 5*time.Millisecond)}
	u.load.hasOldNodes = true
	first := u.members[0]
	from := set(t, first.c, "/begin", client.Missing, "")
	u.record = record(t, from+1, first.addr)
	for _, m := range u.members {
		u.add(m)
	}

	_, before := get(t, first.c, "/ctl/format")
	for _, to := range []struct{ program, name string }{{"doozerd", "new"}, {old, "again"}} {
		_, format := get(t, u.members[0].c, "/ctl/format")
		assert.Equal(t, before, format) // so there is a way back
		for i := range u.members {
			u.replace(i, to.program, fmt.Sprint(to.name, i))
			u.nap(u.members[i])
			u.nap(u.members[(i+1)%3])        // of the other release, except the last time
			if to.program != old && i == 1 { // next to an old member
				awaitComparison(t, u.members[i])
			}
		}
	}
	verify(t, u.load, u.record, u.members...)
}

// After a power cut, a cluster of the latest release continues from its journals with this release,
// with both releases mixed, and with the released one again.
func TestUpgradeAfterPowerCut(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	old, dir := released(t), t.TempDir()
	m := newMachines(t, 3)
	written := map[string]int64{}
	for round, programs := range [][]string{
		{old, old, old}, {"doozerd", "doozerd", "doozerd"}, {old, "doozerd", old}, {old, old, old},
	} {
		m.programs = programs
		for i := range programs {
			m.on(i, "-recover", filepath.Join(dir, fmt.Sprint(i)))
		}

		_, nodes := m.together()
		if programs[0] != old {
			awaitComparison(t, nodes[0])
		}
		for path, want := range written {
			value, rev := get(t, nodes[0].c, path)
			assert.Equal(t, path, value)
			assert.Equal(t, want, rev)
		}
		path := fmt.Sprint("/round", round)
		poll.UntilNil(t, path+" is on disk", func() (err error) {
			written[path], err = nodes[0].c.Durable().Set(timed(t), path, client.Clobber, []byte(path))
			return err
		})
		for i := range programs {
			m.off(i)
		}
	}
}

// A cluster with journals is upgraded node by node, and goes back. No recovery is necessary.
func TestUpgradeWithJournals(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	old, dir := released(t), t.TempDir()
	m := newMachines(t, 3)
	m.programs = []string{old, old, old}
	for i := range m.programs {
		m.on(i, "-recover", filepath.Join(dir, fmt.Sprint(i)))
	}
	id, nodes := m.together()
	journals, _ := get(t, nodes[0].c, "/ctl/recovery/journals")

	for _, program := range []string{"doozerd", old} {
		for i := range m.programs {
			nodes[i].Signal(syscall.SIGTERM)
			assert.Equal(t, 0, nodes[i].status(t, patience))
			set(t, nodes[(i+1)%3].c, "/meanwhile", client.Clobber, program)
			m.programs[i] = program
			m.on(i, "-recover", filepath.Join(dir, fmt.Sprint(i)))
			var same string
			same, nodes = m.together()
			assert.Equal(t, id, same)
			awaitValue(t, nodes[i].c, "/ctl/recovery/journals", journals)
			if program != old && i == 1 { // next to an old member
				awaitComparison(t, nodes[i])
			}
		}
	}
}

// Nodes of both releases prove to each other that they know the secret, whichever one connects.
func TestReleasesShareSecret(t *testing.T) {
	t.Parallel()
	old := released(t)
	env := secrets("rw", "")
	a := startNodeOf(t, old, env, "old")
	nodes := []*node{a}
	for i, program := range []string{"doozerd", old} {
		last := nodes[i]
		set(t, last.c, fmt.Sprintf("/ctl/cal/%d", i+1), client.Missing, "")
		n := startNodeOf(t, program, env, fmt.Sprint("after", i), "-a", last.addr)
		joined(t, last.c, n)
		nodes = append(nodes, n)
	}

	a.Kill() // now both remaining nodes are needed, one of each release
	rev := set(t, nodes[1].c, "/by", client.Missing, "the new one")
	_, at := get(t, nodes[2].c, "/by")
	assert.Equal(t, rev, at)
}

// Nodes of both releases are started together with the same command line. They form one cluster,
// whichever release has the majority. Further nodes of the latest release can join.
func TestReleasesFoundTogether(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	old := released(t)
	for _, programs := range [][]string{{old, "doozerd", old}, {"doozerd", old, "doozerd"}} {
		m := newMachines(t, len(programs))
		m.programs = programs
		for i := range programs {
			m.on(i)
		}

		id, nodes := m.together()
		rev := set(t, nodes[0].c, "/x", client.Missing, "kept")
		for i, n := range nodes { // each one returns to the same cluster
			n.Signal(syscall.SIGTERM)
			assert.Equal(t, 0, n.status(t, patience))
			m.on(i)
			again, now := m.together()
			assert.Equal(t, id, again)
			value, at := get(t, now[i].c, "/x")
			assert.Equal(t, "kept", value)
			assert.Equal(t, rev, at)
			nodes = now
		}
		startNodeOf(t, old, nil, "late", "-a", nodes[0].addr)
	}
}

// Sessions are renewed through nodes of both releases, also after the lease was changed. So are
// those whose clients send CHECKIN, as clients of 2011 do.
func TestReleasesKeepSessions(t *testing.T) {
	t.Parallel()
	m := newMachines(t, 3)
	m.programs = []string{released(t), "doozerd", released(t)}
	for i := range m.programs {
		m.on(i)
	}

	_, nodes := m.together()
	var sessions []*client.Session
	startSessions := func(lease string) {
		set(t, nodes[0].c, "/ctl/lease", client.Clobber, lease)
		for _, n := range nodes {
			s, err := n.c.NewSession(timed(t))
			assert.Equal(t, nil, err)
			sessions = append(sessions, s)
		}
	}

	// The test waits for two renewals. A session with these leases survives a stall of 6 s.
	startSessions("14s")
	var checkins sync.WaitGroup
	for _, n := range nodes {
		assert.Equal(t, nil, n.c.Checkin(timed(t), n.id, client.Missing))
		checkins.Go(func() {
			if err := n.c.Checkin(timed(t), n.id, client.Clobber); err != nil {
				t.Errorf("%s: %v", n.Name, err)
			}
		})
	}

	startSessions("15s") // only the earlier sessions find a changed lease when they renew
	started := set(t, nodes[0].c, "/started", client.Missing, "")
	awaitRenewal := func(s *client.Session, after int64) (rev int64) {
		ev, err := nodes[0].c.OneFile().Wait(timed(t), "/ctl/sess/"+s.Name(), after+1)
		assert.Equal(t, nil, err)
		assert.Tf(t, !ev.Del, "the cluster has ended a session, want a renewal")
		return ev.Rev
	}
	for _, s := range sessions {
		awaitRenewal(s, awaitRenewal(s, started))
	}
	checkins.Wait()
	for _, s := range sessions {
		assert.Equal(t, nil, s.Err())
		assert.Equal(t, nil, s.Close(timed(t)))
	}
}
