package bootstrap

import (
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/proto"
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

func TestShortenedHistoryIsLoggedAtARestart(t *testing.T) {
	dir := t.TempDir() + "/j"
	_, err := journal.CreateID(dir, 0)
	assert.Equal(t, nil, err)
	for _, rev := range []int64{10, 20} { // the changes between them are missing
		h := &journal.Head{Cluster: "c", Id: "A", Rev: rev}
		err := journal.SaveSnapshot(journal.SnapshotPath(dir, rev), h, func(func(store.File, error) bool) {})
		assert.Equal(t, nil, err)
	}

	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		cfg := &Config{Recover: dir, Log: slog.New(slog.NewTextHandler(&log, nil))}
		s := &seeker{cfg: cfg, reader: &offerReader{cfg: cfg, cluster: "c"}}
		s.reader.update(t.Context())
		round := []seedReply{{Addr: "a", Offer: &proto.Offer{FirstKept: 1, Highest: 30}}}
		s.prepareOwnTree(t.Context(), []string{"a"}, round)
		assert.Equal(t, 1, strings.Count(log.String(), "of no use for the history"), log.String())
	})
}
