package nodesim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/peer"
)

const permitPath = journalDir + "/" + peer.BootstrapPermit

// writePermits allows some hosts to found an empty cluster.
func (r *rivals) writePermits(hosts string) {
	for _, name := range hosts {
		p := r.hosts[name].disk.Start()
		r.must(cmp.Or(p.MkdirAll(journalDir, 0o700), fsenv.WriteFile(p, permitPath, nil, 0o600)))
		p.Kill()
	}
}

// withPermits runs a test in an idle cluster of three members. once is -bootstrap-once.
func withPermits(t *testing.T, spares int, once bool, test func(*rivals)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(firstDay))
		r := &rivals{world: newWorld(on(layout{members: 3, spares: spares, ledger: true, bootstrapOnce: once}), 0), t: t}
		defer r.closeAndCheck(t)
		r.writePermits(r.layout.withJournals())
		r.must(r.begin())
		r.load.close()
		test(r)
	})
}

func TestClusterIsFoundedOnce(t *testing.T) {
	withPermits(t, 0, true, func(r *rivals) {
		r.doSteps(emptyDisk.on("b"), start.on("b"), expectWhole.on(""))
		_, err := r.hosts['a'].disk.Start().Stat(permitPath)
		r.expect(errors.Is(err, fs.ErrNotExist), "a member keeps its permit")

		// The founder has a new permit, and a disk has hidden those of the others for a day.
		r.admin.Close()
		r.doSteps(emptyDisk.on("abc"), cutPower.on(backupHost))
		r.writePermits("bc")
		time.Sleep(25 * time.Hour)
		r.writePermits("a")
		r.doSteps(start.on("abc"), seconds(5), expectDecision.on("abc"))
		r.writePermits("bc")
		r.doSteps(expectServing.on("abc"))
	})
}

// expectNewJournals takes some steps, and waits for a whole cluster. Then each member has to report new
// journals on exactly these hosts. It returns their ids.
func (r *rivals) expectNewJournals(hosts string, steps ...step) (ids []string) {
	r.t.Helper()
	r.doSteps(append(steps, expectWhole.on(""), seconds(1))...)
	var want []string
	for _, name := range hosts {
		want = append(want, addrOf(name))
	}
	for _, name := range "abc" {
		s, err := r.readRecovery(r.hosts[name])
		r.must(err)
		got := slices.Sorted(maps.Values(s.NewJournals))
		r.expect(slices.Equal(got, want), fmt.Sprintf("%c reports new journals at %v; want %v", name, got, want))
		ids = slices.Collect(maps.Keys(s.NewJournals))
	}
	return ids
}

func TestNewJournalIsReported(t *testing.T) {
	loseDisk := func(host string) []step { return []step{emptyDisk.on(host), start.on(host)} }
	t.Run("until the disk returns", func(t *testing.T) {
		withPermits(t, 0, true, func(r *rivals) {
			r.expectNewJournals("", saveDisk.on("b"))
			r.expectNewJournals("b", loseDisk("b")...)
			r.expectNewJournals("b", restarted("b")...)
			r.expectNewJournals("b", loseDisk("b")...)
			r.expectNewJournals("", revertDisk.on("b"), start.on("b"))
		})
	})
	t.Run("until it is confirmed", func(t *testing.T) {
		withPermits(t, 0, true, func(r *rivals) {
			r.expectNewJournals("c", cutPower.on("abc"), emptyDisk.on("c"), start.on("abc"))
			for _, id := range r.expectNewJournals("c", cutPower.on("abc"), start.on("abc")) {
				r.must(r.ask(r.hosts['a'], func(ctx context.Context, c *client.Client) error {
					return c.Del(ctx, ctl.NewJournalFile(id), client.Clobber)
				}))
			}
			r.expectNewJournals("", restarted("c")...)
			r.expectNewJournals("c", loseDisk("c")...)
		})
	})
	t.Run("not for spares or moved disks", func(t *testing.T) {
		withPermits(t, 1, true, func(r *rivals) {
			r.expectNewJournals("", loseDisk("d")...)
			r.expectNewJournals("", exchangeDisks.on("ab"), start.on("ab"))
		})
	})
	t.Run("not after a restore", func(t *testing.T) {
		withPermits(t, 0, true, func(r *rivals) {
			r.expectNewJournals("b", loseDisk("b")...)
			r.doSteps(seconds(15), saveDisk.on(backupHost), emptyDisk.on("abc"),
				restoreBackup.on("a"), start.on("ab"), expectServing.on("ab"))
			r.expectNewJournals("", start.on("c"))
		})
	})
	t.Run("not without the setting", func(t *testing.T) {
		withPermits(t, 0, false, func(r *rivals) { r.expectNewJournals("", loseDisk("b")...) })
	})
}
