package main

import (
	"math"
	"time"
)

// The nodes have the values of past changes, so a feed keeps only the latest ones, and those that
// an open watch has yet to send. It reduces older changes to stubs: a key and a revision. Stubs show
// a resumed watch whether it has missed anything. Only then does it read the history of a node.

const (
	stubCost   = 80 // bytes of a stub without its key, about
	recentPart = 16 // changes that no watch needs keep their values in 1/recentPart of a feed's share

	// A trim looks at all watches, so it does not follow each change.
	trimDelay = 50 * time.Millisecond
	trimRetry = time.Second // while slow watches need the values
)

// scheduleTrim calls trimValues after a delay if the feed has too many values. The caller holds
// feed.mu.
func (f *feed) scheduleTrim(delay time.Duration) {
	if !f.trimDue && f.bytes-f.stubBytes > f.memory.share()/recentPart {
		f.trimDue = true
		time.AfterFunc(delay, f.trimValues)
	}
}

// trimValues reduces the oldest revisions to stubs. It leaves room for further changes.
func (f *feed) trimValues() {
	f.mu.Lock()
	defer f.mu.Unlock()
	needed, keep := f.firstNeeded(), f.memory.share()/recentPart*3/4
	for last := int64(0); f.stubs < len(f.changes); f.stubs++ {
		c := f.changes[f.stubs]
		if c.rev != last && (c.rev >= needed || f.bytes-f.stubBytes <= keep) {
			break
		}
		// Streams read c without the lock, so it must not change.
		stub := &change{key: c.key, rev: c.rev, deleted: c.deleted, cost: stubCost + len(c.key)}
		f.changes[f.stubs], last = stub, c.rev
		f.bytes += stub.cost - c.cost
		f.stubBytes += stub.cost
	}

	f.trimDue = false
	f.scheduleTrim(trimRetry)
}

// firstNeeded returns the first revision that a watch may still have to send. The caller holds
// feed.mu.
func (f *feed) firstNeeded() int64 {
	first := int64(math.MaxInt64)
	f.index.all(func(w *watch) {
		if !w.live || len(w.noted) > 0 {
			first = min(first, w.next)
		}
	})
	return first
}
