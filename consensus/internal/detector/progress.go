package detector

import "sort"

// progress records when a log reached which seqn, as a list of samples. Older samples are thinned out,
// so the time since a seqn was reached is known to within 25 %.
type progress struct{ marks []mark }

type mark struct{ seqn, at int64 }

const (
	maxMarks  = 256 // the number of samples that triggers thinning; after it, 200 cover a century
	markShare = 8   // thinning keeps samples at least 1/markShare of their age apart
)

// add records that the log has reached a seqn.
func (h *progress) add(seqn, now int64) {
	if n := len(h.marks); n > 0 && seqn <= h.marks[n-1].seqn {
		return
	}
	if len(h.marks) >= maxMarks {
		h.thin(now)
	}
	h.marks = append(h.marks, mark{seqn, now})
}

func (h *progress) thin(now int64) {
	kept := h.marks[:1]
	for _, m := range h.marks[1:] {
		if m.at-kept[len(kept)-1].at > (now-m.at)/markShare {
			kept = append(kept, m)
		}
	}
	h.marks = kept
}

// ageOfNext returns how long ago the log passed a seqn, or 0 if it has not.
func (h *progress) ageOfNext(seqn, now int64) int64 {
	i := sort.Search(len(h.marks), func(i int) bool { return h.marks[i].seqn > seqn })
	if i == len(h.marks) {
		return 0
	}
	return now - h.marks[i].at
}

// seqnAt returns the last seqn that the log had reached at a time, or 0.
func (h *progress) seqnAt(t int64) int64 {
	i := sort.Search(len(h.marks), func(i int) bool { return h.marks[i].at > t })
	if i == 0 {
		return 0
	}
	return h.marks[i-1].seqn
}
