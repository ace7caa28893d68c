package patroni

import (
	"context"
	"fmt"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/doozer-etcd/proof/servers"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const (
	patience     = 3 * time.Minute // for anything that has to happen
	failoverTime = ttl + loopWait  // in which another server must be the primary
	// is added if the old primary keeps its connections, but does not answer: Patroni asks it first
	silentTime  = 3 * time.Second
	promoteTime = 5 * time.Second // is added for PostgreSQL, which needs it on a busy machine
)

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

func TestTrackPrograms(t *testing.T) { servers.Track(t) }

// TestFailovers breaks one part after the other. There must never be two primaries, and no accepted
// write may be lost.
func TestFailovers(t *testing.T) {
	testenv.NeedsTool(t, "patroni", "setpriv")
	doozer := servers.Start(t, 3)
	r := startHosts(t, doozer.Addrs())
	r.awaitWrites(t)

	r.expectFailover(t, "the host of the primary dies", failoverTime, (*host).kill, (*host).start)
	r.expectNoFailover(t, "a node of Doozer dies", doozer.Nodes[0].Kill)
	r.expectNoFailover(t, "a doozer-etcd dies", doozer.Servers[1].Kill)
	r.expectFailover(t, "the host of the primary pauses",
		failoverTime+silentTime, func(h *host) { h.signal(syscall.SIGSTOP) }, continueAlone)

	assert.Equal(t, nil, checkOnePrimary(r.accepted()))
	lost, err := r.lost(t.Context(), primaryOf(t, r.hosts))
	assert.Equal(t, nil, err)
	assert.Equal(t, 0, len(lost), lost)
	t.Logf("%d writes were accepted", len(r.accepted()))
}

// continueAlone lets the PostgreSQL of a host that paused continue as a primary, and starts its
// Patroni again. Patroni itself does not continue, because version 3.0 can take its lease back
// then, with a real etcd as well.
func continueAlone(h *host) error {
	h.patroni.Kill()
	h.signal(syscall.SIGCONT)
	time.Sleep(loopWait) // clients write to it
	return h.start()
}

// rig is a PostgreSQL cluster with clients that write.
type rig struct {
	load
	hosts []*host
}

func startHosts(t *testing.T, etcds []string) *rig {
	t.Helper()
	dir, err := os.MkdirTemp("", "patroni-") // t.TempDir is closed for other users
	assert.Equal(t, nil, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	assert.Equal(t, nil, os.Chmod(dir, 0o711))
	r := new(rig)
	for i := range 3 {
		h, err := newHost(dir, fmt.Sprint("pg", i), etcds)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, h.start())
		t.Cleanup(func() {
			h.kill()
			if t.Failed() {
				t.Logf("the log of %s:\n%s", h.name, h.patroni.Stderr.Tail())
			}
		})
		r.hosts = append(r.hosts, h)
	}

	r.createTable(t)
	for _, h := range r.hosts {
		go r.run(t.Context(), h)
	}
	return r
}

func (r *rig) createTable(t *testing.T) {
	t.Helper()
	c, err := connect(t.Context(), primaryOf(t, r.hosts))
	assert.Equal(t, nil, err)
	defer closeConn(c)
	ctx, cancel := context.WithTimeout(t.Context(), patience) // the first standby has to start
	defer cancel()
	_, err = c.Exec(ctx, "create table writes (id bigint)")
	assert.Equal(t, nil, err)
}

// primaryOf waits until one of the hosts has the primary, and returns it.
func primaryOf(t *testing.T, hosts []*host) *host {
	t.Helper()
	found := -1
	poll.Limit(patience).Until(t, "a server is the primary", func() bool {
		found = slices.IndexFunc(hosts, func(h *host) bool { return h.state(t.Context()).isPrimary() })
		return found >= 0
	})
	return hosts[found]
}

// awaitWrites waits until all servers run, and the primary accepts writes.
func (r *rig) awaitWrites(t *testing.T) {
	t.Helper()
	poll.Limit(patience).Until(t, "a primary and two replicas run", func() bool {
		replicas, primaries, syncs := 0, 0, 0
		for _, h := range r.hosts {
			s := h.state(t.Context())
			if s.isReplica() {
				replicas++
			}
			if s.isPrimary() {
				primaries++
			}
			if s.Sync {
				syncs++
			}
		}
		return replicas == len(r.hosts)-1 && primaries == 1 && syncs == 1
	})
	before := len(r.accepted())
	poll.Limit(patience).Until(t, "the primary accepts writes", func() bool { return len(r.accepted()) > before })
}

// expectFailover disturbs the primary. Another server must take its place in time. Then repair lets
// the old one return, which must become a replica.
func (r *rig) expectFailover(
	t *testing.T,
	name string,
	limit time.Duration,
	disturb func(*host),
	repair func(*host) error,
) {
	t.Helper()
	old := primaryOf(t, r.hosts)
	begun, before := time.Now(), len(r.accepted())
	disturb(old)
	next := primaryOf(t, slices.DeleteFunc(slices.Clone(r.hosts), func(h *host) bool { return h == old }))
	took := time.Since(begun)
	t.Logf("%s: %s took the place of %s after %v", name, next.name, old.name, took.Round(time.Millisecond))
	assert.T(t, took <= limit+promoteTime, name, took, limit)
	assert.Equal(t, nil, repair(old))
	r.awaitWrites(t)
	t.Logf("%s: no write was accepted for %v",
		name, longestPause(r.accepted()[max(before-1, 0):]).Round(time.Millisecond))
}

// expectNoFailover lets a part of Doozer fail. The primary must stay for longer than its lease.
func (r *rig) expectNoFailover(t *testing.T, name string, disturb func()) {
	t.Helper()
	primary := primaryOf(t, r.hosts)
	before := len(r.accepted())
	disturb()
	time.Sleep(failoverTime) // an end of the lease would show by then
	assert.Equal(t, primary.name, primaryOf(t, r.hosts).name, name)
	writes := r.accepted()[max(before-1, 0):]
	assert.Equal(t, writes[0].timeline, writes[len(writes)-1].timeline, name)
	t.Logf("%s: the longest time without an accepted write was %v", name, longestPause(writes).Round(time.Millisecond))
}
