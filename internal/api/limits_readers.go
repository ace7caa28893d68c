package api

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ha/doozer/store"
)

// Some memory cannot be charged when it is taken. A read keeps its tree for free at first, and pays more
// with each value that a write replaces. So each port reports its readers once a second, and the Ledger
// disconnects some of them if the memory is short.

// StallTime is how long a client has to read nothing before it counts as stalled. It outlasts the
// retransmissions on a congested link.
const StallTime = 5 * time.Second

// Backlog describes a reader: a connection with unread responses, or whose Holder keeps a state of the store.
type Backlog struct {
	Holder    *Holder
	Unread    int  // bytes of unread responses that neither the Holder's buffers nor its Turns include
	IsSlow    bool // the client has read less than 64 KiB in the last second
	IsStalled bool // responses have waited for StallTime, and the client has read none of their bytes

	// Disconnect closes the connection, without waiting. why is for the log.
	Disconnect func(why error)
}

// Relieve replaces the readers of a port, and disconnects readers of any port until the memory is within
// its limits: see chooseReaders. st is the store whose states the readers keep.
func (l *Ledger) Relieve(port Port, readers []Backlog, st *store.Store) {
	l.relieving.Lock()
	defer l.relieving.Unlock()
	l.readers[port] = readers
	all := slices.Concat(l.readers[TCP], l.readers[HTTP])
	if len(all) == 0 {
		return
	}

	for _, r := range chooseReaders(weighReaders(all, st), l.free()) {
		l.Close(r.Holder) // so that the next call does not count or choose it again
		r.Disconnect(fmt.Errorf("the memory for clients is short, and %v keeps %s for responses that it has not read",
			r.account.owner, megabytes(r.ofAccount)))
	}
}

// weighedReader is a Backlog with the memory that its end would free.
type weighedReader struct {
	Backlog
	account *account
	buffers int64 // what the Ledger has charged for its buffers
	old     int64 // its part of the trees and values that only readers keep

	// ofAccount is the weight of this reader, and of those of its account that are disconnected later.
	ofAccount int64
}

func (r *weighedReader) weight() int64 { return r.buffers + int64(r.Unread) + r.old }

// weighReaders finds the memory of the readers that have an account.
func weighReaders(readers []Backlog, st *store.Store) (weighed []*weighedReader) {
	var kept []store.Kept
	var keepers []*weighedReader // the reader of each element of kept
	for _, r := range readers {
		h := r.Holder
		w := &weighedReader{Backlog: r, account: h.account.Load(), buffers: h.bufferBytes()}
		if w.account == nil {
			continue
		}
		weighed = append(weighed, w)
		h.mu.Lock()
		kept = slices.AppendSeq(kept, maps.Values(h.kept))
		h.mu.Unlock()
		for _, k := range kept[len(keepers):] {
			w.Unread += int(k.Own)
			keepers = append(keepers, w)
		}
	}
	if len(kept) > 0 {
		for i, bytes := range st.OldBytes(kept) {
			keepers[i].old += bytes
		}
	}
	return weighed
}

// chooseReaders returns the readers to disconnect. free is the memory that the Ledger has not charged.
// The user whose readers keep most goes first, with its slow readers before its other ones, and large ones
// before small ones.
//
//   - A slow reader goes while the memory is over its limit, or while its user's responses and buffers
//     take more than is free. Otherwise they would keep that user's other connections throttled.
//   - Another reader goes only while old trees exceed the limit. Its own counts as at most half of the
//     limit, so that one backup can finish however much is written meanwhile.
func chooseReaders(readers []*weighedReader, free int64) (chosen []*weighedReader) {
	var old, unread int64
	backlog := make(map[*account]int64)
	for _, r := range readers {
		if !r.IsSlow {
			r.old = min(r.old, r.account.ledger.most/2)
		}
		if _, ok := backlog[r.account]; !ok {
			backlog[r.account] = r.account.buffers.Load()
		}
		backlog[r.account] += int64(r.Unread)
		old, unread = old+r.old, unread+int64(r.Unread)
	}

	sortReaders(readers)
	for _, r := range readers {
		goes := r.old > 0 && old > free
		if r.IsSlow {
			goes = max(old, backlog[r.account]) > free-unread
		}
		if goes {
			chosen = append(chosen, r)
			backlog[r.account] -= r.buffers + int64(r.Unread)
			free, old, unread = free+r.buffers, old-r.old, unread-int64(r.Unread)
		}
	}
	return chosen
}

// sortReaders sets ofAccount, and puts the readers into the order in which they are disconnected.
func sortReaders(readers []*weighedReader) {
	slices.SortStableFunc(readers, func(a, b *weighedReader) int {
		switch {
		case a.IsSlow == b.IsSlow:
			return cmp.Compare(b.weight(), a.weight())
		case a.IsSlow:
			return -1
		}
		return 1
	})
	sums := make(map[*account]int64)
	for _, r := range slices.Backward(readers) {
		sums[r.account] += r.weight()
		r.ofAccount = sums[r.account]
	}
	slices.SortStableFunc(readers, func(a, b *weighedReader) int { return cmp.Compare(b.ofAccount, a.ofAccount) })
}
