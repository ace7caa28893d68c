package main

import (
	"log/slog"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

func TestCountCommits(t *testing.T) {
	dir := t.TempDir()
	j, err := journal.Open(dir, journal.Config{Log: slog.New(slog.DiscardHandler)})
	assert.Equal(t, nil, err)
	defer j.Close()
	assert.Equal(t, nil, j.Begin("c", "K", 1))
	head, none := &journal.Head{Cluster: "c", Id: "K", Rev: 1}, func(func(store.File, error) bool) {}
	assert.Equal(t, nil, journal.Disk{}.SaveSnapshotAs(journal.SnapshotPath(dir, 1), 0o600, head, none))
	j.Keep()

	for _, batch := range [][]int64{{2, 4}, {5, 6, 9}, {10}, {12, 20}, {21}} {
		for _, rev := range batch {
			assert.Equal(t, nil, j.Append(&journal.Record{Rev: rev, Time: rev, Changes: []*journal.Change{{Path: "/a"}}}))
		}
		assert.Equal(t, nil, j.Commit())
	}
	commits, err := countCommits([]string{dir}, time.Unix(0, 3), time.Unix(0, 15))
	assert.Equal(t, nil, err)
	assert.Equal(t, 3, commits)
}
