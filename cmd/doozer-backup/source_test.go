package main

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/testjournal"
	"github.com/ha/doozer/journal"
)

func TestReadWaitsForRevisionOfRunningJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		w, err := testjournal.NewMaker(dir)
		assert.Equal(t, nil, err)
		w.BeginWith(100)
		expect := func(rev, end int64, wait time.Duration) {
			t.Helper()
			begun := time.Now()
			a, err := readUpTo(dir, rev)
			assert.Equal(t, nil, err)
			latest, err := a.Latest()
			assert.Equal(t, []any{nil, end, wait}, []any{err, latest, time.Since(begun).Round(time.Second)})
		}

		expect(100, 100, 0)
		committed := make(chan error)
		time.AfterFunc(2*time.Second, func() {
			w.Append(&journal.Record{Rev: 101, Changes: []*journal.Change{{Path: "/a"}}})
			committed <- w.Commit()
		})
		expect(101, 101, 2*time.Second)
		assert.Equal(t, nil, <-committed)
		expect(102, 101, revWait)
		w.Close()
		expect(102, 101, 0)
	})
}

func TestDiffWaitsForRevisionOfRunningJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		w, err := testjournal.NewMaker(dir)
		assert.Equal(t, nil, err)
		defer w.Close()
		w.BeginWith(100)
		committed := make(chan error, 1)
		time.AfterFunc(2*time.Second, func() {
			w.Append(&journal.Record{Rev: 101, Changes: []*journal.Change{{Path: "/late"}}})
			committed <- w.Commit()
		})

		var out strings.Builder
		e := &env{out: cli.NewLineWriter(&out), errs: io.Discard, source: source{dir: dir}}
		err = diffRevisions(t.Context(), e, []string{"100", "101"})
		assert.Equal(t, nil, errors.Join(err, <-committed, e.out.Flush()))
		assert.T(t, strings.HasPrefix(out.String(), "+ /late "), out.String())
	})
}

// A time counts as saved once the journal has a later change, or a running backup has found itself current.
func TestTimeNeedsProofThatItIsSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		w, err := testjournal.NewMaker(dir)
		assert.Equal(t, nil, err)
		write := func(rev int64) {
			record := &journal.Record{Rev: rev, Time: time.Now().UnixNano(), Changes: []*journal.Change{{Path: "/a"}}}
			assert.Equal(t, nil, errors.Join(w.Err, w.Append(record), w.Commit()))
		}
		poll := func(lag int64) {
			h := status.Journal{Durable: 102, ClusterRev: 102 + lag, LagRevs: lag, Polled: time.Now()}
			assert.Equal(t, nil, h.Save(fsenv.OS{}, dir))
		}
		// revOfNow returns the revision for the present time, or 0 for a refusal. meanwhile runs a little later.
		revOfNow := func(meanwhile func()) int64 {
			time.Sleep(time.Second)
			var later sync.WaitGroup
			defer later.Wait()
			later.Go(func() {
				time.Sleep(status.IdleSyncEvery)
				meanwhile()
			})
			e := &env{out: cli.NewLineWriter(io.Discard), errs: io.Discard, dir: dir, at: time.Now()}
			a, err := e.openArchive()
			assert.Equal(t, nil, err)
			rev, err := e.findRev(t.Context(), a)
			if errors.Is(err, journal.ErrMissing) {
				return 0
			}
			assert.Equal(t, nil, err)
			return rev
		}

		assert.Equal(t, nil, w.Begin("local", "ID", 100))
		write(101)
		assert.Equal(t, int64(101), revOfNow(func() { write(102) }), "a pulse follows")
		assert.Equal(t, int64(102), revOfNow(func() { poll(0) }), "the cluster has no pulses")
		assert.Equal(t, int64(0), revOfNow(func() {}), "the backup is cut off")
		assert.Equal(t, int64(0), revOfNow(func() { poll(1) }), "the backup lags")
		w.Close()
		assert.Equal(t, int64(0), revOfNow(func() {}), "the backup has stopped")
	})
}

// The node of this test writes no pulses.
func TestRunningBackupOfQuietClusterHasThePresent(t *testing.T) {
	n, addr := mustServe(t)
	n.Do(func() {
		n.Write(ctl.Name, "c")
		n.Write(ctl.ID, "ID")
		n.Write("/a", "saved")
	})
	dir := t.TempDir()
	running, stop := context.WithCancel(t.Context())
	var backup sync.WaitGroup
	defer backup.Wait()
	defer stop()
	backup.Go(func() { run(running, []string{"run", "-a", addr, "-d", dir}, nil, io.Discard, io.Discard) })
	for run(t.Context(), []string{"show", "-d", dir}, nil, io.Discard, io.Discard) != 0 {
		time.Sleep(20 * time.Millisecond)
	}

	var out strings.Builder
	export := []string{"export", "-d", dir, "-at", "0s"}
	assert.Equal(t, 0, run(t.Context(), export, nil, &out, &out), out.String())
	assert.T(t, strings.Contains(out.String(), `"value":"saved"`), out.String())
	stop()
	backup.Wait()
	assert.Equal(t, exitMissing, run(t.Context(), export, nil, &out, &out), out.String())
}
