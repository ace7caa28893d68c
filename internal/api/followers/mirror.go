package followers

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file keeps the state of one mirror: when its stream has to ask, and what its reports prove.

// Account pays for the memory of a mirror's report. *api.Holder implements it.
type Account interface {
	ReserveReport(bytes int) (ok bool)
	Release(bytes int)
}

// Source is the watch that feeds a mirror. *visible.Changes implements it.
type Source interface {
	// Quiet reports whether the watch has no changes left to send: see store.Watch.Quiet.
	Quiet() bool
	// Wake makes the watch's stream look for changes, and then call Entry.AskIfIdle.
	Wake()
}

// askAgain is how long a stream waits for the answer to an ask before it repeats the ask. A report can be lost
// on its way over HTTP.
const askAgain = time.Second

// noRoom replaces the message of a rejection if the user's account cannot pay for it.
const noRoom = "the node has no room for the message"

// mirror is the state of an Entry that feeds a mirror. The stream has sent no change in (changed, position], so a
// report with checked >= changed holds up to position.
type mirror struct {
	account Account
	began   time.Time

	wanted   atomic.Int64 // the revision after which the stream has to ask, or 0; it changes only under mu
	lastSent int64        // the revision of the latest change that was sent; only the stream uses it

	mu      sync.Mutex
	source  Source // nil until Attach
	isEnded bool
	waiting []*look // the looks for whose revision the mirror is behind

	changed, position int64
	askedAt           time.Time // the time of the latest ask
	askedRev          int64     // the revision of the latest ask
	behindSince       time.Time // when a look has first found the mirror behind; zero while it has answered all

	number    int64 // the number of the latest report; 0 before the first one
	checked   int64
	confirmed int64 // the mirror has applied or rejected all changes up to this revision
	rev       int64
	rejection string
	charged   int // the bytes that the account pays
	since     time.Time
}

// Attach gives a mirror's entry its watch, whose first revision is from. The stream calls it before the first
// change.
func (e *Entry) Attach(source Source, from int64) {
	if e == nil || e.mirror == nil {
		return
	}
	m := e.mirror
	m.mu.Lock()
	defer m.mu.Unlock()
	m.source, m.lastSent = source, from-1
}

// AskAfter notes that the stream has sent a change. If it returns a revision, the stream has to send an ask with it.
func (e *Entry) AskAfter(ev *store.Event) (rev int64) {
	if e == nil || e.mirror == nil {
		return 0
	}
	m := e.mirror
	m.lastSent = ev.Seqn
	if wanted := m.wanted.Load(); wanted == 0 || ev.Seqn < wanted || ev.More {
		return 0
	}
	return m.reach(ev.Seqn)
}

// AskIfIdle is AskAfter for a stream that has found no further change.
func (e *Entry) AskIfIdle(st *store.Store) (rev int64) {
	if e == nil || e.mirror == nil {
		return 0
	}
	m := e.mirror
	wanted := m.wanted.Load()
	if wanted == 0 {
		return 0
	}
	// Offered comes before Quiet. Otherwise a change could arrive between the calls, and count as sent.
	if offered := st.Offered(); offered >= wanted && m.source.Quiet() {
		return m.reach(offered)
	}
	return 0
}

// reach notes that the stream has sent all changes up to position. It returns the revision of an ask, or 0 if an
// earlier report or ask covers these changes.
func (m *mirror) reach(position int64) (ask int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.wanted.Load() <= position {
		m.wanted.Store(0)
	}
	m.changed, m.position = m.lastSent, position
	m.advance()
	if m.confirmed >= position || m.askedRev >= m.changed && time.Since(m.askedAt) < askAgain {
		return 0
	}
	m.askedAt, m.askedRev = time.Now(), position
	return position
}

// advance raises confirmed as far as the latest report allows, and informs the looks that have waited for that. mu
// is held.
func (m *mirror) advance() {
	if m.number == 0 {
		return
	}
	if m.confirmed = max(m.confirmed, m.checked); m.checked >= m.changed {
		m.confirmed = max(m.confirmed, m.position)
		m.behindSince = time.Time{}
	}
	m.waiting = slices.DeleteFunc(m.waiting, func(l *look) bool {
		if m.stateAt(l.rev) == proto.Watcher_BEHIND {
			return false
		}
		l.noteAnswer()
		return true
	})
}

