package past

import (
	"iter"
	"sort"
	"time"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// revTimesBackward yields each revision up to rev in the history of a view with its time, the newest
// first.
func revTimesBackward(v store.View, rev int64) iter.Seq[origin.RevTime] {
	return func(yield func(origin.RevTime) bool) {
		// Two changes tell a pulse from other revisions, and the first one nearly always has the time.
		for events := range v.Revisions(rev, 2) {
			revTime := revTimeOf(events)
			if revTime.Time == 0 && len(events) == 2 {
				for more := range v.Revisions(revTime.Rev, timedAmong) {
					revTime = revTimeOf(more)
					break
				}
			}
			if !yield(revTime) {
				return
			}
		}
	}
}

// timedAmong is how many changes of a revision are examined for its time. The changes that clients ask
// for come first, and all have the same time.
const timedAmong = 32

// revTimeOf returns the timestamp of a revision, from its first changes.
func revTimeOf(events []store.Event) origin.RevTime {
	first := &events[0]
	revTime := origin.RevTime{Rev: first.Seqn, Pulse: len(events) == 1 && origin.IsPulse(first.Path, first.Del)}
	for i := 0; i < len(events) && revTime.Time == 0; i++ {
		revTime.Time = origin.TimeOf(events[i].Fields)
	}
	return revTime
}

// HistoryBegins returns the earliest time in the history of a view, or the zero time.
func HistoryBegins(v store.View) time.Time {
	first := firstRev(v)
	n := sort.Search(int(v.Applied()-first), func(i int) bool { return !TimeUpTo(v, first+int64(i)+1).IsZero() })
	return TimeUpTo(v, first+int64(n)+1)
}

// firstRev returns the revision with which the history of a view begins.
func firstRev(v store.View) int64 { return v.Log(store.Glob{}, store.Glob{}, 0, 1, 1).First - 1 }

// maxUntimed limits how many revisions without a time TimeUpTo skips. Some of the nodes' own changes have
// no time.
const maxUntimed = 100

var allFiles = store.MustCompileGlob("/**")

// TimeUpTo returns the time of the latest revision up to rev that has a time. It returns the zero time if
// it finds none within maxUntimed revisions.
func TimeUpTo(v store.View, rev int64) time.Time {
	skipped := 0
	for events := range v.Revisions(rev, timedAmong) {
		for i := range events {
			if from := origin.Of(events[i].Fields); !from.Time.IsZero() {
				return from.Time
			}
		}
		if skipped++; skipped == maxUntimed {
			break
		}
	}
	return time.Time{}
}
