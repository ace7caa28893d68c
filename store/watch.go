package store

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ha/doozer/store/internal/btree"
)

// Watch follows the changes of the files that match a glob. It is a cursor into the history. Next
// must be called by one goroutine at a time; Close may be called by any.
type Watch struct {
	store      *Store
	glob       Glob
	fromRev    int64 // the lowest revision of interest
	untilRev   int64 // the highest revision of interest; MaxRev if the watch has no end
	sinceEntry int64 // history entries below this existed when the watch began; notify ignores them
	ready      chan struct{}
	wake       atomic.Pointer[func()] // replaces ready: see WakeWith
	taken      []int64                // matching entries that Next is about to return; only Next uses it
	returnedTo int64                  // Next has returned all matches below this entry; only Next uses it
	// crowdedTo is the entry up to which changesOf has given up, because it would have had to read too
	// many paths or versions. Below it, Next scans the history entry by entry.
	crowdedTo int64

	deferred   atomic.Pointer[deferredGroup] // nil unless the matcher notifies the watch: see watch_deferred.go
	done       <-chan struct{}               // see EndWith; may be nil
	groupIndex int32                         // the watch's index in its watchGroup; only watchIndex uses it
	credit     int32                         // the steps that Next may spend on the glob before its next turn
	turn       turnState                     // only Next uses it
	previous   bool                          // whether Next sets Event.Previous
	isOfPast   bool                          // untilRev was applied before the watch began

	mu          sync.Mutex
	returning   bool // the last call of Next had something to return
	passedEnd   bool // Next has returned a change after untilRev
	renewalMode RenewalMode
	searchFrom  int64   // the entries [searchFrom, searchTo) have not been searched yet
	searchTo    int64   // the end of the unsearched entries; while there are any, Watch.found is empty
	found       []int64 // the matching entries that the writer has reported, at most maxFound
	err         error   // set when the watch ended

	renewals revSpan // the revisions that may have matching renewals which Next has not returned
}

// maxFound limits how many matches the writer collects for a slow reader. Beyond it,
// the watch searches the history again, which is limited too.
const maxFound = 256

// neverGivenOut is the highest revision that no client can know from an earlier cluster, because
// each cluster starts with at least this many nops. A client that asks for changes from such a
// revision on wants all changes.
const neverGivenOut = 16384

// Watch follows the changes that match g, starting at the revision in the argument from, which may be in
// the future. If from is 0, it starts with the next revision. Any other value up to neverGivenOut asks
// for all changes since the cluster was founded. Error: ErrTooLate if changes from there on are no
// longer kept.
func (s *Store) Watch(g Glob, from int64) (*Watch, error) { return s.WatchUntil(g, from, MaxRev) }

// WatchUntil is Watch for a caller that ignores the changes after revision until. So the history need
// not be complete after that revision.
func (s *Store) WatchUntil(g Glob, from, until int64) (*Watch, error) {
	ws := &s.watchers
	ws.mu.Lock()
	defer ws.mu.Unlock()

	// The writer publishes first and reads the count second. So either it notifies
	// this watch, or its changes are in the state that is loaded here.
	ws.count.Add(1)
	st := s.now.Load()
	switch {
	case from == 0:
		from = st.applied + 1
	case from <= neverGivenOut && st.hist.founded > 0 && st.hist.floor == st.hist.founded:
		from = st.hist.founded + 1
	}

	if floor := st.hist.floorFor(g, until); from <= floor {
		ws.count.Add(-1)
		return nil, fmt.Errorf("%w: cannot watch from revision %d, the earliest possible revision is %d",
			ErrTooLate, from, floor+1)
	}

	w := &Watch{store: s, glob: g, fromRev: from, untilRev: until, sinceEntry: st.hist.next, ready: make(chan struct{}, 1)}
	w.searchFrom, w.searchTo = st.hist.firstEntryFrom(from), st.hist.next
	w.renewals, w.isOfPast = st.renewalsFor(g, from), until <= st.applied
	if w.searchFrom < w.searchTo || !w.renewals.isEmpty() {
		w.signalReady()
	}
	ws.index.addWatch(w)
	return w, nil
}

// Close ends the watch. After that Next returns ErrClosed.
func (w *Watch) Close() {
	ws := &w.store.watchers
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w.setError(ErrClosed) != ErrClosed {
		ws.index.removeWatch(w)
		ws.count.Add(-1)
	}
}

// IncludePrevious makes Next set Event.Previous. Call it before the first Next.
func (w *Watch) IncludePrevious() { w.previous = true }

