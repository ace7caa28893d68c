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
	l.mu.Lock()
	l.startWaitingReads() // Connections and watches may have freed memory.
	l.mu.Unlock()
	all := slices.Concat(l.readers[TCP], l.readers[HTTP])
	if len(all) == 0 {
		return
	}

	weighed := weighReaders(all, st)
	for _, r := range chooseReaders(weighed, l.surveyAccounts(weighed)) {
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
	reading int64 // what its Turns have reserved
	old     int64 // its part of the trees and values that only readers keep

	// ofAccount is the weight of this reader, and of those of its account that are disconnected later.
	ofAccount int64
}

func (r *weighedReader) weight() int64 { return r.buffers + r.reading + int64(r.Unread) + r.old }

// weighReaders finds the memory of the readers that have an account.
func weighReaders(readers []Backlog, st *store.Store) (weighed []*weighedReader) {
	var kept []store.Kept
	var keepers []*weighedReader // the reader of each element of kept
	for _, r := range readers {
		h := r.Holder
		w := &weighedReader{Backlog: r, account: h.account.Load(), buffers: h.bufferBytes(), reading: h.reading.Load()}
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

// survey is the state of the Ledger from which chooseReaders decides.
type survey struct {
	most, free int64
	accounts   map[*account]*surveyed // the accounts of the readers

	// heaviest is the account that holds most apart from its readers, and heaviestRest is that amount.
	heaviest     *account
	heaviestRest int64
}

// surveyed is the state of one account.
type surveyed struct {
	rest    int64 // what the account holds apart from its readers
	backlog int64 // its buffers, and its readers' unread responses
	// awaited is what the account's reads have reserved, if a read waits for that memory. Otherwise it is 0.
	awaited int64
	stalled int64 // what the Turns of its stalled readers have reserved
}

// surveyAccounts returns the present state of the accounts.
func (l *Ledger) surveyAccounts(readers []*weighedReader) survey {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := survey{most: l.most, free: l.free(), accounts: make(map[*account]*surveyed)}
	awaitsOversize := l.awaitsOversizePool()
	for _, r := range readers {
		a := r.account
		of := s.accounts[a]
		if of == nil {
			of = &surveyed{rest: a.held(), backlog: a.buffers.Load()}
			if a.awaitsMemory() || awaitsOversize && a.reads.bytes[oversizePool] > 0 {
				of.awaited = a.reads.bytes.sum()
			}
			s.accounts[a] = of
		}
		of.rest -= r.buffers + r.reading
		of.backlog += int64(r.Unread)
		if r.IsStalled {
			of.stalled += r.reading
		}
	}

	for _, a := range l.accounts {
		rest := a.held()
		if of := s.accounts[a]; of != nil {
			rest = of.rest
		}
		if rest > s.heaviestRest {
			s.heaviest, s.heaviestRest = a, rest
		}
	}
	return s
}

// chooseReaders returns the readers to disconnect, in the order of sortReaders.
//
//   - Any reader with an old tree goes while old trees exceed the limit. Unless the reader has stalled, its tree
//     counts as at most half of the limit, so that one backup can finish however much is written meanwhile.
//   - A slow reader goes while old trees and unread responses exceed the limit. A response that a Turn has
//     reserved never does.
//   - A stalled reader also goes while its user's responses and buffers take more than is free, since they throttle
//     that user's other connections. And it goes if a read waits for its memory, of which stalled readers hold most.
//
// While a heavier user stays, half of the limit counts as free. So a user does not lose its readers to the
// connections and watches of a heavier one, which the node refuses but never ends.
func chooseReaders(readers []*weighedReader, s survey) (chosen []*weighedReader) {
	var old, unread int64
	for _, r := range readers {
		if !r.IsStalled {
			r.old = min(r.old, s.most/2)
		}
		old, unread = old+r.old, unread+int64(r.Unread)
	}

	sortReaders(readers, s)
	free, stays, staysWith := s.free, s.heaviest, s.heaviestRest
	for _, r := range readers {
		of, room := s.accounts[r.account], free
		total := of.rest + r.ofAccount
		if r.account != stays && total < staysWith {
			room = max(free, s.most/2)
		}

		goes := r.old > 0 && old > room
		switch {
		case r.IsStalled:
			goes = max(old, of.backlog) > room-unread || r.reading > 0 && of.awaited > 0 && 2*of.stalled >= of.awaited
		case r.IsSlow:
			goes = r.weight() > r.reading && old+unread > room
		}
		if goes {
			chosen = append(chosen, r)
			of.backlog -= r.buffers + int64(r.Unread)
			free, old, unread = free+r.buffers, old-r.old, unread-int64(r.Unread)
		} else if total > staysWith {
			stays, staysWith = r.account, total
		}
	}
	return chosen
}

// sortReaders sets ofAccount, and puts the readers into the order in which they are disconnected. The user that
// holds most goes first, counting all that it holds. Its stalled readers precede its slow ones, and those precede
// the others. Among equals, large readers go first.
func sortReaders(readers []*weighedReader, s survey) {
	slices.SortStableFunc(readers, func(a, b *weighedReader) int {
		return cmp.Or(cmp.Compare(a.pace(), b.pace()), cmp.Compare(b.weight(), a.weight()))
	})
	sums := make(map[*account]int64)
	for _, r := range slices.Backward(readers) {
		sums[r.account] += r.weight()
		r.ofAccount = sums[r.account]
	}
	slices.SortStableFunc(readers, func(a, b *weighedReader) int {
		return cmp.Compare(s.accounts[b.account].rest+b.ofAccount, s.accounts[a.account].rest+a.ofAccount)
	})
}

// pace ranks a reader by its speed.
func (r *weighedReader) pace() int {
	switch {
	case r.IsStalled:
		return 0
	case r.IsSlow:
		return 1
	}
	return 2
}
