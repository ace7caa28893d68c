package past

import (
	"maps"
	"math"
	"sync"
	"time"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// timeIndex lets the search for a time skip most of the history. Clocks can be wrong, so the times are
// not sorted, and a binary search would not do. The index divides the history into runs of revisions, and
// remembers a summary of each run that a search has read. The zero value is ready for use.
type timeIndex struct {
	mu     sync.Mutex
	runs   map[int64]runSummary // the key is the newest revision of the run
	pruned int                  // the number of runs that the latest pruning has left
}

// runSpacing sets the boundaries of runs: each revision that has changes and is a multiple of runSpacing is
// the newest one of a run. It is a prime, so that a regular pattern of renewals, which are not in the
// history, rarely takes all such revisions.
const runSpacing = 61

// runSummary describes the timestamps of one run.
type runSummary struct {
	earliest int64            // the lowest time, in nanoseconds since 1970; math.MaxInt64 if no revision has a time
	pulses   []origin.RevTime // the newest origin.Witnesses pulses of the run, the newest first
	previous int64            // the newest revision of the run before this one
}

// findRev returns the revision that the tree had at a time, or 0 if the history of a view does not go back
// so far. The result is that of origin.RevAt for the whole history.
//
// The result is nearly always the highest revision whose time is not after at. Only the pulses before that
// candidate can refute it, so the search takes just these from known runs. After a refutation it reads all revisions.
func (x *timeIndex) findRev(v store.View, at time.Time) int64 {
	var candidate int64
	isLater := func(nanos int64) bool { return time.Unix(0, nanos).After(at) }
	found := origin.RevAt(func(yield func(origin.RevTime) bool) {
		for rev := v.Applied(); rev > 0; {
			run, isKnown := x.findRun(rev)
			switch {
			case isKnown && candidate == 0 && isLater(run.earliest):
				rev = run.previous
			case isKnown && candidate != 0:
				for _, pulse := range run.pulses {
					if !yield(pulse) {
						return
					}
				}
				rev = run.previous
			default:
				rev = x.readRun(v, rev, func(revTime origin.RevTime) bool {
					if candidate == 0 && revTime.Time != 0 && !isLater(revTime.Time) {
						candidate = revTime.Rev
					}
					return yield(revTime)
				})
			}
		}
	}, at)
	if found == candidate {
		return found
	}
	return origin.RevAt(revTimesBackward(v, candidate), at)
}

// findRun returns the summary of the run whose newest revision is given, if a search has read that run.
func (x *timeIndex) findRun(newest int64) (run runSummary, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	run, ok = x.runs[newest]
	return run, ok
}

// readRun yields the timestamps from revision newest back to the beginning of its run. It returns the newest
// revision of the run before, or 0 if there is none, or if yield has returned false.
func (x *timeIndex) readRun(v store.View, newest int64, yield func(origin.RevTime) bool) int64 {
	run := runSummary{earliest: math.MaxInt64}
	for revTime := range revTimesBackward(v, newest) {
		if revTime.Rev < newest && revTime.Rev%runSpacing == 0 {
			run.previous = revTime.Rev
			break
		}
		if !yield(revTime) {
			return 0
		}
		if revTime.Time == 0 {
			continue
		}
		run.earliest = min(run.earliest, revTime.Time)
		if revTime.Pulse && len(run.pulses) < origin.Witnesses {
			run.pulses = append(run.pulses, revTime)
		}
	}
	if run.previous > 0 && newest%runSpacing == 0 {
		x.addRun(newest, run, firstRev(v))
	}
	return run.previous
}

// addRun remembers a whole run. Each time that the index has doubled, it forgets the runs up to floor, which
// have left the history.
func (x *timeIndex) addRun(newest int64, run runSummary, floor int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.runs == nil {
		x.runs = make(map[int64]runSummary)
	}
	if x.runs[newest] = run; len(x.runs) > 2*x.pruned {
		maps.DeleteFunc(x.runs, func(rev int64, _ runSummary) bool { return rev <= floor })
		x.pruned = len(x.runs)
	}
}
