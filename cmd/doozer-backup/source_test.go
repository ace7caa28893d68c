package main

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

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
