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

// maxMarks limits the samples in a Timeline. At the limit, every second sample of the older half is
// dropped.
const maxMarks = 4096

// Timeline estimates the age of a change by the local clock alone, since other machines' clocks may be
// wrong. It records when the cluster reached which revision.
type Timeline struct {
	mu    sync.Mutex
	marks []mark // samples, in ascending order of revision and time

	answered time.Time // when the cluster has last answered
	outages  []outage  // the most recent outages, at most maxOutages
}

// outage is a time between two answers of the cluster that is longer than MajorityLost.
type outage struct{ from, to time.Time }

const maxOutages = 256

// outageSince returns for how long in total the cluster has not answered between the given time and now.
// An ongoing outage counts too.
func (t *Timeline) outageSince(since time.Time) (total time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.outagesUntil(time.Now()) {
		total += max(min(o.to.Sub(o.from), o.to.Sub(since)), 0)
	}
	return total
}

// outagesUntil returns the recorded outages, as if the cluster's next answer arrived at the given time.
// So it adds the interval since t.answered, if that exceeds MajorityLost. The caller holds t.mu.
func (t *Timeline) outagesUntil(answered time.Time) []outage {
	if t.answered.IsZero() || answered.Sub(t.answered) <= MajorityLost {
		return t.outages
	}
	return append(t.outages[max(len(t.outages)+1-maxOutages, 0):], outage{t.answered, answered})
}

// mark is a sample of a Timeline: it records when the cluster was at a revision.
type mark struct {
	rev int64

	// first is the earliest time at which the cluster's revision was known to be >= rev. last is the
	// latest time at which it was known to be <= rev, and can be earlier than first.
	first, last time.Time
}

// Note records that the cluster reported the revision rev. asked is when the request was sent, and
// answered is when the response arrived.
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

// NoteQuorum records that the cluster has answered at a time, without a revision.
func (t *Timeline) NoteQuorum(answered time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.outages, t.answered = t.outagesUntil(answered), answered
}

// isStale reports whether a node's copy at a revision may lack changes that are older than MajorityLost:
// the cluster has not answered for that long, or had a later revision that long ago.
func (t *Timeline) isStale(rev int64, now time.Time) bool {
	missedFor, _ := t.Bounds(rev+1, now)
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(missedFor, now.Sub(t.answered)) > MajorityLost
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
