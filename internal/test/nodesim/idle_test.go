package nodesim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/journal"
)

// idleCluster is a cluster without the load.
type idleCluster struct{ *rivals }

// Each seed does all checks, in another order and at other moments between two pulses.
//
// The journals of an idle cluster rest. They save a pulse within a second once a client has seen its
// revision, and an idle node notices within 10 s that its journal cannot sync.
func TestRandomIdleness(t *testing.T) {
	modeltest.Run(t, 1, runIdle)
}

func runIdle(t *testing.T, seed uint64) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(firstDay))
		l := layout{members: drawMembers(rand.New(rand.NewPCG(seed, 1))), fast: seed%4 == 1, ledger: true}
		c := idleCluster{&rivals{world: newWorld(on(l), seed), t: t, seed: seed}}
		defer c.closeAndCheck(t)
		c.must(c.begin())
		c.load.close()
		c.doSteps(mark.on(""))

		checks := []func(){
			c.expectPulsesOnDisk, c.expectQuickAnswers, c.expectReportsOnDisk, c.expectDiskFaults,
			c.expectRecovery, c.expectHistoryAtSurvivor, c.expectRepairedID, c.expectFewSyncs,
			c.expectWriteBesidePause,
		}
		for _, i := range c.rand.Perm(len(checks)) {
			time.Sleep(7*time.Second + time.Duration(c.rand.Int64N(int64(6*time.Second))))
			checks[i]()
		}
	})
}

// A client of one spare rouses the journal of another spare, although the two have no link. All
// journals then return to their rest.
func TestSpareRousesAllJournals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(firstDay))
		c := idleCluster{&rivals{world: newWorld(on(layout{members: 3, spares: 2, ledger: true}), 1), t: t, seed: 1}}
		defer c.closeAndCheck(t)
		c.must(c.begin())
		c.load.close()
		c.doSteps(mark.on(""))

		for _, name := range c.layout.withJournals() {
			time.Sleep(7 * time.Second)
			c.must(c.ask(c.hosts[name], func(ctx context.Context, one *client.Client) error {
				rev, err := one.Rev(ctx)
				c.expectOnAllDisksSoon(rev)
				return err
			}))
		}
		c.expectFewSyncs()
	})
}

// A cleanup job removes the files of an idle journal, at several moments of its rest. No error
// outlasts the repair.
func TestRepairedJournalIsWell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(firstDay))
		c := idleCluster{&rivals{world: newWorld(on(layout{members: 3, ledger: true}), 1), t: t, seed: 1}}
		defer c.closeAndCheck(t)
		c.must(c.begin())
		c.load.close()
		disk := c.hosts['a'].disk.Start()
		defer disk.Kill()

		for range 12 {
			entries, err := disk.ReadDir(journalDir)
			c.must(err)
			for _, e := range entries {
				if strings.HasSuffix(e.Name(), ".seg") || strings.HasSuffix(e.Name(), ".snap") {
					c.must(disk.Remove(journalDir + "/" + e.Name()))
				}
			}
			time.Sleep(15400 * time.Millisecond)
			s, err := c.hosts['a'].readStatus()
			c.must(err)
			c.expect(len(s.Errors) == 0, fmt.Sprint("a repaired journal is failing: ", s.Errors))
		}
	})
}

// Each journal can be read at a revision of a second ago, as by "doozer-backup export".
func (c idleCluster) expectPulsesOnDisk() {
	for range 6 {
		time.Sleep(time.Duration(c.rand.Int64N(int64(4 * time.Second))))
		rev, err := c.admin.Rev(c.t.Context())
		c.must(err)
		c.expectOnAllDisksSoon(rev)
	}
}

func (c idleCluster) expectOnAllDisksSoon(rev int64) {
	time.Sleep(time.Second)
	for _, name := range c.layout.withJournals() {
		c.must(c.hosts[name].withJournal(func(_ journal.Disk, a *journal.Archive) error {
			_, err := a.At(rev, nil)
			c.expect(err == nil, fmt.Sprint("a journal lacks a pulse: ", err))
			return nil
		}))
	}
}

func (c idleCluster) onSync(host rune, do func() error) {
	c.hosts[host].disk.Intercept(func(call memdisk.Call) error {
		if call.Op == memdisk.Sync && strings.Contains(call.Path, ".seg") {
			return do()
		}
		return nil
	})
}

// Neither a client with a session, a watch and probes nor the backup keeps a journal from resting.
// The backup rests too, and a rest is no lag.
func (c idleCluster) expectFewSyncs() {
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	session, err := c.admin.NewSession(ctx)
	c.must(err)
	defer session.Close(ctx)
	watch, err := c.admin.Watch(ctx, markFile, 0)
	c.must(err)
	defer watch.Close()
	time.Sleep(4 * time.Second)

	var syncs, backupSyncs atomic.Int64
	c.onSync('a', func() error { syncs.Add(1); return nil })
	c.onSync('z', func() error { backupSyncs.Add(1); return nil })
	for range 30 {
		time.Sleep(time.Second)
		for _, host := range "az" {
			own, err := c.hosts[host].readStatus()
			c.must(err)
			c.expect(own.LagSeconds < 1.5, fmt.Sprint("a resting journal lags: ", own.LagSeconds))
		}
		_, err = c.admin.Rev(ctx, client.Probe())
		c.must(err)
		s, err := c.admin.Status(ctx)
		c.must(err)
		c.expect(s.Recovery.BehindMS == 0, fmt.Sprint("a resting cluster lags: ", s.Recovery.BehindMS))
	}
	c.expect(syncs.Load() >= 5 && syncs.Load() <= 7, fmt.Sprint("syncs in 30 s: ", syncs.Load()))
	// A poll can also find a pulse that is still on its way.
	c.expect(backupSyncs.Load() >= 5 && backupSyncs.Load() <= 14, fmt.Sprint("syncs of the backup: ", backupSyncs.Load()))
	c.doSteps(repairDisk.on("az"))
}

