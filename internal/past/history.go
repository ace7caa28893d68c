package past

import (
	"sort"
	"time"

	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/store"
)

// findRev returns the revision of the latest change up to a time, as far as the history of a view
// has times. If all of them are later, it returns 0. It searches by halves: except for differences
// between the clocks of nodes, later changes have later times.
func findRev(v store.View, at time.Time) int64 {
	first := firstRev(v)
	n := sort.Search(int(v.Applied()-first), func(i int) bool { return TimeUpTo(v, first+int64(i)+1).After(at) })
	rev := first + int64(n)
	if TimeUpTo(v, rev).IsZero() {
		return 0
	}
	return rev
}

// HistoryBegins returns the earliest time in the history of a view, or the zero time.
func HistoryBegins(v store.View) time.Time {
	first := firstRev(v)
	n := sort.Search(int(v.Applied()-first), func(i int) bool { return !TimeUpTo(v, first+int64(i)+1).IsZero() })
	return TimeUpTo(v, first+int64(n)+1)
}

// firstRev returns the revision with which the history of a view begins.
func firstRev(v store.View) int64 { return v.Log(store.Glob{}, store.Glob{}, 0, 1, 1).First - 1 }

// maxUntimed is how many changes without a time are skipped. Nodes write some of these.
const maxUntimed = 1000

var allFiles = store.MustCompileGlob("/**")

// TimeUpTo returns the time of the latest change up to a revision, or the zero time if there is
// none.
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
