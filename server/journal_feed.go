package server

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/store"
)

// JournalFeed sends each change to the journal writer. Durable writes wait for that process, and waking
// a goroutine for each change would add much to their latency. So the goroutine that has applied changes
// also sends them.
//
// The zero JournalFeed is ready to use.
type JournalFeed struct {
	to     atomic.Pointer[journalWatch]
	roused atomic.Pointer[time.Time] // until this time, no change waits for the idle sync
}

// Send sends the changes that the journal writer does not have yet, or holds them back for the next idle
// sync. Call it after each change of the store. It never blocks. If busy is set, or the writer has not
// read the earlier changes, another goroutine sends them.
func (j *JournalFeed) Send(busy bool) {
	if w := j.to.Load(); w != nil && w.isReady() && (busy || !w.trySend()) {
		w.wakeStream()
	}
}

// Rouse sends the changes that are held back for the next idle sync, and suspends idle sync for d: see
// idle_sync.go. The node has to call it when a client of any node waits for the disks, or may have seen
// the revision of a pulse. It never blocks.
func (j *JournalFeed) Rouse(d time.Duration) {
	j.roused.Store(new(time.Now().Add(d)))
	if w := j.to.Load(); w != nil {
		w.endHold()
	}
}

func (j *JournalFeed) isRoused() bool {
	until := j.roused.Load()
	return until != nil && time.Now().Before(*until)
}

// journalWatch is the journal writer's watch. JournalFeed.Send sends what it can without blocking, and
// the goroutine of the watch's stream sends the remainder.
//
// Changes are fetched from the store in batches, and reach the writer in order: first held, then unsent,
// then the changes that are not fetched yet. Between calls of sendSome, the watch is in one of three
// states:
//
//   - Caught up: held and unsent are empty.
//   - Holding: holding is true, and unsent is empty. Fetched changes collect in held, so that they share
//     one sync. The hold ends when a change cannot wait, or when endHold sets holdEnds. The timer calls
//     endHold at the time due, and JournalFeed.Rouse calls it at once.
//   - Stuck: holding is false, and held or unsent has changes that the connection has not accepted.
//     Nothing is fetched until they are sent.
//
// During a hold, due only moves earlier, len(held) <= maxHeld, and heldFrom is the revision of held[0].
// heldFrom returns to 0 when sending begins. heldFrom and holdEnds are atomic because they are also used
// without mu, which sendAll keeps locked while it waits for the writer.
type journalWatch struct {
	*watchStream
	feed *JournalFeed
	wake chan struct{} // cap 1: the stream's goroutine has to look for changes

	heldFrom atomic.Int64
	holdEnds atomic.Bool

	mu      sync.Mutex    // protects the fields below, and watchStream.changes
	events  []store.Event // the batch of changes that was fetched last
	unsent  []store.Event // the part of events that is neither sent nor held yet
	rule    idleSyncRule
	held    []reply
	holding bool
	due     time.Time
	timer   *time.Timer
}

// sendToJournal sends the changes of a WATCH to the writer of the node's journal. It leaves out the
// renewals of sessions: see store.RenewalsFormat.
func (f *watchStream) sendToJournal(ctx context.Context) error {
	f.watch.SetRenewalMode(store.NoRenewals)
	// Without Config.Feed, nothing calls Send, so the loop below waits for changes itself.
	feed := cmp.Or(f.cfg.Feed, new(JournalFeed))
	w := &journalWatch{watchStream: f, feed: feed, wake: make(chan struct{}, 1)}
	w.timer = time.AfterFunc(reportDelay, w.endHold)
	defer w.timer.Stop()
	if older := feed.to.Swap(w); older != nil { // The previous writer's connection is about to end.
		older.wakeStream()
	}
	defer feed.to.CompareAndSwap(w, nil)

	for {
		replaced, err := w.sendAll(ctx)
		if err != nil {
			return err
		}

		var ready <-chan struct{}
		if feed != f.cfg.Feed || feed.to.Load() != w {
			ready = f.watch.Ready() // JournalFeed.Send will not wake this goroutine, so wait for changes directly.
		}

		select {
		case <-w.wake:
		case <-ready:
		case <-replaced:
		case <-ctx.Done():
		}
	}
}

// isReady reports whether the store may have new changes. It consumes the watch's signal, so after true
// the caller must ensure that they are fetched.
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

// endHold wakes the stream's goroutine, which sends the changes that are held back.
func (w *journalWatch) endHold() {
	w.holdEnds.Store(true)
	w.wakeStream()
}

// sendAll sends or holds back all available changes, and blocks while the journal writer does not read.
// replaced is closed when the client's permissions change.
func (w *journalWatch) sendAll(ctx context.Context) (replaced <-chan struct{}, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for more := true; more; {
		if more, err = w.sendSome(w.awaitSend); err != nil {
			return nil, err
		}
		if w.isStuck() || ctx.Err() != nil {
			return nil, context.Canceled
		}
	}
	return w.changes.Replaced(), nil
}

