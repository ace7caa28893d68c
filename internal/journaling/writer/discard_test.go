package writer

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// prepareDiscard leaves a journal of the cluster A, whose writer has ended. Its only address serves
// the cluster S from a revision on. The node of a member has given up A.
func (s *site) prepareDiscard(member bool, first int64) {
	s.cfg.Addr, s.cfg.Member, s.cfg.Keep = s.addrs[0], member, journal.Retention{}
	var err error
	s.node.Journal, err = startOn(s.t, s.disk).CreateID(memoryDir, 0)
	assert.Equal(s.t, nil, err)
	s.followFirst(firstFiles())
	assert.Equal(s.t, nil, s.stop())
	s.node.JournalDiscards = 1000
	s.serve(first, restoredFiles(), 0)
}

// expectDiscarded checks that the journal follows S, is sound, and has kept the last state of A.
func (s *site) expectDiscarded() (a *journal.Archive, written int64) {
	s.t.Helper()
	written = s.write(0, "S")
	assert.Equal(s.t, []string{"last of A"}, slices.Compact(s.discarded()))
	a, err := startOn(s.t, s.disk).Read(memoryDir)
	assert.Equal(s.t, nil, err)
	for finding, err := range a.Verify(nil) {
		assert.T(s.t, err == nil && finding.Harmless, finding.Err, err)
	}
	return a, written
}

func TestMemberDiscards(t *testing.T) {
	for _, first := range []int64{500, 1000, 5000} {
		runAtSite(t, fmt.Sprint("at ", first), func(t *testing.T, s *site) {
			s.prepareDiscard(true, first)
			s.cfg.SnapshotAge = 30 * time.Second
			s.start()
			a, written := s.expectDiscarded()
			for _, h := range allHeads(a) { // so no read of the past can show A
				assert.Equal(t, "S", h.Id)
			}
			now := s.expect("S", "")
			assert.T(t, now.Snapshot >= written && now.Reported >= written && now.Reported <= now.Durable, now)
			assert.T(t, now.Oldest == first && now.Damaged+now.Repairs == 0 && !now.Verified.IsZero(), now)

			assert.Equal(t, nil, s.stop()) // the node still says that it has given up a tree
			s.cfg.Keep.Bytes = 1
			s.start()
			assert.T(t, s.expect("S", "").Oldest > written, "want the history to be dropped")
			assert.Equal(t, []string{"last of A", "last of A"}, s.discarded(), "want the old files, and a snapshot")
		})
	}
	runAtSite(t, "while it runs", func(t *testing.T, s *site) {
		s.prepareDiscard(true, 500)
		s.serve(2000, firstFiles(), 0)
		s.start()
		s.write(0, "A")
		s.node.JournalDiscards = 2000
		s.serve(500, restoredFiles(), 0)
		_, written := s.expectDiscarded()
		now := s.expect("S", "")
		assert.T(t, now.Reported >= written && now.Reported <= now.Durable && now.Oldest == 500, now)
	})
	runAtSite(t, "damaged", func(t *testing.T, s *site) {
		s.prepareDiscard(true, 5000)
		s.damage()
		s.start()
		s.expectDiscarded()
	})
	for _, free := range []int64{0, 4096} { // for neither snapshot, and for the first one
		runAtSite(t, fmt.Sprint("free bytes: ", free), func(t *testing.T, s *site) {
			s.disk.SetCapacity(1 << 30)
			s.prepareDiscard(true, 500)
			s.disk.Fill(free)
			s.start()
			s.expect("A", "no space left")
			assert.T(t, errors.Is(s.stop(), syscall.ENOSPC))
			s.expectOldOrNew()
			s.disk.Unfill()
			s.start()
			s.expectDiscarded()
		})
	}
}

// expectOldOrNew checks that a node would find all of A in the journal, or S.
func (s *site) expectOldOrNew() {
	s.t.Helper()
	l, err := startOn(s.t, s.disk).LoadStore(memoryDir, store.Config{})
	assert.Equal(s.t, nil, err)
	x, _ := l.Store.View().Get("/x")
	assert.Equal(s.t, map[string]string{"A": "last of A", "S": ""}[l.Head.Id], string(x))
}

func TestPowerCutAtEachStepOfDiscard(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	changes := []memdisk.Op{memdisk.Write, memdisk.Sync, memdisk.Rename, memdisk.Remove}
	for _, c := range []struct {
		member bool
		first  int64
	}{{true, 500}, {true, 5000}, {false, 500}, {false, 5000}} {
		for step, more := int64(1), true; more && !t.Failed(); step++ {
			more = false
			runAtSite(t, fmt.Sprint(c, step), func(t *testing.T, s *site) {
				s.disk = memdisk.New(uint64(step))
				s.prepareDiscard(c.member, c.first)
				var steps atomic.Int64
				s.disk.Intercept(func(call memdisk.Call) error {
					if slices.Contains(changes, call.Op) && !strings.Contains(call.Path, "status") && steps.Add(1) == step {
						s.disk.CutPower()
					}
					return nil
				})
				s.start()
				time.Sleep(changeTimeWait + time.Millisecond)
				s.disk.Intercept(nil)
				more = steps.Load() >= step
				_ = s.stop() // it has lost its disk

				s.expectOldOrNew()
				assert.T(t, more || len(slices.Compact(s.discarded())) == 1, "want a cut at each step")
				s.start()
				s.expectDiscarded()
			})
		}
	}
}
