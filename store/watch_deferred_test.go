package store

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/work"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/worktest"
)

// openWatch begins a watch that ends with the test.
func openWatch(t *testing.T, s *Store, glob string) *Watch {
	w, err := s.Watch(mustGlob(t, glob), 0)
	assert.Equal(t, nil, err)
	t.Cleanup(w.Close)
	return w
}

// readUntilQuiet returns the events of a watch, until it is quiet.
func readUntilQuiet(t *testing.T, w *Watch) (events []Event) {
	poll.Until(t, "the watch is quiet", func() bool {
		var err error
		events, err = w.Next(events, 1<<20)
		assert.Equal(t, nil, err)
		return w.Quiet()
	})
	return events
}

// wildcards returns a random run of wildcards. Very many such runs fit the same path.
func wildcards(rng *rand.Rand, n int) (s string) {
	for range n {
		s += []string{"?", "*?"}[rng.IntN(2)]
	}
	return s
}

// Globs that fit every path for a long way cost the writer its budget once, and then nothing.
func TestCostlyGlobsLeaveTheWriter(t *testing.T) {
	const watches = 500
	for _, tail := range []string{"", strings.Repeat("*x", 1900)} {
		s, rng := storeOfFormat(t, Config{}, 1), rand.New(rand.NewPCG(1, 2))
		for i := range watches {
			openWatch(t, s, fmt.Sprintf("/app/%s%s-%d", wildcards(rng, 20), tail, i))
		}
		plain, other := openWatch(t, s, "/app/*"), openWatch(t, s, "/services/*/*")
		path := "/app/" + strings.Repeat("x", 4000)
		budget := stepsPerChange + stepsPerByte*len(path)

		for i := range 3 {
			steps := worktest.Measure(func() { commit(t, s, overwrite(path)) })
			assert.T(t, steps.Loop <= budget+work.Visit*(len(path)+3*watches), i, steps)
		}
		steps := worktest.Measure(func() { commit(t, s, overwrite("/app/y"), overwrite("/services/a/b")) })
		assert.T(t, steps.Loop < 2000, steps)
		assert.T(t, plain.deferred.Load() == nil && other.deferred.Load() == nil)
		assert.Equal(t, [2]int{4, 1}, [2]int{len(drain(t, plain, 10)), len(drain(t, other, 10))})
	}
}

// openDeferred begins a watch of the long names in /d that begin with "ok". A change of such a file, and
// other watches that are closed again, then make the writer defer it.
func openDeferred(t *testing.T, s *Store, from int64) *Watch {
	for i := range 100 {
		defer openWatch(t, s, "/d/ok*"+strings.Repeat("?*", i+1)+"-").Close()
	}
	w, err := s.Watch(mustGlob(t, "/d/ok*"+strings.Repeat("?*", 200)), from)
	assert.Equal(t, nil, err)
	t.Cleanup(w.Close)
	commit(t, s, overwrite("/d/ok"+strings.Repeat("x", 1000)))
	assert.T(t, w.deferred.Load() != nil)
	return w
}

// A deferred watch misses nothing, is not quiet while the matcher is behind, and returns to the writer.
func TestDeferredWatchReturns(t *testing.T) {
	s := storeOfFormat(t, Config{}, 1)
	w := openDeferred(t, s, 0)
	assert.Equal(t, 1, len(readUntilQuiet(t, w)))

	match := overwrite("/d/ok" + strings.Repeat("y", 200))
	for range 50 {
		commit(t, s, match)
		assert.Equal(t, 1, len(readUntilQuiet(t, w)))
	}
	setAll(t, s, "/other/%d", deferredFor)
	poll.Until(t, "the watch has returned", func() bool { return w.deferred.Load() == nil })
	commit(t, s, match)
	assert.Equal(t, 1, len(drain(t, w, 10)))

	w.Close()
	commit(t, s, match)
	poll.Until(t, "the matcher has no groups", func() bool { return !s.watchers.hasDeferred.Load() })
	assert.T(t, s.watchers.index.empty() && len(s.watchers.index.deferred) == 0)
}

// checkEvents compares what a watch has returned with the changes and renewals since revision first.
func checkEvents(t *testing.T, w *Watch, first int64, got []Event) {
	t.Helper()
	all, err := w.store.Watch(mustGlob(t, "/**"), first)
	assert.Equal(t, nil, err)
	defer all.Close()
	want := slices.DeleteFunc(drain(t, all, 1<<20), func(ev Event) bool { return !w.glob.Match(ev.Path) })
	for k := range want {
		want[k].More = k+1 < len(want) && want[k+1].Seqn == want[k].Seqn
	}
	assert.T(t, slices.EqualFunc(want, got, func(a, b Event) bool {
		return a.Seqn == b.Seqn && a.Path == b.Path && a.More == b.More
	}), w.glob, len(want), len(got))
}

