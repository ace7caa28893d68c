package nodesim

import (
	"context"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

// relistingLease is much longer than clients need to reconnect.
const relistingLease = 40 * time.Second

// startServer registers an instance of the service web, in a program on one of clientHosts.
func (r *rivals) startServer(host int, name string) (*client.Registration, *process) {
	c, _ := r.startProgram(host)
	entry, err := c.Register(r.t.Context(), "web", name, []byte(name+":80"))
	r.must(err)
	return entry, r.load.processes[len(r.load.processes)-1]
}

// discoverWeb starts a caller of the service web. file is its saved copy, or "".
func (r *rivals) discoverWeb(file string) *client.Discovery {
	c, _ := r.startProgram(0)
	if file != "" {
		c = c.WithCopy(client.SavedCopy{File: file})
	}
	d, err := c.Discover(r.t.Context(), "web")
	r.must(err)
	r.t.Cleanup(d.Close)
	return d
}

// namesIn returns the names of instances, with spaces between them.
func namesIn(list []client.Instance) string {
	var names []string
	for _, in := range list {
		names = append(names, in.Name)
	}
	return strings.Join(names, " ")
}

// The cluster loses the registrations of the servers b and c, but not that of an earlier process of b. The
// server c cannot reach the next cluster for half a lease, and d dies in the outage. Callers never lose a, b or
// c, and locks wait for the whole lease.
func TestCallersKeepServersThatRun(t *testing.T) {
	for name, c := range map[string]struct{ save, lose []step }{
		"restore": {
			[]step{seconds(15), saveDisk.on(backupHost)},
			[]step{emptyDisk.on("abc"), restoreBackup.on("a"), start.on("abc"), expectServing.on("abc")},
		},
		"forced quorum": {
			[]step{seconds(2), cutPower.on("a")},
			[]step{emptyDisk.on("bc"), start.on("a"), seconds(5), forceQuorum.on("a"), expectServing.on("a")},
		},
	} {
		t.Run(name, func(t *testing.T) {
			saved := filepath.Join(t.TempDir(), "web.copy")
			withPermits(t, 0, false, func(r *rivals) { r.keepServers(c.save, c.lose, saved) })
		})
	}
}

func (r *rivals) keepServers(save, lose []step, saved string) {
	ctx := r.t.Context()
	_, err := r.write(ctl.Lease, relistingLease.String())
	r.must(err)
	r.startServer(0, "a")
	_, dead := r.startServer(0, "d")
	r.startServer(0, "b")
	r.doSteps(save...)
	restartedServer, _ := r.startServer(0, "b")
	r.startServer(1, "c")
	r.discoverWeb(saved).Close()

	caller := r.discoverWeb("")
	var hasLost atomic.Bool
	var following sync.WaitGroup
	defer following.Wait()
	defer caller.Close()
	following.Go(func() {
		for list, err := range caller.Updates(ctx) {
			if err == nil && !strings.HasPrefix(namesIn(list), "a b c") {
				hasLost.Store(true)
			}
		}
	})

	r.doSteps(cutPower.on("abc"), isolate.on(clientHosts[1:]))
	dead.kill()
	r.doSteps(lose...)
	r.doSteps(sleep(relistingLease / 4))
	r.expect(strings.HasPrefix(namesIn(r.discoverWeb("").Active()), "a b"), "a registration waits as a lock does")
	restarted := r.discoverWeb(saved)
	r.expect(strings.HasPrefix(namesIn(restarted.Active()), "a b c"), "a caller has lost a server of its saved copy")
	_, session := r.startProgram(0)
	brief, cancel := context.WithTimeout(ctx, relistingLease/4)
	defer cancel()
	_, err = session.Set(brief, "/services/db/primary", client.Missing, []byte("db:5432"))
	r.expect(err != nil, "a file that can be a lock is granted within a lease")

	r.doSteps(reconnect.on(""), sleep(relistingLease))
	r.expect(!hasLost.Load(), "a caller has lost a server that runs")
	r.must(restartedServer.Problem())
	for _, d := range []*client.Discovery{caller, restarted} {
		r.must(d.Problem())
		r.expect(!strings.Contains(namesIn(d.Active()), "d"), "a caller keeps a dead server")
	}
}
