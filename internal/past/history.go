package past

import (
	"cmp"
	"iter"
	"sort"
	"time"

	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/store"
)

// findRev returns the revision that the tree had at a time, or 0 if the history of a view does not
// go back so far.
func findRev(v store.View, at time.Time) int64 { return origin.RevAt(stampsBackward(v), at) }

// stampsBackward yields each revision in the history of a view with its time, the newest first.
func stampsBackward(v store.View) iter.Seq[origin.Stamp] {
	return func(yield func(origin.Stamp) bool) {
		for before := v.Applied() + 1; before > 0; {
			l := v.Log(allFiles, store.Glob{}, before, stampsAtOnce, stampsAtOnce)
			for events := l.Events; len(events) > 0; {
				stamp, n := stampOf(events)
				if !yield(stamp) {
					return
				}
				events = events[n:]
			}
			before = l.Next
		}
	}
}

// stampsAtOnce is how many changes are copied from the history at a time.
const stampsAtOnce = 64

// stampOf returns the newest revision among the events with its timestamp, and the number of that
// revision's changes.
func stampOf(newestFirst []store.Event) (stamp origin.Stamp, n int) {
	last := &newestFirst[0]
	for ; n < len(newestFirst) && newestFirst[n].Seqn == last.Seqn; n++ {
		stamp.Time = cmp.Or(origin.TimeOf(newestFirst[n].Fields), stamp.Time)
	}
	stamp.Rev, stamp.Pulse = last.Seqn, n == 1 && origin.IsPulse(last.Path, last.Del)
	return stamp, n
}

// HistoryBegins returns the earliest time in the history of a view, or the zero time.
func HistoryBegins(v store.View) time.Time {
	first := firstRev(v)
	n := sort.Search(int(v.Applied()-first), func(i int) bool { return !TimeUpTo(v, first+int64(i)+1).IsZero() })
	return TimeUpTo(v, first+int64(n)+1)
}

// firstRev returns the revision with which the history of a view begins.
func firstRev(v store.View) int64 { return v.Log(store.Glob{}, store.Glob{}, 0, 1, 1).First - 1 }

// maxUntimed limits how many changes without a time TimeUpTo skips. Some of the nodes' own changes have
// no time.
const maxUntimed = 1000

var allFiles = store.MustCompileGlob("/**")

// TimeUpTo returns the time of the latest change up to a revision that has a time. It returns the zero
// time if it finds none within about maxUntimed changes.
func TimeUpTo(v store.View, rev int64) time.Time {
	for before, looked := rev+1, 0; before > 0 && looked < maxUntimed; looked += 10 {
		l := v.Log(allFiles, store.Glob{}, before, 1, 10)
		for _, ev := range l.Events {
			if from := origin.Of(ev.Fields); !from.Time.IsZero() {
				return from.Time
			}
		}
		before = l.Next
	}
	return time.Time{}
}