// Watches that are deferred and return while they are read get each change and renewal once, and in order.
func TestDeferredWatchModel(t *testing.T) {
	s, rng := storeOfFormat(t, Config{}, RenewalsFormat), rand.New(rand.NewPCG(3, 4))
	session := overwrite(ctl.Sessions + "/" + strings.Repeat("x", 30) + "7")
	commit(t, s, session)
	s.Apply(nil, 2*neverGivenOut, nil)
	first := s.View().Applied() + 1

	var watches []*Watch
	for i := range 120 {
		watches = append(watches, openWatch(t, s, fmt.Sprintf("/**%s*%d", wildcards(rng, 12), i%10)))
	}
	got, written := make([][]Event, len(watches)), make(chan struct{})
	var readers sync.WaitGroup
	for i, w := range watches[:len(watches)/2] {
		readers.Go(func() {
			for {
				select {
				case <-w.Ready():
					got[i], _ = w.Next(got[i], 1+5*i)
				case <-written:
					return
				}
			}
		})
	}

	wasDeferred := false
	for range 150 {
		switch rng.IntN(10) {
		case 0:
			setAll(t, s, "/d/xxxxxxxxxxxx%d", rng.IntN(300))
		case 1:
			deleteDir(t, s, "/d")
		case 2, 3, 4:
			commit(t, s, session)
		case 5:
			setAll(t, s, "/e/%d", 300)
		default:
			commit(t, s, overwrite(fmt.Sprint("/d/", strings.Repeat("x", rng.IntN(100)), rng.IntN(10))))
		}
		wasDeferred = wasDeferred || s.watchers.hasDeferred.Load()
	}
	close(written)
	readers.Wait()
	assert.T(t, wasDeferred && len(s.now.Load().hist.renewals.entries) > 0)
	for i, w := range watches {
		checkEvents(t, w, first, append(got[i], readUntilQuiet(t, w)...))
	}
}

// A deferred watch that waits for a later revision outlasts the replacement of the tree.
func TestDeferredWatchOfTheFuture(t *testing.T) {
	s := storeOfFormat(t, Config{}, 1)
	w := openDeferred(t, s, 2*neverGivenOut)
	next, err := s.Successor(neverGivenOut, neverGivenOut, slices.Values([]File{{Path: ctl.Format, Value: []byte("1"), Rev: 1}}))
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, s.Replace(next))
	s.Apply(nil, 2*neverGivenOut, nil)
	commit(t, s, overwrite("/d/ok"+strings.Repeat("y", 200)))
	assert.Equal(t, 1, len(readUntilQuiet(t, w)))
}

// One Apply notifies a bounded number of watches, however many changes it has.
func TestCrowdSearchesForItself(t *testing.T) {
	s := storeOfFormat(t, Config{}, RenewalsFormat)
	session := ctl.Sessions + "/s"
	commit(t, s, overwrite(session))
	s.Apply(nil, 2*neverGivenOut, nil)
	first := s.View().Applied() + 1
	watches := append(watchAll(t, s, "/**", 2000), openWatch(t, s, "/d/7"), openWatch(t, s, "/**9"), openWatch(t, s, session))

	var entries []Entry
	for i := range 2000 {
		path := fmt.Sprint("/d/", i%50)
		if i%7 == 0 {
			path = session
		}
		entries = append(entries, Entry{first + int64(i), set(path)})
	}
	steps := worktest.Measure(func() { s.Apply(entries, entries[len(entries)-1].Seqn, nil) })
	assert.T(t, steps.Loop < work.Visit*maxNotified*5/4, steps)
	commit(t, s, overwrite("/d/7"))
	for _, w := range watches[len(watches)-4:] {
		checkEvents(t, w, first, drain(t, w, 100))
	}
}

// A long search of the history ends after one turn if its reader has left.
func TestSearchOfHistoryEndsWithItsReader(t *testing.T) {
	s := storeOfFormat(t, Config{}, 1)
	s.Apply(nil, 2*neverGivenOut, nil)
	setAll(t, s, "/d/%d"+strings.Repeat("x", 4000), 100)
	w, err := s.Watch(mustGlob(t, "/d/"+strings.Repeat("*x", 1900)+"-"), 2*neverGivenOut)
	assert.Equal(t, nil, err)
	ctx, leave := context.WithCancel(t.Context())
	w.EndWith(ctx)

	total := 0
	stop := work.Observe(func(steps int) { total += steps; leave() })
	_, err = w.Next(nil, 10)
	stop()
	assert.T(t, errors.Is(err, context.Canceled) && total <= MaxPath*(MaxPath/64+1), err, total)
	w.Close()
	assert.T(t, s.watchers.index.empty() && w.lane().turn.TryLock())
}
