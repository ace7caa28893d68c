package store

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/worktest"
)

// readAsSignalled returns the events of a watch that is read only when Ready receives. It needs virtual
// time, in which the store has finished all background work once a minute has passed without a signal.
func readAsSignalled(t *testing.T, w *Watch) (events []Event) {
	for {
		select {
		case <-w.Ready():
			var err error
			events, err = w.Next(events, 100)
			assert.Equal(t, nil, err)
		case <-time.After(time.Minute):
			late, err := w.Next(nil, 100)
			assert.T(t, len(late) == 0 && err == nil && w.Quiet(), w.glob, late, err)
			return events
		}
	}
}

// A large deletion costs one search for each path, however many ordinary globs there are, and whether or
// not they match. The writer still stops at its budget.
func TestLargeDeletionKeepsTheIndex(t *testing.T) {
	testenv.SkipIfRace(t)
	const files, workers = 20_000, 100
	forms := []string{"/jobs/*/worker-%d", "/**/worker-%d", "/*/*/worker-%d/**", "/jobs/**/w*-%d", "/j*/???/worker-%d"}
	dir := "/jobs/old/" + strings.Repeat("x", 20)
	synctest.Test(t, func(t *testing.T) {
		s := storeOfFormat(t, Config{}, 1)
		s.Apply(nil, 2*neverGivenOut, nil)
		setAll(t, s, dir+"%06d/input", files)
		setAll(t, s, "/jobs/old/worker-%d", workers)
		first := s.View().Applied() + 1
		var watches []*Watch
		for i := range workers * len(forms) {
			watches = append(watches, openWatch(t, s, fmt.Sprintf(forms[i/workers], i%workers)))
		}

		got := make([][]Event, len(watches))
		steps := worktest.Estimate(func() {
			deleteDir(t, s, "/jobs/old")
			assert.T(t, !watches[0].Quiet())
			commit(t, s, overwrite("/jobs/new/worker-0"))
			for i, w := range watches {
				got[i] = readAsSignalled(t, w)
			}
		})
		assert.T(t, steps.Loop < stepsPerApply*3/2 && steps.All < files*(stepsPerChange+stepsPerByte*len(dir)), steps)
		assert.Equal(t, 2, len(got[0]))
		for i := 0; i < len(watches); i += workers / 2 {
			checkEvents(t, watches[i], first, got[i])
		}
	})
}

// Costly globs take neither an ordinary glob's place in the index, nor its steps, nor its turn.
func TestCostlyGlobsDelayNoOrdinaryGlob(t *testing.T) {
	s, rng := storeOfFormat(t, Config{}, 1), rand.New(rand.NewPCG(5, 6))
	var costly, ordinary *Watch
	for i := range 200 {
		costly = openWatch(t, s, fmt.Sprintf("/app/*%s-%d", wildcards(rng, 20), i))
		ordinary = openWatch(t, s, fmt.Sprintf("/app/*/worker-%d", i))
	}
	commit(t, s, overwrite("/app/"+strings.Repeat("x", 1000)+"/worker-199"))
	assert.T(t, s.watchers.hasDeferred.Load() && ordinary.deferred.Load() == nil)
	assert.Equal(t, 1, len(drain(t, ordinary, 10)))

	setAll(t, s, "/app/"+strings.Repeat("x", 50)+"%d/worker-199", 2*maxFound) // the watch has to search for these
	costly.lane().turn.Lock()
	defer costly.lane().turn.Unlock()
	assert.Equal(t, 2*maxFound, len(drain(t, ordinary, 1000)))
}

// Globs with a long common part exceed the budget for comparisons. That defers only the compared ones.
func TestLongCommonPartKeepsTheIndex(t *testing.T) {
	s, common := storeOfFormat(t, Config{}, 1), strings.Repeat("x", 110)
	for i := range 1000 {
		openWatch(t, s, fmt.Sprintf("/*/%s/%d", common, i))
	}
	openWatch(t, s, "/*/"+common+"**/a")
	openWatch(t, s, "/**/a")
	commit(t, s, overwrite("/jobs/"+common+"/7"))
	s.watchers.mu.Lock()
	defer s.watchers.mu.Unlock()
	assert.T(t, len(s.watchers.index.deferred) < len(common), len(s.watchers.index.deferred))
}

