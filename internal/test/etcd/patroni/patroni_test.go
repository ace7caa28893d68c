package patroni

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/etcdproof/servers"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const guide = "patroni.md"

// The guide's settings that decide how long a failover takes.
const (
	ttl      = 30 * time.Second // of the lease of the primary
	loopWait = 5 * time.Second  // between the rounds of each Patroni
)

const (
	patience     = 3 * time.Minute // for anything that has to happen
	tokenLife    = 5 * time.Minute // of a login at doozer-etcd
	failoverTime = ttl + loopWait  // in which another server must be the primary
	// is added if the old primary keeps its connections, but does not answer: Patroni asks it first
	silentTime  = 3 * time.Second
	promoteTime = 5 * time.Second // is added for PostgreSQL, which needs it on a busy machine
)

func TestMain(m *testing.M) { os.Exit(servers.Run(m, "./cmd/doozer", "./cmd/doozer-backup")) }

func TestTrackPrograms(t *testing.T) { servers.Track(t, "./cmd/doozer", "./cmd/doozer-backup") }

// TestFailovers breaks one part after the other. There must never be two primaries, and no accepted
// write may be lost.
func TestFailovers(t *testing.T) {
	testenv.NeedsTool(t, "patroni", "setpriv")
	doozer := testcluster.ForTest(t, testcluster.Config{Ports: []string{"-etcd"}})
	r := startHosts(t, doozer)
	r.awaitWrites(t)
	r.runClientCommands(t)

	time.Sleep(tokenLife)                                // as in production, the next node gets a token that has expired there
	used := slices.Index(r.hosts, primaryOf(t, r.hosts)) // each host begins with the node of its own index
	r.expectNoFailover(t, "a node of Doozer hangs", func() { doozer.Pause(used) })
	r.expectNoFailover(t, "Doozer loses quorum", func() { doozer.Kill((used + 1) % 3) })
	r.expectNoFailover(t, "Doozer is down", func() { doozer.Kill() })
	r.expectNoFailover(t, "Doozer returns", func() {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		assert.Equal(t, nil, doozer.Start())
		assert.Equal(t, nil, doozer.AwaitWell(ctx))
	})

	r.expectFailover(t, "the host of the primary dies", failoverTime, (*host).kill, (*host).start)
	r.expectFailover(t, "the host of the primary pauses",
		failoverTime+silentTime, func(h *host) { h.signal(syscall.SIGSTOP) }, continueAlone)
	r.expectStaleStandbyToWait(t)
	r.runClientCommands(t)
	used = slices.Index(r.hosts, primaryOf(t, r.hosts))
	r.expectNoFailover(t, "a node of Doozer dies", func() { doozer.Kill(used) })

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

func startHosts(t *testing.T, doozer *testcluster.Cluster) *rig {
	t.Helper()
	dir, err := os.MkdirTemp("", "patroni-") // t.TempDir is closed for other users
	assert.Equal(t, nil, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	assert.Equal(t, nil, os.Chmod(dir, 0o711))
	login := runScript(t, printed.Block(t, guide, "user add patroni", " -save patroni.client", ""), doozer.Admin.Env()...)
	secret := strings.TrimSpace(strings.TrimPrefix(login, "patroni:"))
	r := new(rig)
	for i := range 3 {
		h, err := newHost(dir, fmt.Sprint("pg", i))
		assert.Equal(t, nil, err)
		nodes := doozer.PortAddrs("-etcd")
		writeSettings(t, h, slices.Concat(nodes[i:], nodes[:i]), doozer.CA, secret)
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

// writeSettings installs the guide's settings, with the addresses and paths of the test.
func writeSettings(t *testing.T, h *host, nodes []string, caFile, secret string) {
	t.Helper()
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(programs) == 0 {
		testenv.SkipWithout(t, "postgresql")
	}
	ca, err := os.ReadFile(caFile)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, os.WriteFile(h.dir+"/doozer-ca.pem", ca, 0o644))

	settings := printed.Block(t, guide, "etcd3:",
		"db1", h.name, "USER_SECRET", secret,
		"10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379", strings.Join(nodes, ","),
		"10.0.1.1:8008", h.rest, "10.0.1.1:5432", h.sql, "10.0.1.0/24", "127.0.0.0/8",
		"/etc/patroni", h.dir, "/var/lib/postgresql/orders", h.dir+"/data", "/usr/lib/postgresql/15/bin", programs[0])
	require.Contains(t, settings, fmt.Sprintf("ttl: %v\n    loop_wait: %v\n", ttl.Seconds(), loopWait.Seconds()))

	// The machine of the test does not lose power, and Patroni must not reset it.
	settings += "  parameters: {fsync: 'off', shared_buffers: 16MB, unix_socket_directories: " + h.dir + "}\n"
	settings += "watchdog: {mode: 'off'}\n"
	assert.Equal(t, nil, os.WriteFile(h.settingsFile(), []byte(settings), 0o644))
}

// runScript returns the output of a script, which must succeed.
func runScript(t *testing.T, script string, env ...string) string {
	t.Helper()
	var complaints strings.Builder
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), &complaints
	out, err := cmd.Output()
	assert.Equal(t, nil, err, script, complaints.String())
	return string(out)
}

// runClientCommands checks that the guide's commands list the servers, and reach the primary.
func (r *rig) runClientCommands(t *testing.T) {
	t.Helper()
	script := printed.Block(t, guide, "psql", "/etc/patroni/config.yml", r.hosts[0].settingsFile(),
		"10.0.1.1:5432", r.hosts[0].sql, "10.0.1.2:5432", r.hosts[1].sql, "10.0.1.3:5432", r.hosts[2].sql)
	out := runScript(t, script, "PGPASSWORD=ADMIN_PASSWORD")
	require.Contains(t, out, "Sync Standby")
	require.Contains(t, out, " f\n")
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
	r.awaitRows(t, 1)
}

// awaitRows waits until n further writes are accepted.
func (r *rig) awaitRows(t *testing.T, n int) {
	t.Helper()
	want := len(r.accepted()) + n
	poll.Limit(patience).Until(t, "the primary accepts writes", func() bool { return len(r.accepted()) >= want })
}

// expectStaleStandbyToWait lets the synchronous standby miss rows, and return as the only server.
// It must leave the vacant election to the standby that has all rows.
func (r *rig) expectStaleStandbyToWait(t *testing.T) {
	t.Helper()
	primary := primaryOf(t, r.hosts)
	standbys := r.hostsExcept(primary)
	stale, current := standbys[0], standbys[1]
	if current.state(t.Context()).Sync {
		stale, current = current, stale
	}
	stale.kill()
	poll.Limit(patience).Until(t, "the other standby is synchronous", func() bool {
		return current.state(t.Context()).Sync
	})
	r.awaitRows(t, 200)

	primary.kill()
	current.kill()
	assert.Equal(t, nil, stale.start())
	poll.Limit(patience).Until(t, "the stale standby has declined twice", func() bool {
		log := stale.patroni.Stderr.String()
		assert.T(t, !strings.Contains(log, "promoted self"), "the stale standby is the primary")
		return strings.Count(log, "not the healthiest node") >= 2
	})
	missed, err := r.lost(t.Context(), stale)
	assert.Equal(t, nil, err)
	require.Less(t, 100, len(missed))
	t.Logf("%s lacks %d rows, and has stayed a standby", stale.name, len(missed))

	assert.Equal(t, nil, current.start())
	assert.Equal(t, current.name, primaryOf(t, r.hosts).name)
	assert.Equal(t, nil, primary.start())
	r.awaitWrites(t)
}

func (r *rig) hostsExcept(other *host) []*host {
	return slices.DeleteFunc(slices.Clone(r.hosts), func(h *host) bool { return h == other })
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
	next := primaryOf(t, r.hostsExcept(old))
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
	before, logged := len(r.accepted()), len(primary.patroni.Stderr.String())
	disturb()
	time.Sleep(failoverTime) // an end of the lease would show by then
	assert.T(t, !strings.Contains(primary.patroni.Stderr.String()[logged:], "demot"), name, "the primary was demoted")
	r.awaitRows(t, 1)
	assert.Equal(t, primary.name, primaryOf(t, r.hosts).name, name)
	writes := r.accepted()[max(before-1, 0):]
	assert.Equal(t, writes[0].timeline, writes[len(writes)-1].timeline, name)
	t.Logf("%s: the longest time without an accepted write was %v", name, longestPause(writes).Round(time.Millisecond))
}