// setError ends the watch with err, unless it was closed, and returns the previous error.
func (w *Watch) setError(err error) (before error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before = w.err
	if before != ErrClosed {
		w.err = err
	}
	w.signalReady()
	return before
}

// Ready returns a channel that receives when Next may have something to return.
func (w *Watch) Ready() <-chan struct{} { return w.ready }

// WakeWith makes the watch call wake instead of signalling Ready, and at once if a signal is waiting. So
// the reader needs no goroutine while it waits. Any goroutine may call wake, with locks of the store held.
// It must not block, nor use the store.
func (w *Watch) WakeWith(wake func()) {
	w.wake.Store(&wake)
	select {
	case <-w.ready:
		wake()
	default:
	}
}

// Wake signals Ready, or calls the function of WakeWith, although the watch may have no changes.
func (w *Watch) Wake() { w.signalReady() }

func (w *Watch) signalReady() {
	if w.wake.Load() == nil {
		select {
		case w.ready <- struct{}{}:
		default:
		}
	}
	if wake := w.wake.Load(); wake != nil { // Load again: WakeWith may have missed the signal above.
		(*wake)()
	}
}

// notify queues a matching change for the watch, and signals Ready. The change must already be visible
// in the store. notify does not wait for the reader.
func (w *Watch) notify(c change) {
	if c.idx == unhistoric {
		w.notifyRenewal(c.seqn)
		return
	}
	if c.seqn < w.fromRev || c.idx < w.sinceEntry {
		return
	}
	w.mu.Lock()
	switch {
	case w.err != nil:
	case w.searchFrom < w.searchTo:
		w.searchTo = c.idx + 1
	case len(w.found) < maxFound:
		w.found = append(w.found, c.idx)
	default:
		w.searchFrom, w.searchTo, w.found = w.found[0], c.idx+1, w.found[:0]
	}
	w.mu.Unlock()
	w.signalReady()
}

// Offered returns the revision up to which all watches have been notified of changes, or are not Quiet. It
// may be a little lower than the applied revision.
func (s *Store) Offered() int64 { return s.watchers.offered.Load() }

// Quiet reports whether the watch has no work left: Next has returned all changes that the watch
// was notified of, and was called once more after that. So if Offered returned r before, then the
// watch is done with all changes up to r. A watch from WatchUntil also has no work left once Next has
// returned a change after its end. Any goroutine may call Quiet.
func (w *Watch) Quiet() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	isIdle := !w.returning && len(w.found) == 0 && w.searchFrom == w.searchTo && w.renewals.isEmpty()
	return w.err == nil && (isIdle && !w.awaitsLane() && !w.awaitsMatcher() || w.passedEnd)
}

// maxWhole is the largest number of events of one revision that Next always returns together. The
// deletion of a range can have many more.
const maxWhole = 4096

// Next appends the available events to buf, without waiting for changes. It returns at most limit events,
// and the rest of the last transaction, unless that has more than maxWhole. If there are more, Ready
// receives. Errors: ErrTooLate if changes that the watch still needed are no longer kept, ErrClosed, and
// that of EndWith. All are final.
func (w *Watch) Next(buf []Event, limit int) ([]Event, error) {
	w.beginMatching()
	events, err := w.appendEvents(buf, limit)
	if err := w.endMatching(); err != nil {
		return events[:len(buf)], err
	}
	return events, err
}

// appendEvents does the work of Next.
func (w *Watch) appendEvents(buf []Event, limit int) ([]Event, error) {
	begin, goal := len(buf), len(buf)+limit
	for len(buf) < goal && !w.isPastEnd(buf[begin:]) {
		scan, until, renewals, err := w.takeFound(goal-len(buf) < limit)
		if err != nil {
			return buf, err
		}

		st := w.store.now.Load()
		h := &st.hist // h has the entries in w.taken, and perhaps newer ones
		renewal, err := w.nextRenewal(st, renewals)
		end := h.next // the entries below end come before the next renewal
		if renewal != nil {
			end = h.firstEntryFrom(renewal.cur.seqn)
		}
		switch {
		case err != nil:
		case len(w.taken) > 0 && w.taken[0] < end:
			if w.awaitsWriter(h) {
				return buf, nil
			}
			buf, err = w.collectFound(h, buf, goal, end)
		case len(w.taken) == 0 && scan < min(until, end):
			buf, err = w.searchHistory(st, buf, goal, scan, min(until, end))
		case renewal != nil:
			buf = append(buf, w.eventOf(renewal))
			w.skipRenewalsBelow(renewal.cur.seqn + 1)
		default:
			return buf, nil
		}

		if err != nil {
			w.setError(err)
			return buf, err
		}
	}
	if w.isPastEnd(buf[begin:]) {
		w.mu.Lock()
		w.passedEnd = true
		w.mu.Unlock()
	}
	w.signalReady()
	return buf, nil
}