// slowLane opens watches that make each change of the returned path cost their lane most of its budget, so
// that n such changes exceed stepsPerApply. No group is deferred.
func slowLane(t *testing.T, s *Store) (path string, n int) {
	for i := range 16 {
		openWatch(t, s, "/slow/*"+strings.Repeat("x", i)+"-")
	}
	path = "/slow/" + strings.Repeat("x", 4000)
	return path, stepsPerApply / (stepsPerByte * 5 / 8 * len(path))
}

// applySets sets the paths in one Apply, each at a revision of its own.
func applySets(s *Store, paths []string) {
	var entries []Entry
	for i, path := range paths {
		entries = append(entries, Entry{s.View().Applied() + 1 + int64(i), set(path)})
	}
	s.Apply(entries, entries[len(entries)-1].Seqn, nil)
}

// While their lane falls behind and catches up, watches get each change and renewal once, and in order.
func TestLaneModel(t *testing.T) {
	testenv.SkipIfRace(t)
	synctest.Test(t, func(t *testing.T) {
		s, rng := storeOfFormat(t, Config{}, RenewalsFormat), rand.New(rand.NewPCG(7, 8))
		session := ctl.Sessions + "/s7"
		commit(t, s, overwrite(session))
		s.Apply(nil, 2*neverGivenOut, nil)
		slow, n := slowLane(t, s)
		watches, first, got := []*Watch{}, map[*Watch]int64{}, map[*Watch][]Event{}
		wasBehind, wasBack := false, false
		for round := range 60 {
			if round%5 == 0 {
				w := openWatch(t, s, []string{"/*/*7", "/d/*1*", "/ctl/*/s7", "/?/2??"}[len(watches)%4])
				watches, first[w] = append(watches, w), s.View().Applied()+1
			}
			switch rng.IntN(4) {
			case 0:
				setAll(t, s, "/d/%d", rng.IntN(1000))
			case 1:
				deleteDir(t, s, "/d")
			default:
				commit(t, s, overwrite(session))
			}
			if round%20 == 0 {
				var paths []string
				for i := range n {
					paths = append(paths, slow, session, fmt.Sprint("/d/", i))
				}
				applySets(s, paths)
			}
			isBehind := watches[0].lane().isBehind.Load()
			wasBehind, wasBack = wasBehind || isBehind, wasBack || wasBehind && !isBehind
			time.Sleep(time.Duration(rng.IntN(3)) * matcherRest)
			w := watches[rng.IntN(len(watches))]
			got[w], _ = w.Next(got[w], 1+rng.IntN(100))
		}
		assert.T(t, wasBehind && wasBack, wasBehind)
		for _, w := range watches {
			checkEvents(t, w, first[w], append(got[w], readAsSignalled(t, w)...))
		}
	})
}

// A lane that falls off the history ends its watches, and serves new ones.
func TestLaneFallsOffTheHistory(t *testing.T) {
	testenv.SkipIfRace(t)
	synctest.Test(t, func(t *testing.T) {
		s := storeOfFormat(t, Config{History: 100}, 1)
		slow, n := slowLane(t, s)
		missing, free := openWatch(t, s, "/*/missed"), openWatch(t, s, "/e/*")
		applySets(s, strings.Fields(strings.Repeat(slow+" ", n)))
		commit(t, s, overwrite("/d/missed"))
		for range 200 {
			commit(t, s, overwrite("/d/other"))
		}
		later := openWatch(t, s, "/*/later")
		commit(t, s, overwrite("/e/later"))
		assert.Equal(t, 1, len(drain(t, free, 10)))

		assert.Equal(t, 1, len(readAsSignalled(t, later)))
		_, err := missing.Next(nil, 10)
		assert.T(t, errors.Is(err, ErrTooLate), err)
	})
}
