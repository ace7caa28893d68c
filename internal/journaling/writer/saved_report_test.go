package writer

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/journal"
)

func changes(paths ...string) []*journal.Record {
	r := &journal.Record{Rev: 1}
	for _, path := range paths {
		r.Changes = append(r.Changes, &journal.Change{Path: path})
	}
	return []*journal.Record{r}
}

func TestIsRoutine(t *testing.T) {
	pulse, saved := ctl.NodeFile("N", ctl.Applied), ctl.Saved+"/J"
	assert.T(t, isRoutine(changes(pulse)))
	assert.T(t, isRoutine(changes(saved, pulse, ctl.Backups+"/a")))
	assert.T(t, !isUrgent(changes(saved, pulse, "/a")))
	for _, path := range []string{
		"/a",
		ctl.Journals,
		ctl.Begun,
		ctl.SlotFile("0"),
		ctl.NodeFile("N", ctl.Leaving),
		ctl.NodeFile("N", ctl.Journal),
	} {
		assert.T(t, !isRoutine(changes(pulse, path)), path)
		assert.Equal(t, path != "/a", isUrgent(changes("/a", pulse, path)), path)
	}
}

// Urgent changes are reported in the tree at once. Other changes are reported at most once a
// second, and the last one is not forgotten.
func TestWhenReportsAreDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSavedReport("J")
		last := time.Now()
		due := func() time.Duration {
			begun := time.Now()
			assert.T(t, s.awaitReport(t.Context(), last))
			last = time.Now()
			rev, cluster, _ := s.take()
			s.setReported(rev, cluster)
			return last.Sub(begun)
		}

		s.setRev(10, "A", true)
		assert.Equal(t, time.Duration(0), due())
		s.setRev(11, "A", false)
		assert.Equal(t, treePace, due())
		s.setRev(12, "A", false)
		s.setRev(13, "A", true)
		assert.Equal(t, time.Duration(0), due())
		assert.Equal(t, int64(13), s.reportedRev())
		go func() {
			time.Sleep(100 * time.Millisecond)
			s.setRev(5, "B", true) // a lower revision of another cluster
		}()

		assert.Equal(t, 100*time.Millisecond, due())
		s.setRev(6, "B", false)
		s.hurry()
		assert.Equal(t, time.Duration(0), due())
	})
}

// Routine changes wait for their commit, unless another change comes.
func TestRoutineChangesWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, q := writing(t, 0)
		f.saved = newSavedReport("J")
		told := int64(0)
		f.saved.tell = func(rev int64, _ string) { told = rev }
		w, ended := f.newCommitter(q, nil), make(chan error)
		go func() { ended <- w.run(t.Context()) }()
		put := func(rev int64, path string) {
			recs := changes(path)
			recs[0].Rev = rev
			assert.Equal(t, nil, q.put(t.Context(), recs))
			synctest.Wait()
		}

		durable := func(rev int64) { assert.Equal(t, rev, f.state.durableRev()) }
		put(2, "/a")
		durable(2)
		assert.Equal(t, int64(2), told)
		time.Sleep(time.Second)
		put(3, ctl.Saved+"/K")
		put(4, ctl.Saved+"/L")
		durable(2)
		time.Sleep(routineWait)
		synctest.Wait()
		durable(4)
		assert.Equal(t, int64(2), told)
		time.Sleep(time.Millisecond) // after the pause between two commits
		put(5, ctl.Saved+"/K")
		durable(4)
		put(6, "/a")
		durable(6)
		assert.Equal(t, int64(6), told)
		q.end(errEnough)
		assert.Equal(t, errEnough, <-ended)
	})
}

// Renewals share commits, and cause no report in the tree. The begin and the end of a session are
// committed at once.
func TestRenewalsShareCommits(t *testing.T) {
	session := func(c *journal.Change) []*journal.Record {
		c.Path = ctl.Sessions + "/s"
		return []*journal.Record{{Rev: 1, Changes: []*journal.Change{c}}}
	}
	for _, c := range []struct {
		recs []*journal.Record
		want time.Duration
	}{
		{session(&journal.Change{Writes: 2}), renewalWait},
		{session(&journal.Change{Writes: 1}), 0},
		{session(&journal.Change{}), 0}, // the tree does not count writes
		{session(&journal.Change{Writes: 2, Del: true}), 0},
		{changes(ctl.Links + "/a"), 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := newChangeQueue()
			q.wait = newSavedReport("J").mayWait
			begun := time.Now()
			assert.Equal(t, nil, q.put(t.Context(), changes(ctl.NodeFile("N", ctl.Applied))))
			assert.Equal(t, nil, q.put(t.Context(), c.recs))
			<-q.some
			assert.Equal(t, c.want, time.Since(begun))
			assert.T(t, !isUrgent(c.recs))
		})
	}
}
