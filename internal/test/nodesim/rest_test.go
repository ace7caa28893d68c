package nodesim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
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

// Each seed does all checks, in another order and at other moments of a rest.
//
// Promise: The journals of an idle cluster sync about every 6 s, and no write waits for that.
//
// Promise: An idle node notices within 10 s that its journal cannot sync.
func TestRandomRests(t *testing.T) {
	if testing.Short() {
		runRests(t, 0)
		return
	}
	modeltest.Run(t, 0, runRests)
}

func runRests(t *testing.T, seed uint64) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(firstDay))
		l := layout{members: 3, fast: seed%4 == 1, ledger: true}
		c := idleCluster{&rivals{world: newWorld(on(l), seed), t: t, seed: seed}}
		defer c.close()
		c.must(c.begin())
		c.load.close()
		c.doSteps(mark.on(""))

		checks := []func(){
			c.expectFewSyncs, c.expectQuickAnswers, c.expectReportsOnDisk, c.expectFewUnsavedRevs,
			c.expectDiskFaults, c.expectNoRestWithOlderNode, c.expectRecovery, c.expectRestsInStep,
			c.expectRepairedID,
		}
		for _, i := range c.rand.Perm(len(checks)) {
			time.Sleep(7*time.Second + time.Duration(c.rand.Int64N(int64(6*time.Second))))
			checks[i]()
		}
	})
}

// countSyncs returns the commits on a during some seconds. Its journal must show no lag meanwhile.
func (c idleCluster) countSyncs(seconds int) int64 {
	var syncs atomic.Int64
	c.onSync(func() error { syncs.Add(1); return nil })
	defer c.hosts['a'].repairDisk()
	for range seconds {
		time.Sleep(time.Second)
		s, err := c.hosts['a'].readStatus()
		c.expect(err != nil || s.LagSeconds < 2, "a rest counts as lag") // an error: it is being written
		status, err := c.admin.Status(c.t.Context())
		c.must(err)
		c.expect(status.Recovery.BehindMS <= 10_000, "the reports are more than 10 s behind")
	}
	return syncs.Load()
}

func (c idleCluster) onSync(do func() error) {
	c.hosts['a'].disk.Intercept(func(call memdisk.Call) error {
		if call.Op == memdisk.Sync && strings.Contains(call.Path, ".seg") {
			return do()
		}
		return nil
	})
}

func (c idleCluster) expectFewSyncs() {
	time.Sleep(3 * time.Second) // a cluster that was recovered in the fast mode still writes after a lease
	syncs := c.countSyncs(18)
	c.expect(syncs <= 3, fmt.Sprint("too many syncs at rest: ", syncs))
}

// A journal that was held up returns to the rhythm of the others within two rests. In the first one
// it may not rest, if the pause has hit its check of the nodes.
func (c idleCluster) expectRestsInStep() {
	c.doSteps(pauseJournal.on("a"), seconds(9), resume.on("a"), seconds(14))
	apart := 0
	for range 12 {
		time.Sleep(time.Second)
		var revs []int64
		for report, err := range c.admin.Walk(c.t.Context(), ctl.Saved+"/*") {
			c.must(err)
			if !strings.HasSuffix(report.Path, ctl.LossSuffix) {
				revs = append(revs, ctl.ParseSavedReport(string(report.Value)).Rev)
			}
		}
		if slices.Max(revs)-slices.Min(revs) > 2 { // the other nodes' pulses can arrive just as the commits begin
			apart++
		}
	}
	c.expect(apart <= 2, fmt.Sprint("seconds with the rests out of step: ", apart)) // two rests end
}

func (c idleCluster) expectRepairedID() {
	disk := c.hosts['a'].disk.Start()
	defer disk.Kill()
	c.must(disk.Remove(journalDir + "/id"))
	time.Sleep(9 * time.Second)
	_, err := disk.Stat(journalDir + "/id")
	c.expect(err == nil, "a lost id waits for a second rest")
}

func (c idleCluster) expectNoRestWithOlderNode() {
	older := ctl.NodeFile("OLDEROLDEROLDERX", ctl.Hostname)
	_, err := c.write(older, "older")
	c.must(err)
	time.Sleep(7 * time.Second)
	c.expect(c.countSyncs(4) >= 3, "a journal rests next to a node that cannot wake it")
	c.must(c.admin.Del(c.t.Context(), older, client.Clobber))
}

func (c idleCluster) expectQuickAnswers() {
	ctx := c.t.Context()
	within := func(limit time.Duration, what string, do func() error) {
		begun := time.Now()
		c.must(do())
		c.expect(time.Since(begun) < limit, fmt.Sprint(what, " waits for a rest: ", time.Since(begun)))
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
	within(quick, "a write", func() error { _, err := c.write("/sim/rested", ""); return err })
	time.Sleep(4 * time.Second)
	within(time.Second, "a durable report", func() error { _, err := c.write(ctl.Backups+"/other", ""); return err })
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

func (c idleCluster) expectFewUnsavedRevs() {
	const most = 10_000
	ctx, session := c.t.Context(), ctl.Sessions+"/"+lastingSession(0)
	first, err := c.write(session, "")
	c.must(err)
	time.Sleep(3 * time.Second)
	rev := first
	for rev < first+most+500 {
		var renewing sync.WaitGroup
		for range 500 {
			renewing.Go(func() { _ = c.renew(ctx, 0) }) // only the revisions count
		}
		renewing.Wait()
		rev, err = c.admin.Rev(ctx)
		c.must(err)
	}
	time.Sleep(2500 * time.Millisecond)
	s, err := c.hosts['a'].readStatus()
	c.must(err)
	c.expect(rev-s.Durable <= most, "a resting journal lacks too many revisions")
	c.must(c.admin.Del(ctx, session, client.Clobber))
}

func (c idleCluster) expectDiskFaults() {
	hangs := c.rand.IntN(2) == 0
	c.onSync(func() error {
		if hangs {
			time.Sleep(11 * time.Second)
		}
		return syscall.EIO
	})
	time.Sleep(10 * time.Second)
	s, err := c.hosts['a'].readStatus()
	c.must(err)
	c.expect(len(s.Errors) > 0 || hangs && s.LagRevs > 0, "a rest hides a failing disk")
	c.doSteps(repairDisk.on("a"), expectWhole.on(""))
}

// A power cut drops the latest pulses, which clients and the backup have seen.
func (c idleCluster) expectRecovery() {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	seen, err := c.admin.Rev(ctx)
	c.must(err)
	watch, err := c.admin.Watch(ctx, markFile, seen+1)
	c.must(err)
	defer watch.Close()

	first := []string{"ab", "ac", "bc", "abc"}[c.rand.IntN(4)]
	c.doSteps(cutPower.on("abc"), start.on(first), expectServing.on(first), start.on("abc"), expectWhole.on(""))
	_, kept, err := c.admin.Get(ctx, markFile)
	c.must(err)
	c.expect(kept == c.marks[len(c.marks)-1].rev, "a write from before the rest is lost")
	_, began, err := c.admin.Get(ctx, ctl.ID)
	c.must(err)
	c.expect(began > seen, "the revisions have gone back")

	c.doSteps(mark.on(""), expectNoAlarm.on(""), expectNoGap.on("z"), expectTimes.on("abc"), expectEqualTrees.on(""))
	if !c.layout.fast {
		ev, err := watch.Next()
		c.must(err)
		c.expect(ev.Rev == c.marks[len(c.marks)-1].rev, "a watch does not continue")
	}
}