// isPastEnd reports whether events show the caller of WatchUntil that it has all changes that it wants. A
// search for further events would be wasted.
func (w *Watch) isPastEnd(events []Event) bool {
	return w.untilRev != MaxRev && len(events) > 0 && events[len(events)-1].Seqn > w.untilRev
}

// takeFound fetches the watch's pending work under its lock. It moves the entries in w.found to w.taken,
// or returns the entries [scan, until) that still have to be searched. It also returns the revisions with
// pending renewals. got says whether Next already has events to return.
func (w *Watch) takeFound(got bool) (scan, until int64, renewals revSpan, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.taken) == 0 && w.searchFrom == w.searchTo {
		w.taken, w.found = w.found, w.taken
	}
	w.returning = got || len(w.taken) > 0 || w.searchFrom < w.searchTo || !w.renewals.isEmpty()
	return w.searchFrom, w.searchTo, w.renewals, w.err
}

// collectFound appends the events of the entries in w.taken that are below end. w.taken may have only a
// part of a transaction, because the writer reports the entries one by one. The history has all of it. For
// long revisions, see watch_long.go.
func (w *Watch) collectFound(h *history, buf []Event, goal int, end int64) ([]Event, error) {
	n := 0
	for ; n < len(w.taken) && w.taken[n] < end && len(buf) < goal; n++ {
		i := w.taken[n]
		if i < w.returnedTo {
			continue
		}
		if i < h.first {
			return buf, ErrTooLate
		}
		switch s := h.entry(i); {
		case !s.joined:
			buf, w.returnedTo = append(buf, w.eventOf(s)), i+1
		case !h.isLongFrom(i):
			buf, w.returnedTo = w.appendRevision(h, buf, i)
		case n == 0:
			return w.collectLong(h, buf), nil
		default:
			end = i // Next continues at this entry, after it has asked awaitsWriter
			n--
		}
	}
	w.taken = w.taken[:copy(w.taken, w.taken[n:])]
	return buf, nil
}

// appendRevision appends the matching events of one revision from entry i on, at most maxWhole. All
// but the last event of the revision have More set. It returns the entry at which to continue.
func (w *Watch) appendRevision(h *history, buf []Event, i int64) ([]Event, int64) {
	begin := len(buf)
	for joined := true; joined; i++ {
		s := h.entry(i)
		if s.event && w.matches(s.cur.record().path()) {
			if len(buf)-begin == maxWhole {
				return buf, i
			}
			buf = append(buf, w.eventOf(s)) // eventOf sets More if any entry of the revision follows
		}
		joined = s.joined
	}

	if len(buf) > begin {
		buf[len(buf)-1].More = false
	}
	return buf, i
}

// searchHistory appends the matching events of the entries [scan, until). For a single file it looks
// only at the changes of that path. If the glob can match few paths, it finds their entries, and
// leaves them to collectFound.
func (w *Watch) searchHistory(st *state, buf []Event, goal int, scan, until int64) ([]Event, error) {
	h := &st.hist
	scan = max(scan, w.returnedTo)
	if scan < min(until, h.first) {
		return buf, ErrTooLate
	}
	if w.glob.hasWildcard() && until-scan > fewChanges && scan >= w.crowdedTo {
		if entries, ok := st.changesOf(w.glob, w.matches, max(scan, h.firstEntryFrom(w.fromRev)), until, MaxRev); ok {
			w.taken = entries
			w.endSearch(until)
			return buf, nil
		}
		w.crowdedTo = until // trying changesOf again in each call would take quadratic time
	}

	for begin := len(buf); scan < until && len(buf) < goal && !w.isPastEnd(buf[begin:]); {
		if !w.glob.hasWildcard() {
			if scan = st.nextChangeOf(w.glob.String(), scan); scan >= until {
				scan = until
				break
			}
		}
		if s := h.entry(scan); s.cur.seqn < w.fromRev || !s.joined && !s.event {
			scan++
			continue
		}
		if !w.glob.hasWildcard() && h.isLongFrom(scan) {
			buf, scan = w.appendChangesOfFile(st, buf, scan)
			continue
		}
		buf, scan = w.appendRevision(h, buf, scan)
	}
	w.returnedTo = scan
	w.endSearch(scan)
	return buf, nil
}