// A member stops during a rest, which does not delay the first write by more than at other times.
func (c idleCluster) expectWriteBesidePause() {
	c.must(c.ask(c.hosts['a'], func(ctx context.Context, one *client.Client) error {
		time.Sleep(3*time.Second + time.Duration(c.rand.Int64N(int64(time.Second))))
		c.doSteps(pause.on("c"))
		begun := time.Now()
		_, err := one.Set(ctx, "/sim/idle", client.Clobber, nil)
		c.expect(time.Since(begun) < 200*time.Millisecond, fmt.Sprint("the first write is slow: ", time.Since(begun)))
		return err
	}))
	c.doSteps(resume.on("c"), expectWhole.on(""))
}

func (c idleCluster) expectRepairedID() {
	disk := c.hosts['a'].disk.Start()
	defer disk.Kill()
	c.must(disk.Remove(journalDir + "/id"))
	time.Sleep(9 * time.Second)
	_, err := disk.Stat(journalDir + "/id")
	c.expect(err == nil, "a lost id is not repaired")
}

func (c idleCluster) expectQuickAnswers() {
	ctx := c.t.Context()
	within := func(limit time.Duration, what string, do func() error) {
		begun := time.Now()
		c.must(do())
		c.expect(time.Since(begun) < limit, fmt.Sprint(what, " is slow: ", time.Since(begun)))
	}
	const quick = 100 * time.Millisecond
	within(quick, "a read", func() error { _, err := readTree(ctx, c.admin, "/**"); return err })
	for range 300 { // as from many followers
		_, err := c.admin.Set(ctx, ctl.Backups+"/other", client.Clobber, nil)
		c.must(err)
	}
	time.Sleep(1500 * time.Millisecond)
	within(quick, "a write without effect", func() error { return c.admin.Del(ctx, "/sim/missing", client.Clobber) })
	time.Sleep(4 * time.Second)
	within(quick, "a write", func() error { _, err := c.write("/sim/idle", ""); return err })
	time.Sleep(4 * time.Second)
	within(2*time.Second, "a durable report", func() error { _, err := c.write(ctl.Backups+"/other", ""); return err })
}

// Also a journal that is late has its report of a write saved soon.
func (c idleCluster) expectReportsOnDisk() {
	c.doSteps(pauseJournal.on("c"), mark.on(""), seconds(3), resume.on("c"), seconds(2))
	rev := c.marks[len(c.marks)-1].rev
	c.must(c.hosts['a'].withJournal(func(_ journal.Disk, a *journal.Archive) error {
		end, err := a.Latest()
		c.must(err)
		saved, err := a.At(end, nil)
		c.must(err)
		for _, id := range ctl.ParseGroups(string(saved.Files[ctl.Journals].Value))[0] {
			report := ctl.ParseSavedReport(string(saved.Files[ctl.Saved+"/"+id].Value))
			c.expect(report.Rev >= rev, "a disk lacks the report of a write")
		}
		return nil
	}))
}

func (c idleCluster) expectDiskFaults() {
	hangs := c.rand.IntN(2) == 0
	c.onSync('a', func() error {
		if hangs {
			time.Sleep(11 * time.Second)
		}
		return syscall.EIO
	})
	time.Sleep(10 * time.Second)
	s, err := c.hosts['a'].readStatus()
	c.must(err)
	c.expect(len(s.Errors) > 0 || hangs && s.LagRevs > 0, "an idle journal hides a failing disk")
	c.doSteps(repairDisk.on("a"), expectWhole.on(""))
}

// All members but one lose their power, and recover without it. It has pulses that their
// journals lack, and keeps its history nevertheless.
func (c idleCluster) expectHistoryAtSurvivor() {
	if c.layout.fast {
		return // no watch crosses a recovery
	}
	others := without(c.layout.withJournals(), "c")
	c.doSteps(pauseJournal.on(others), seconds(2), isolate.on("c"), cutPower.on(others), start.on(others),
		expectServing.on(others), reconnect.on(""), expectWhole.on(""))
	c.doSteps(expectHistory.on("c"))
}

// A power cut can drop the latest pulses, which clients and the backup have seen.
func (c idleCluster) expectRecovery() {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	seen, err := c.admin.Rev(ctx)
	c.must(err)
	watch, err := c.admin.Watch(ctx, markFile, seen+1)
	c.must(err)
	defer watch.Close()

	all, d := c.layout.withJournals(), draft{rand: c.rand}
	first := d.some(all, oneOf(&d, len(all)/2+1, len(all)/2+1, len(all)-1, len(all)))
	c.doSteps(cutPower.on(all), start.on(first), expectServing.on(first), start.on(all), expectWhole.on(""))
	_, kept, err := c.admin.Get(ctx, markFile)
	c.must(err)
	c.expect(kept == c.marks[len(c.marks)-1].rev, "a write from before the power cut is lost")
	_, began, err := c.admin.Get(ctx, ctl.ID)
	c.must(err)
	c.expect(began > seen, "the revisions have gone back")

	c.doSteps(mark.on(""), expectNoAlarm.on(""), expectNoGap.on("z"), expectTimes.on(all), expectEqualTrees.on(""))
	if !c.layout.fast {
		ev, err := watch.Next()
		c.must(err)
		c.expect(ev.Rev == c.marks[len(c.marks)-1].rev, "a watch does not continue")
	}
}
