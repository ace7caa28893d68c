package server

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// JournalFeed sends each change to the tool that writes the node's journal. Durable writes wait for
// that tool. To wake a goroutine for each change would take a large part of that time. So the
// goroutine that has applied changes also sends them.
//
// The zero JournalFeed is ready.
type JournalFeed struct{ to atomic.Pointer[journalWatch] }

// Send sends the changes that the tool does not have yet. Call it after each change of the store.
// It never blocks. If busy is set, or the tool has not read the earlier ones, another goroutine
// sends them.
func (j *JournalFeed) Send(busy bool) {
	if w := j.to.Load(); w != nil && w.isReady() && (busy || !w.trySend()) {
		w.wakeStream()
	}
}

// journalWatch is the watch of the tool. The goroutine of its stream sends what JournalFeed.Send
// leaves.
type journalWatch struct {
	*watchStream
	wake chan struct{} // cap 1: the stream's goroutine has to look for changes

	mu      sync.Mutex    // protects the fields below, and watchStream.changes
	events  []store.Event // the latest changes
	unsent  []store.Event // the rest of them
	delayed bool          // the connection has reports that are not flushed: see reportDelay
}

// reportDelay is how long the tool that writes the node's journal may wait for the reports of
// journals, if nothing else changes. It saves them later anyway. While all writes are durable by
// default, each write causes one report of each journal.
const reportDelay = 100 * time.Millisecond

// onlyReports reports whether all changes are reports of journals.
func onlyReports(events []store.Event) bool {
	return !slices.ContainsFunc(events, func(e store.Event) bool { return !strings.HasPrefix(e.Path, ctl.Saved+"/") })
}

// sendToJournal is sendEvents for the tool that writes the node's journal. It leaves out the
// renewals of sessions: see store.RenewalsFormat.
func (f *watchStream) sendToJournal(ctx context.Context) error {
	f.watch.SetRenewalMode(store.NoRenewals)
	w := &journalWatch{watchStream: f, wake: make(chan struct{}, 1)}
	feed := cmp.Or(f.cfg.Feed, new(JournalFeed)) // nothing calls Send of a new one
	if older := feed.to.Swap(w); older != nil {  // its connection is about to end
		older.wakeStream()
	}
	defer feed.to.CompareAndSwap(w, nil)

	for {
		delayed, replaced, err := w.sendAll(ctx)
		if err != nil {
			return err
		}

		var ready <-chan struct{}
		if feed != f.cfg.Feed || feed.to.Load() != w {
			ready = f.watch.Ready() // Send does not look for these changes
		}

		var flush <-chan time.Time
		if delayed {
			flush = time.After(reportDelay)
		}

		select {
		case <-w.wake:
		case <-ready:
		case <-replaced:
		case <-flush:
			w.flush()
		case <-ctx.Done():
		}
	}
}

// isReady reports whether there may be changes. The caller then has to look for them.
func (w *journalWatch) isReady() bool {
	select {
	case <-w.watch.Ready():
		return true
	default:
		return false
	}
}

func (w *journalWatch) wakeStream() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// sendAll sends all changes. It waits until the tool has read enough of them. replaced is closed
// when the client's rights change.
func (w *journalWatch) sendAll(ctx context.Context) (delayed bool, replaced <-chan struct{}, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for more := true; more; {
		if more, err = w.sendSome(w.awaitSend); err != nil {
			return false, nil, err
		}
		if len(w.unsent) > 0 || ctx.Err() != nil {
			return false, nil, context.Canceled
		}
	}
	return w.delayed, w.changes.Replaced(), nil
}

// trySend sends changes without waiting. It returns false if the stream's goroutine has to
// continue.
func (w *journalWatch) trySend() bool {
	if !w.mu.TryLock() {
		return false // that goroutine may have looked for changes before the latest one
	}
	defer w.mu.Unlock()
	more, err := w.sendSome(w.trySendOne)
	return err == nil && !more && !w.delayed
}

// sendSome sends some changes, and stops when send returns false. more says whether there may be
// others.
func (w *journalWatch) sendSome(send func(i int32, r *reply) bool) (more bool, err error) {
	if len(w.unsent) == 0 {
		clear(w.events) // their values may be large
		if w.events, err = w.changes.Next(w.events, eventsAtOnce); err != nil || len(w.events) == 0 {
			return w.isReady(), err
		}
		w.unsent = w.events
		w.cfg.Counts.Events.Add(int64(len(w.events)))
	}

	w.delayed = onlyReports(w.unsent)
	for len(w.unsent) > 0 {
		// the tool sees changes that are not durable yet
		w.unsent, err = w.changes.Send(w.unsent, func(*store.Event) error { return nil })
		if err != nil || len(w.unsent) == 0 {
			break
		}
		r := watchReply(&w.unsent[0])
		if !send(w.index, &r) {
			break
		}
		w.unsent = w.unsent[1:]
	}

	if !w.delayed {
		w.pc.Flush()
	}
	return len(w.unsent) > 0 || w.isReady(), err
}

func (w *journalWatch) flush() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.delayed = false
	w.pc.Flush()
}

// lastForJournal returns the latest change up to rev that sendToJournal sends. The tool compares
// its journal with that. It would never reach the revision of a renewal.
func lastForJournal(v store.View, rev int64) int64 {
	if v.Format() < store.RenewalsFormat {
		return rev
	}
	return v.LastChangeOf(rev, 1, func(string) bool { return true })
}