// trySend sends changes without waiting. It returns false if the stream's goroutine has to
// continue.
func (w *journalWatch) trySend() bool {
	if !w.mu.TryLock() {
		return false // The lock's holder may have missed the latest change.
	}
	defer w.mu.Unlock()
	more, err := w.sendSome(w.trySendOne)
	return err == nil && !more
}

// isStuck reports whether sendSome has stopped because the connection took no more.
func (w *journalWatch) isStuck() bool { return len(w.unsent) > 0 || len(w.held) > 0 && !w.holding }

// sendSome passes one batch of changes to send, or holds the batch back for a later sync of the journal.
// It stops when send returns false. The result more says whether further changes may be waiting.
func (w *journalWatch) sendSome(send func(i int32, r *reply) bool) (more bool, err error) {
	if w.holdEnds.Load() {
		w.holdEnds.Store(false)
		w.holding = false
	}
	fetches := !w.isStuck()
	if fetches {
		clear(w.events) // Release the old values, which may be large.
		if w.events, err = w.changes.Next(w.events, eventsAtOnce); err != nil {
			return false, err
		}
		if len(w.events) == 0 {
			return w.isReady(), nil
		}
		w.unsent = w.events
		w.cfg.Counts.Events.Add(int64(len(w.events)))
		w.holdFor(w.delayOf(w.events))
	}

	if w.holding {
		err = w.sendUnsent(w.holdBack)
		return w.isReady(), err
	}
	defer w.pc.Flush()
	if w.sendHeld(send) {
		err = w.sendUnsent(send)
	}
	// After a call that fetched nothing, report more: JournalFeed.Send may have consumed the watch's
	// signal.
	return !fetches || w.isStuck() || w.isReady(), err
}

// delayOf returns how long the next changes may be held back.
func (w *journalWatch) delayOf(events []store.Event) time.Duration {
	mayHold := w.rule.mayHold(events)
	first := cmp.Or(w.heldFrom.Load(), events[0].Seqn)
	switch {
	case len(w.held)+len(events) > maxHeld || events[len(events)-1].Seqn-first > maxHeldRevs:
		return 0
	case mayHold && w.feed == w.cfg.Feed && !w.feed.isRoused():
		return untilIdleSync(w.cfg.Node.Now())
	case onlyReports(events):
		return reportDelay
	}
	return 0
}

// holdFor holds the changes back for at most d from now.
func (w *journalWatch) holdFor(d time.Duration) {
	if d == 0 {
		if w.holding {
			w.timer.Stop()
		}
		w.holding = false
	} else if due := time.Now().Add(d); !w.holding || due.Before(w.due) {
		w.holding, w.due = true, due
		w.timer.Reset(d)
	}
}

func (w *journalWatch) holdBack(_ int32, r *reply) bool {
	w.heldFrom.CompareAndSwap(0, r.rev)
	w.held = append(w.held, *r)
	return true
}

// sendHeld sends the changes that were held back, and reports whether send has taken all.
func (w *journalWatch) sendHeld(send func(i int32, r *reply) bool) bool {
	if len(w.held) == 0 {
		return true
	}
	w.heldFrom.Store(0)
	sent := 0
	for sent < len(w.held) && send(w.index, &w.held[sent]) {
		sent++
	}
	w.held = slices.Delete(w.held, 0, sent)
	return len(w.held) == 0
}

// sendUnsent passes the changes in w.unsent to send, until send returns false.
func (w *journalWatch) sendUnsent(send func(i int32, r *reply) bool) (err error) {
	for len(w.unsent) > 0 {
		// The callback does not wait, because the journal writer must see changes before they are durable.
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
	return err
}

// lastForJournal returns the revision of the latest change up to rev that sendToJournal neither omits
// nor holds back. The journal writer compares its progress with this revision. With rev itself, the
// writer would never reach a renewal, and would seem to lag between idle syncs.
func (c *conn) lastForJournal(rev int64) int64 {
	if feed := c.cfg.Feed; feed != nil {
		if w := feed.to.Load(); w != nil && w.conn == c {
			if held := w.heldFrom.Load(); held > 0 {
				rev = min(rev, held-1)
			}
		}
	}
	v := c.cfg.Store.View()
	if v.Format() < store.RenewalsFormat && rev == v.Rev() {
		return rev
	}
	return v.LastChangeOf(rev, 1, func(string) bool { return true })
}

// startJournalFeed serves the watch of the node's journal. The store holds the changes that it has yet to send.
func (w *watchStream) startJournalFeed() error {
	w.cfg.Store.Hold(max(w.request.From-1, 0))
	w.isJournals = true
	return w.start((*watchStream).sendToJournal)
}
