package server

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
)

// sleeper is a streamTask that calls a function, and then sleeps.
type sleeper func()

func (f sleeper) resume(context.Context) error { f(); return errAsleep }
func (sleeper) cleanUp()                       {}

// newSleeper returns a sleeping stream of srv that calls f each time it is resumed.
func newSleeper(srv *Server, f sleeper) *stream {
	s := &stream{conn: &conn{srv: srv}, task: f, ctx: context.Background()}
	s.trySleep()
	return s
}

// Streams that block do not delay the streams behind them, and few workers remain afterwards.
func TestBlockedStreamsDelayNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := new(Server)
		srv.workers.keepIdle(true)
		defer srv.workers.keepIdle(false) // synctest fails the test if a worker remains
		for range 2 {                     // the second round begins with idle workers
			var running sync.WaitGroup
			running.Add(1000)
			for range 1000 {
				newSleeper(srv, func() { running.Done(); running.Wait() }).wake()
			}
			running.Wait()
			synctest.Wait()
			assert.Equal(t, runtime.GOMAXPROCS(0)+1, srv.workers.idle)
		}
	})
}

// Any number of wake-ups during a run cause one further run, after it.
func TestStreamIsWokenWhileItRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runs, proceed := 0, make(chan struct{})
		s := newSleeper(new(Server), func() { runs++; <-proceed })
		for range 3 {
			s.wake()
			synctest.Wait()
		}
		assert.Equal(t, 1, runs)
		close(proceed)
		synctest.Wait()
		assert.Equal(t, 2, runs)
	})
}

// Watches have no goroutine while they wait for a change, or for the disks. CANCEL ends them in both states.
func TestSleepingWatchesHaveNoGoroutine(t *testing.T) {
	const each = 200
	h := startWithJournal(t, nil)
	h.node.write(t, set(t, ctl.Durable, "true"))
	h.save(t, 3)
	c := dial(t, h)
	c.expectQuiet() // revision 5
	before := runtime.NumGoroutine()
	areAsleep := func() bool { return runtime.NumGoroutine() < before+runtime.GOMAXPROCS(0)+each/2 }

	want := make(map[string]bool)
	for i := range int32(each) {
		c.send(a(watch).tag(i).path("/a").rev(6), a(wait).tag(each+i).path("/a").rev(6))
		if i > 1 {
			want[fmt.Sprintf(`tag %d flags 5 rev 6 path /a value "new"`, i)] = true
			want[fmt.Sprintf(`tag %d flags 4 rev 6 path /a value "new"`, each+i)] = true
		}
	}
	cancelBoth := func(i int32) {
		c.send(a(cancel).tag(1000).otherTag(i), a(cancel).tag(1001).otherTag(each+i))
		c.expect("tag 1000 flags 3", "tag 1001 flags 3")
	}
	cancelBoth(0)
	poll.Until(t, "the watches wait for a change", areAsleep)
	h.node.write(t, set(t, "/a", "new")) // revision 6
	cancelBoth(1)
	poll.Until(t, "the watches wait for the disks", areAsleep)

	h.save(t, 6)
	got := make(map[string]bool)
	for range want {
		got[show(c.recv())] = true
	}
	assert.Equal(t, want, got)
	for served := range h.conns() {
		poll.Until(t, "only the open watches remain", func() bool { return served.freeRequests() == served.cfg.MaxOutstanding-(each-2) })
	}
}
