// Package leases says how long a session that uses the cluster-wide lease (ctl.Lease) lives after its
// last renewal.
//
// A client that renews its session counts on the lease that is in force then. So a session lives for the
// longest lease that was in force since its last renewal. The revision of its file says when that was,
// and ctl.LeaseHistory says which leases were in force. The transaction that changes ctl.Lease also
// writes the history. So all nodes, including new nodes, know the same leases.
//
// # After an outage
//
// An outage can undo a change of the lease, if it is not on disk. Clients that have renewed their
// sessions with a longer lease still count on that lease. So a longer lease is first written to the
// history, and ctl.Lease changes once the history is on disk: see Announce. The change fails if the
// history has changed by then. So each tree that an outage can leave has the change, or a history in
// which the longer lease counts for all sessions. Renewals wait for no disk, and a client needs to know
// nothing of this.
package leases

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// History holds the cluster's current session lease, and the longer leases that were set before it.
// Those still apply to sessions that have not been renewed since.
type History struct {
	present time.Duration
	noted   time.Duration // the last line of ctl.LeaseHistory; normally equal to present
	past    []period      // each lease is shorter than the one before it, and ended later
}

// period is an earlier setting of the session lease, and when it ended.
type period struct {
	lease time.Duration
	until int64 // the revision at which the lease ended; unknownEnd if not recorded yet
}

const unknownEnd = math.MaxInt64

// maxPast is how many earlier leases the history has at most.
const maxPast = 16

// Read returns the history in a tree.
//
// Each line of ctl.LeaseHistory has a lease, and the revision at which it ended. A lease without a
// revision ended when the file was written, except that the last line is the lease since then. A restored
// tree, or one that an early release has stored, can have a ctl.Lease that the history lacks. Then the
// last line differs from the present lease, and counts for all sessions until a member has noted the
// change.
func Read(v store.View) *History {
	text, written := v.Get(ctl.LeaseHistory)
	lines := strings.Split(string(text), "\n")
	h := &History{present: leaseIn(v), noted: proto.Lease([]byte(lines[len(lines)-1]))}
	var past []period
	for _, line := range lines[:len(lines)-1] {
		lease, end, _ := strings.Cut(line, " ")
		until, err := strconv.ParseInt(end, 10, 64)
		if err != nil {
			until = written
		}
		past = append(past, period{proto.Lease([]byte(lease)), until})
	}
	h.setPast(append(past, period{h.noted, unknownEnd}))
	return h
}

func leaseIn(v store.View) time.Duration {
	text, _ := v.Get(ctl.Lease)
	return proto.Lease(text)
}

// setPast sets h.past from all, which is ordered by when the periods ended. It keeps a period only if
// its lease exceeds every later lease, including the current one.
func (h *History) setPast(all []period) {
	h.past = nil
	longest := h.present
	for _, p := range slices.Backward(all) {
		if p.lease > longest {
			h.past = append(h.past, p)
			longest = p.lease
		}
	}
	slices.Reverse(h.past)
	for len(h.past) > maxPast { // merge the oldest two, which can only make sessions live longer
		h.past[1].lease = h.past[0].lease
		h.past = h.past[1:]
	}
}

// At returns how long a session lives that was last renewed at a revision.
func (h *History) At(rev int64) time.Duration {
	for _, p := range h.past {
		if rev < p.until {
			return p.lease
		}
	}
	return h.present
}

// Longest returns the longest lease that a session can have.
func (h *History) Longest() time.Duration { return h.At(0) }

// IsTidy reports whether the history needs no update: it holds no earlier, longer leases, and
// ctl.LeaseHistory records the current lease.
func (h *History) IsTidy() bool { return len(h.past) == 0 && h.noted == h.present }

// IsAhead reports whether the last lease in ctl.LeaseHistory is longer than ctl.Lease. This happens if a
// change has begun, an outage has undone a change, or the history lacks a shorter lease: see Read.
func (h *History) IsAhead() bool { return h.noted > h.present }

// file returns the content of ctl.LeaseHistory.
func (h *History) file() (text []byte) {
	for _, p := range h.past {
		if p.until == unknownEnd {
			text = fmt.Appendln(text, p.lease)
		} else {
			text = fmt.Appendln(text, p.lease, p.until)
		}
	}
	return fmt.Append(text, h.present)
}

// steps returns the transaction steps that write the history. They fail if the history or the lease has
// changed since v.
func (h *History) steps(v store.View) []store.Step {
	_, lease := v.Get(ctl.Lease)
	_, written := v.Get(ctl.LeaseHistory)
	return []store.Step{
		{Kind: store.Check, Path: ctl.Lease, Rev: max(lease, store.Missing)},
		{Kind: store.Set, Path: ctl.LeaseHistory, Value: h.file(), Rev: max(written, store.Missing)},
	}
}

// leaseAfter returns the lease after a client's steps. ok is false if they do not write it.
func leaseAfter(steps []store.Step) (lease time.Duration, ok bool) {
	i := slices.IndexFunc(steps, func(s store.Step) bool { return s.Path == ctl.Lease && !s.Kind.IsCheck() })
	if i < 0 {
		return 0, false
	}
	return proto.Lease(steps[i].Value), true // a deletion yields the default lease
}

// NoteChange returns the steps that update the history, to be appended to a client's transaction that
// writes the lease. It returns nil for other transactions. If the client writes the same lease again,
// the result only checks that no other client has changed the lease meanwhile.
func NoteChange(v store.View, steps []store.Step) []store.Step {
	next, ok := leaseAfter(steps)
	if !ok {
		return nil
	}
	h := Read(v)
	if next == h.present {
		return h.steps(v)[:1]
	}
	past := append(h.past, period{h.present, unknownEnd})
	h.present = next
	h.setPast(past)
	return h.steps(v)
}

// Announce says what has to be on disk before a client's transaction may lengthen the session lease. If
// the history lacks the longer lease, it returns the steps that add it, and 0. If the history already
// applies such a lease to all sessions, it returns nil, and the history's revision. For other
// transactions it returns nil and 0.
func Announce(v store.View, steps []store.Step) (first []store.Step, rev int64) {
	next, ok := leaseAfter(steps)
	if !ok || next <= leaseIn(v) {
		return nil, 0
	}
	if next > Read(v).noted {
		return NoteChange(v, steps), 0
	}
	_, rev = v.Get(ctl.LeaseHistory)
	return nil, max(rev, 0)
}

// Tidy returns the steps by which a member corrects the history, or none. It notes a lease that the
// history lacks, and forgets the leases that ended before the last renewal of every session. oldest is
// the lowest revision of a session.
func Tidy(v store.View, oldest int64) []store.Step {
	h := Read(v)
	known := len(h.past)
	h.past = slices.DeleteFunc(h.past, func(p period) bool { return p.until <= oldest })
	if len(h.past) == known && h.noted == h.present {
		return nil
	}
	return h.steps(v)
}
