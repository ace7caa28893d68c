package bootstrap

import (
	"context"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/memdisk"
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
			if o := r.current; state.state == journalReady && o != nil {
				assert.Equal(t, id, o.journal)
				assert.Equal(t, data, o.tree != nil)
				return
			}
			assert.T(t, time.Now().Before(late), state)
		}
	}

	await(old, true)
	assert.Equal(t, nil, os.Rename(dir, dir+"-old"))
	assert.T(t, !r.update(t.Context()).state.hasOffer())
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
		assert.Equal(t, 1, strings.Count(log.String(), "unusable for the history"), log.String())
	})
}

// An intact journal is not loaded again. One that cannot be read is, and the less
// often the longer that takes.
func TestRetriesAreCheap(t *testing.T) {
	for _, c := range []struct {
		name  string
		err   error         // of each read of the snapshot
		takes time.Duration // as if the first load had taken so long
		again bool          // it is loaded again within a minute
	}{
		{"intact", nil, 0, false},
		{"small and damaged", syscall.EIO, 0, true},
		{"large and damaged", syscall.EIO, 10 * time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			disk := memdisk.New(1)
			ctx, cancel := context.WithCancel(fsenv.With(t.Context(), disk.Start()))
			defer cancel()
			d := journal.DiskOf(ctx)
			_, err := d.CreateID("/j", 0)
			assert.Equal(t, nil, err)
			begun := store.File{Path: ctl.Begun, Value: []byte("A A 1"), Rev: 1}
			err = d.SaveSnapshotAs(journal.SnapshotPath("/j", 10), 0, &journal.Head{Cluster: "c", Id: "A", Rev: 10},
				func(yield func(store.File, error) bool) { yield(begun, nil) })
			assert.Equal(t, nil, err)
			var reads atomic.Int64
			disk.Intercept(func(call memdisk.Call) error {
				if call.Op != memdisk.Read || !strings.HasSuffix(call.Path, ".snap") {
					return nil
				}
				reads.Add(1)
				return c.err
			})

			r := &offerReader{cfg: &Config{Recover: "/j"}, cluster: "c"}
			for r.update(ctx); r.current == nil; r.update(ctx) {
				time.Sleep(maxSeekPause)
			}
			r.current.took, r.retry = c.takes, nil
			r.holdBack()
			reads.Store(0)
			for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(maxSeekPause) {
				r.update(ctx)
			}
			assert.Equal(t, c.again, reads.Load() > 0, c.name)
		})
	}
}
