package bootstrap

import (
	"os"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// A journal that was put in the place of another one is offered with its own id. With the other
// one's id, its cluster would count on data that is gone.
func TestJournalIsReplaced(t *testing.T) {
	dir := t.TempDir() + "/j"
	old, err := journal.CreateID(dir, 0)
	assert.Equal(t, nil, err)
	h := &journal.Head{Cluster: "c", Id: "A", Rev: 10}
	assert.Equal(t, nil, journal.SaveSnapshot(journal.SnapshotPath(dir, 10), h, func(func(store.File, error) bool) {}))
	wake := make(chan struct{}, 1)
	r := &offerReader{cfg: &Config{Recover: dir}, cluster: "c", wake: wake}
	await := func(id string, data bool) {
		t.Helper()
		for late := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
			state := r.update(t.Context())
			if o := r.current; state.waitFor == "" && o != nil {
				assert.Equal(t, id, o.journal)
				assert.Equal(t, data, o.tree != nil)
				return
			}
			assert.T(t, time.Now().Before(late), state)
		}
	}

	await(old, true)
	assert.Equal(t, nil, os.Rename(dir, dir+"-old"))
	assert.NotEqual(t, "", r.update(t.Context()).waitFor)
	next, err := journal.CreateID(dir, 0)
	assert.Equal(t, nil, err)
	await(next, false)
}
