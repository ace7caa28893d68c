package client

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// goroutinesIn is how many goroutines are in a function of this package.
func goroutinesIn(function string) int {
	buf := make([]byte, 16<<20)
	return strings.Count(string(buf[:runtime.Stack(buf, true)]), "client."+function+"(0x")
}

// A program gives its locks up by the context of its request, which has ended by then. That works,
// in the background, and costs nothing once the file is gone.
func TestUnlockWithEndedContextLeavesNothing(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		s := newSession(t, c)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		for i := range 20 {
			l, err := s.Lock(shortContext(t), fmt.Sprint("/l/", i))
			assert.Equal(t, nil, err)
			_ = l.Unlock(ended)
		}

		poll.Until(t, "all files are gone", func() bool { return !nodes[0].isDir("/l") })
		poll.Until(t, "nobody is about them any more", func() bool {
			return s.wantedEntries() == 0 && goroutinesIn("(*Session).deleteUntilGone") == 0
		})
		assert.Equal(t, 0, goroutinesIn("(*Session).followFiles"), "no directory is swept")
	})
}

// wantedEntries is how many places a session has.
func (s *Session) wantedEntries() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.entries)
}

func (r *testNode) isDir(path string) bool {
	_, rev := r.Store.View().Get(path)
	return rev == Dir
}

// And it does not cost the session, however often it is done.
func TestUnlockWithEndedContextKeepsSession(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := clusterWithLease(t, 1, "6s")
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		s := newSession(t, c)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		for i := range 1100 {
			l, err := s.Lock(shortContext(t), fmt.Sprint("/l/", i%7))
			assert.Equal(t, nil, err, i)
			_ = l.Unlock(ended)
		}
		awaitRenewals(t, nodes[0], s, 3)
	})
}

// A session takes as many locks as leave it the streams that it needs, and says so.
func TestManyLocksKeepSession(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := clusterWithLease(t, 1, "6s")
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		s := newSession(t, c)
		var held []*Lock
		for i := range MaxLocks {
			l, err := s.Lock(shortContext(t), fmt.Sprint("/l/", i))
			assert.Equal(t, nil, err, i)
			held = append(held, l)
		}

		_, err := s.Lock(shortContext(t), "/more")
		assert.T(t, errors.Is(err, ErrTooManyLocks), err)
		_, err = c.Barrier("/more").Hold(shortContext(t), s)
		assert.T(t, errors.Is(err, ErrTooManyLocks), err)
		awaitRenewals(t, nodes[0], s, 3)
		assert.Equal(t, nil, held[0].Unlock(shortContext(t)))
		_, err = s.Lock(shortContext(t), "/more")
		assert.Equal(t, nil, err)
	})
}

// A directory in which an outcome was unknown is swept for as long as the session lives; of many
// the latest are.
func TestSweepIsBounded(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		s := newSession(t, c)
		late := func(dir string) *queueEntry {
			p := &queueEntry{session: s, dir: dir, file: File{Path: s.entryPrefix(dir) + "late"}}
			assert.Equal(t, nil, s.addEntry(p.file.Path))
			return p
		}

		for i := range 2 * maxSwept {
			for range 2 {
				late(fmt.Sprint("/l/", i)).abandon()
			}
		}

		poll.Until(t, "nothing is left of them", func() bool { return s.wantedEntries() == 0 })
		poll.Until(t, "the latest are swept", func() bool {
			return goroutinesIn("(*Session).followFiles") == maxSwept
		})
		p := late(fmt.Sprint("/l/", 2*maxSwept-1))
		p.deleteInBackground()
		poll.Until(t, "it is gone", func() bool { return s.wantedEntries() == 0 })
		_, err := s.Set(shortContext(t), p.file.Path, Missing, nil)
		assert.Equal(t, nil, err)
		poll.Until(t, "it is deleted", func() bool { return !nodes[0].hasFile(p.file.Path) })
	})
}

// A lock that was lost because its file was overwritten does not block the queue.
func TestWrittenLockFileBlocksNobody(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		a, b := newSession(t, c), newSession(t, c)
		first, err := a.Lock(shortContext(t), "/l")
		assert.Equal(t, nil, err)
		_, err = c.Set(atOnce(t), first.Path(), Clobber, []byte("somebody"))
		assert.Equal(t, nil, err)
		waitForEnd(t, "the lock", first.Done())
		assert.T(t, errors.Is(first.Err(), ErrLockLost), first.Err())
		_, err = b.Lock(shortContext(t), "/l")
		assert.Equal(t, nil, err)
	})
}

// When many call TryLock for a free lock at the same time, one of them gets it.
func TestTryLockOfMany(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		s := newSession(t, c)
		var inside, won, lost atomic.Int64
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for range 50 {
					l, err := s.TryLock(shortContext(t), "/l")
					if errors.Is(err, ErrLocked) {
						lost.Add(1)
						continue
					}
					assert.Equal(t, nil, err)
					assert.Equal(t, int64(1), inside.Add(1))
					won.Add(1)
					inside.Add(-1)
					assert.Equal(t, nil, l.Unlock(shortContext(t)))
				}
			})
		}
		wg.Wait()
		t.Logf("won %d, lost %d", won.Load(), lost.Load())
		assert.Equal(t, 0, nodes[0].countWaiting("/l"))
	})
}
