package writer

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/test/kit/testjournal"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// told is a slog.Handler that sends each message to a channel.
type told struct {
	slog.Handler
	records chan slog.Record
}

func newTold() told { return told{slog.DiscardHandler, make(chan slog.Record, 1000)} }

func (h told) Enabled(context.Context, slog.Level) bool { return true }

func (h told) Handle(_ context.Context, r slog.Record) error {
	h.records <- r
	return nil
}

// next returns the next line that says some text.
func (h told) next(t *testing.T, text string) slog.Record {
	t.Helper()
	late := time.After(time.Minute)
	for {
		select {
		case r := <-h.records:
			if strings.Contains(r.Message, text) {
				return r
			}
		case <-late:
			t.Fatal("nobody says: " + text)
		}
	}
}

// following has a tailer follow a node into a new folder, until the test ends.
func following(t *testing.T, addr string, log slog.Handler) *tailer {
	t.Helper()
	return followingWith(t, client.Config{}, addr, log)
}

// followingWith is following with other settings of the client.
func followingWith(t *testing.T, dialing client.Config, addr string, log slog.Handler) *tailer {
	t.Helper()
	dir := t.TempDir()
	j, err := journal.Open(dir, journal.Config{Log: slog.New(log)})
	assert.Equal(t, nil, err)
	cfg := &Config{Dir: dir, Addr: addr, Client: dialing, Log: slog.New(log)}
	f, err := newTailer(cfg, j)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, f.dial(t.Context(), cfg))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- f.run(ctx) }()
	t.Cleanup(func() {
		cancel()
		assert.Equal(t, nil, <-ended)
		assert.Equal(t, nil, errors.Join(f.c.Close(), j.Close()))
	})
	return f
}

// A cluster so busy that it forgets a revision before a snapshot of it is taken is asked for one
// again after a pause, which becomes longer; and no changes are said to be missing where nothing
// was there yet.
func TestBaseFails(t *testing.T) {
	n, addr, end, err := fakenode.ServeWith(store.Config{History: 10})
	assert.Equal(t, nil, err)
	defer end()
	n.Do(func() {
		err = n.Write(ctl.Name, "c")
		n.Rush = 2000
	})

	assert.Equal(t, nil, err)
	log := newTold()
	f := following(t, addr, log)
	first := log.next(t, "cannot begin with a snapshot").Time
	second := log.next(t, "cannot begin with a snapshot").Time
	h := f.state.get(time.Now())
	assert.T(t, h.Gaps == 0 && h.Durable == 0, h)
	n.Do(func() { n.Rush = 0 })
	third := log.next(t, "saved a snapshot of the cluster").Time
	assert.T(t, second.Sub(first) >= retryPause && third.Sub(second) >= 2*retryPause, second.Sub(first),
		third.Sub(second))
}

func TestBackoff(t *testing.T) {
	var b backoff
	for _, want := range []int{1, 2, 4, 8, 16, 30, 30} {
		b.double()
		assert.Equal(t, time.Duration(want)*time.Second, time.Duration(b))
	}
}

var errEnough = errors.New("enough")

// writing is a tailer that may write to a new journal after revision 1, and where it gets that
// from.
func writing(t *testing.T, every time.Duration) (*tailer, *changeQueue) {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	dir := t.TempDir()
	j, err := testjournal.NewMaker(dir)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { j.Close() })
	j.BeginWith(1)
	assert.Equal(t, nil, j.Err)
	return &tailer{
		dir:   dir,
		j:     j.Journal,
		state: newState("", ""),
		log:   log,
		every: every,
		fresh: make(chan struct{}, 1),
	}, newChangeQueue()
}

// A change after a time without any is durable at once. Those of a busy cluster do not cost a
// commit each.
func TestBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, q := writing(t, new(Config).commitPause())
		ended := make(chan error)
		go func() { ended <- (&committer{tailer: f, q: q}).run(t.Context()) }()
		const busy = 1000
		for rev := int64(2); rev < 2+busy; rev++ {
			r := &journal.Record{Rev: rev, Changes: []*journal.Change{{Path: "/a"}}}
			assert.Equal(t, nil, q.put(t.Context(), []*journal.Record{r}))
			if rev == 2 {
				synctest.Wait()
				assert.Equal(t, rev, f.state.durableRev())
			}
			time.Sleep(100 * time.Microsecond)
		}

		q.end(errEnough)
		assert.Equal(t, errEnough, <-ended)
		assert.Equal(t, int64(1+busy), f.j.Rev())
		commits := commitsOf(t, f.state.m)
		assert.T(t, commits > 10 && commits <= 22, commits) // in 100 ms
	})
}

// Records beyond the size of a commit go into the next one at once, and no commit is larger.
func TestLargeBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, q := writing(t, time.Minute)
		for rev := int64(2); rev < 2+20; rev++ {
			r := &journal.Record{Rev: rev, Changes: []*journal.Change{{Path: "/a", Value: make([]byte, 1<<20)}}}
			assert.Equal(t, nil, q.put(t.Context(), []*journal.Record{r}))
		}
		ended := make(chan error)
		go func() { ended <- (&committer{tailer: f, q: q}).run(t.Context()) }()
		synctest.Wait()
		assert.Equal(t, int64(21), f.state.durableRev())
		assert.Equal(t, 3, commitsOf(t, f.state.m))
		q.end(errEnough)
		assert.Equal(t, errEnough, <-ended)
	})
}

// commitsOf returns the number of commits in the metrics.
func commitsOf(t *testing.T, m *metrics) int {
	all, err := m.registry.Gather()
	assert.Equal(t, nil, err)
	for _, family := range all {
		if family.GetName() == namespace+"_commit_duration_seconds" {
			return int(family.GetMetric()[0].GetHistogram().GetSampleCount())
		}
	}
	t.Fatal("no such metric")
	return 0
}
