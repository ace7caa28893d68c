package main

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/journaling/status"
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
			a, err := readUpTo(dir, rev, time.Time{})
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

func TestTimeDuringRestGivesNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, begun := t.TempDir(), time.Now()
		w, err := testjournal.NewMaker(dir)
		assert.Equal(t, nil, err)
		write := func(rev int64) {
			record := &journal.Record{Rev: rev, Time: time.Now().UnixNano(), Changes: []*journal.Change{{Path: "/a"}}}
			assert.Equal(t, nil, errors.Join(w.Err, w.Append(record), w.Commit()))
		}
		warns := func(at time.Time) bool {
			var errs strings.Builder
			e := &env{out: cli.NewLineWriter(io.Discard), errs: &errs, source: source{dir: dir, at: at}}
			a, err := e.openArchive()
			assert.Equal(t, nil, err)
			_, err = e.findRev(t.Context(), a)
			assert.Equal(t, nil, err)
			return strings.Contains(errs.String(), "is after the journal's last change")
		}

		assert.Equal(t, nil, w.Begin("local", "ID", 100))
		write(101)
		time.Sleep(2 * time.Second)
		written := make(chan struct{})
		time.AfterFunc(status.IdleSyncEvery-2*time.Second, func() {
			defer close(written)
			write(102)
		})
		assert.T(t, !warns(begun.Add(time.Second)), "the journal rests")
		<-written
		assert.T(t, warns(time.Now().Add(time.Second)), "that time has not come yet")
		time.Sleep(2 * time.Second)
		assert.T(t, warns(time.Now().Add(-time.Second)), "the journal has just been cut off")

		time.Sleep(time.Second)
		w.Close()
		assert.T(t, warns(time.Now()), "the journal has stopped")
	})
}
