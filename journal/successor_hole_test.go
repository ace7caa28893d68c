package journal

import (
	"log/slog"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// Readers stop at a hole before later records. So a journal that has such records cannot continue
// with another cluster, which would never fill the hole.
func TestNoSuccessorBeforeHole(t *testing.T) {
	dir := t.TempDir()
	cfg := Config{Log: slog.New(slog.DiscardHandler)}
	noFiles := func(func(store.File, error) bool) {}
	assert.Equal(t, nil, SaveSnapshot(SnapshotPath(dir, 100), &Head{Cluster: "c", Id: "A", Rev: 100}, noFiles))
	j, err := Open(dir, cfg)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, j.Begin("c", "A", 200))
	assert.Equal(t, nil, j.Append(&Record{Rev: 201, Changes: []*Change{{Path: "/x"}}}))
	assert.Equal(t, nil, j.Commit())
	assert.Equal(t, nil, j.Close())

	j, err = Open(dir, cfg)
	assert.Equal(t, nil, err)
	defer j.Close()
	assert.Equal(t, int64(100), j.Rev())
	err = j.Append(&Record{Rev: 5000, Id: "B", Changes: []*Change{{Path: "/ctl/id", Value: []byte("B")}}})
	assert.T(t, err != nil, "want the record of the successor to be refused")
}