// endSearch notes that the entries below scan were searched.
func (w *Watch) endSearch(scan int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.searchFrom = min(scan, w.searchTo)
}

// changesOf returns the entries in [from, until) that change matching files. It reads the versions of
// all paths that begin like the glob. If these are many, compared with the entries, or more than most, ok
// is false. matches compares a path with the glob.
func (st *state) changesOf(g Glob, matches func(path string) bool, from, until, most int64) (entries []int64, ok bool) {
	h, prefix := &st.hist, g.pattern.Prefix()
	left := min((until-from)/16, most)
	for depth := strings.Count(prefix, "/"); depth <= len(st.tree.levels); depth++ {
		var c btree.Cursor
		for c.Seek(st.tree.levelRoot(depth), prefix); c.SkipToEntry(); c.Next() {
			path, id := c.Entry()
			if !strings.HasPrefix(path, prefix) {
				break
			}
			if left--; left < 0 {
				return nil, false
			}
			if !matches(path) {
				continue
			}

			for v := h.asOf(st.tree.versions.get(id), h.last); v != nil && v.idx >= from; v = h.entry(v.idx).old {
				if left--; left < 0 {
					return nil, false
				}
				if v.idx < until && h.entry(v.idx).event {
					entries = append(entries, v.idx)
				}
			}
		}
	}
	slices.Sort(entries)
	return entries, true
}

// nextChangeOf returns the first entry from entry i on that changes a path, or the end of the history if
// there is none.
func (st *state) nextChangeOf(path string, i int64) int64 {
	v := st.hist.asOf(st.tree.newestVersion(path), st.hist.last)
	if v == nil || v.idx < i {
		return st.hist.next
	}
	return st.hist.oldestFrom(v, i).idx
}

// Event is one change of a file. A failed mutation has the event that sets /ctl/err, unless the error is
// ErrRepeated or ErrStaleStamp, or /ctl/err cannot be a file.
//
// Package internal/meta/origin has the steps to add a field that reaches the clients.
type Event struct {
	Seqn  int64
	Path  string
	Value []byte // the new value, unless Del is true; must not be modified
	Rev   int64  // Seqn, or Missing for a deletion
	Del   bool
	More  bool // more changes with this seqn follow

	Fields []byte // the metadata of the change: see Step.Fields

	Created, Writes int64 // the revision that created the file, and how often it was set; 0 for a deletion, or if unknown

	// Previous is the file before the change. It is nil if the file did not exist, or if
	// Watch.IncludePrevious was not called.
	Previous *File
}

func (w *Watch) eventOf(s *historyEntry) Event {
	e := s.toEvent()
	if w.previous && s.old.isFile() {
		e.Previous = new(File)
		s.old.writeTo(e.Previous)
	}
	return e
}

func (s *historyEntry) toEvent() Event {
	path, value, _ := s.cur.record().split()
	e := Event{Seqn: s.cur.seqn, Path: path, More: s.joined, Fields: s.cur.record().fields()}
	if e.Del = s.dead; !e.Del {
		e.Value, e.Rev = value, e.Seqn
		e.Created, e.Writes = s.cur.created, s.cur.writes()
	}
	return e
}

// Events appends to buf the kept changes with seqns in [from, to], in order.
func (s *Store) Events(from, to int64, buf []Event) []Event {
	h := &s.now.Load().hist
	for i := h.firstEntryFrom(from); i < h.next; i++ {
		switch e := h.entry(i); {
		case e.cur.seqn > to:
			return buf
		case e.event:
			buf = append(buf, e.toEvent())
		}
	}
	return buf
}

// watchers is the set of open watches.
type watchers struct {
	count   atomic.Int64 // the number of open watches; while it is 0 the writer does not lock mu
	offered atomic.Int64 // all watches were notified of the changes up to this revision

	hasDeferred atomic.Bool // deferred is not empty

	mu         sync.Mutex
	index      watchIndex
	deferred   []*deferredGroup // the matcher's groups; the lanes append, and the matcher removes
	isMatching bool             // the matcher runs
}

// endBefore ends the watches that began before entry first with ErrTooLate. Replace calls it when the
// store switches to a successor's tree. Watches that wait for revisions above applied stay open.
func (ws *watchers) endBefore(applied, first int64) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, g := range ws.index.groups {
		for _, w := range g.watches {
			if w.fromRev <= applied && w.sinceEntry < first {
				w.setError(ErrTooLate)
			}
		}
	}
}
