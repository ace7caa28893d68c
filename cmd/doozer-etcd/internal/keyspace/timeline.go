package keyspace

import (
	"math"
	"slices"
	"sort"
	"sync"
	"time"
)

// MajorityLost is the time without an answer after which the cluster counts as down, as in etcd.
const MajorityLost = 3 * time.Second

// maxMarks limits the memory of a timeline. Beyond it, the older half is less exact.
const maxMarks = 4096

// Timeline tells the age of a change by the clock of this machine alone, since those of others may
// be wrong. It remembers when the cluster reached which revision.
type Timeline struct {
	mu    sync.Mutex
	marks []mark // their revisions and times rise

	answered time.Time // when the cluster has last answered
	outages  []outage  // the latest maxOutages
}

// outage is a time between two answers of the cluster that is longer than MajorityLost.
type outage struct{ from, to time.Time }

const maxOutages = 256

// outageSince returns for how long the cluster has not answered since a time. That includes an
// outage whose end the timeline has not noted yet.
func (t *Timeline) outageSince(since time.Time) (total time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.outagesUntil(time.Now()) {
		total += max(min(o.to.Sub(o.from), o.to.Sub(since)), 0)
	}
	return total
}

// outagesUntil returns the outages if the cluster answers at a time. The caller holds t.mu.
func (t *Timeline) outagesUntil(answered time.Time) []outage {
	if t.answered.IsZero() || answered.Sub(t.answered) <= MajorityLost {
		return t.outages
	}
	return append(t.outages[max(len(t.outages)+1-maxOutages, 0):], outage{t.answered, answered})
}

// mark says when the cluster was at a revision.
type mark struct {
	rev int64

	// The cluster had reached it at the first time, and was not beyond it at the last one, which
	// can be earlier.
	first, last time.Time
}

// Note takes an answer of the cluster: its revision, when it was asked for that, and when it
// answered.
func (t *Timeline) Note(rev int64, asked, answered time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.outages, t.answered = t.outagesUntil(answered), answered
	if n := len(t.marks); n > 0 && rev <= t.marks[n-1].rev {
		if rev == t.marks[n-1].rev {
			t.marks[n-1].last = asked
		}
		return
	}
	if len(t.marks) == maxMarks {
		for i := range maxMarks / 4 {
			t.marks[i] = t.marks[2*i]
		}
		t.marks = slices.Delete(t.marks, maxMarks/4, maxMarks/2)
	}
	t.marks = append(t.marks, mark{rev, answered, asked})
}

// Bounds returns the least and the greatest age that a change at a revision can have now.
func (t *Timeline) Bounds(rev int64, now time.Time) (least, most time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := sort.Search(len(t.marks), func(i int) bool { return t.marks[i].rev >= rev })
	most = math.MaxInt64
	if i < len(t.marks) {
		least = now.Sub(t.marks[i].first)
	}
	if i > 0 {
		most = now.Sub(t.marks[i-1].last)
	}
	return least, most
}