// Report records a mirror's report. It ignores one that a later report has overtaken.
func (e *Entry) Report(r *proto.MirrorReport) {
	if e == nil || e.mirror == nil {
		return
	}
	m := e.mirror
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isEnded || r.Number <= m.number {
		return
	}
	m.number, m.checked, m.rev = r.Number, r.Checked, max(r.Rev, 0)
	m.since = time.Now().Add(-milliseconds(r.SinceMs))
	e.setRejection(cutText(r.Rejection, proto.MaxRejection))
	m.advance()
}

// milliseconds converts a time that a client has sent. It takes a negative one as 0, and prevents an overflow.
func milliseconds(ms int64) time.Duration {
	const century = 100 * 365 * 24 * time.Hour
	return time.Duration(min(max(ms, 0), century.Milliseconds())) * time.Millisecond
}

// setRejection replaces the mirror's message, with its charge and its count. mirror.mu is held.
func (e *Entry) setRejection(text string) {
	m := e.mirror
	switch {
	case text == m.rejection:
		return
	case m.rejection == "":
		e.registry.countRejecting(e.follower.Glob.String(), 1)
	case text == "":
		e.registry.countRejecting(e.follower.Glob.String(), -1)
	}
	m.account.Release(m.charged)
	m.rejection, m.charged = text, len(text)
	if text != "" && !m.account.ReserveReport(len(text)) {
		m.rejection, m.charged = noRoom, 0
	}
}

// endMirror frees the mirror's report, and returns its last state. It returns nil if the mirror has already ended.
func (e *Entry) endMirror() *departure {
	m := e.mirror
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isEnded {
		return nil
	}
	last := &departure{follower: e.follower, began: m.began, rev: m.rev, rejection: m.rejection}
	e.setRejection("")
	for _, l := range m.waiting {
		l.noteAnswer()
	}
	m.isEnded, m.waiting = true, nil
	return last
}

// stateAt says whether the mirror runs a revision. mu is held.
func (m *mirror) stateAt(rev int64) proto.Watcher_State {
	// The revision of a saved copy can be from another history, as after a restore, and then proves nothing.
	hasPassed := m.rev < m.checked || m.rev == m.checked && m.rejection == ""
	switch {
	case m.rev >= rev && hasPassed:
		return proto.Watcher_CURRENT
	case m.confirmed < rev:
		return proto.Watcher_BEHIND
	case m.rejection != "":
		return proto.Watcher_REJECTED
	}
	return proto.Watcher_CURRENT
}

// join makes the stream ask the mirror, and the look wait for it, unless its state at the look's revision is known.
func (m *mirror) join(l *look) (isBehind bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isEnded || m.stateAt(l.rev) != proto.Watcher_BEHIND {
		return false
	}
	l.unanswered.Add(1)
	m.waiting = append(m.waiting, l)
	m.wanted.Store(max(m.wanted.Load(), l.rev))
	if m.behindSince.IsZero() {
		m.behindSince = time.Now()
	}
	return true
}

// wake wakes the stream if it has yet to ask, and reports whether that is so.
func (m *mirror) wake() (hasToAsk bool) {
	m.mu.Lock()
	source, hasToAsk := m.source, !m.isEnded && m.wanted.Load() != 0
	m.mu.Unlock()
	if hasToAsk && source != nil {
		source.Wake()
	}
	return hasToAsk
}

// leave ends a look's wait for the mirror.
func (m *mirror) leave(l *look) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waiting = slices.DeleteFunc(m.waiting, func(other *look) bool { return other == l })
}

// describe adds the mirror's state at a revision to its row.
func (m *mirror) describe(row *proto.Watcher, rev int64, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	row.State, row.Rev, row.AgeMs = m.stateAt(rev), m.rev, now.Sub(m.began).Milliseconds()
	since := m.since
	if m.isEnded { // Its message is gone, so it must not count as current.
		row.State, since = proto.Watcher_GONE, now
	} else if row.State == proto.Watcher_BEHIND {
		since = m.behindSince
	}
	if row.State != proto.Watcher_CURRENT {
		row.Message = m.rejection
	}
	if !since.IsZero() {
		row.SinceMs = max(now.Sub(since).Milliseconds(), 0)
	}
}
