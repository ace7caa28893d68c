package conn

import (
	"sync"
	"time"

	"github.com/ha/doozer/proto"
)

const (
	// rejectionPause is the shortest time between two unasked reports of a rejection.
	rejectionPause = time.Second
	// interimDelay is how long a mirror that is not done with an ask holds back its answer. An ask often arrives
	// together with the change, and one report then suffices.
	interimDelay = 100 * time.Millisecond
)

// Stage is a point in a mirror's sequence of views. Revisions alone would not order the views, since they can begin
// again in another cluster.
type Stage struct {
	Read int   // counts the mirror's reads of all files; 0 for a saved copy
	Rev  int64 // the revision of that read, or of the latest change since
}

// IsBefore reports whether s is earlier than other.
func (s Stage) IsBefore(other Stage) bool {
	return s.Read < other.Read || s.Read == other.Read && s.Rev < other.Rev
}

// MirrorState is what a mirror tells the nodes.
type MirrorState struct {
	Checked   Stage  // the latest view that was applied or rejected
	Rev       int64  // the revision of the files that the program has, or 0
	Rejection string // why the view Checked was rejected; empty if it was applied
}

// Reporter sends the reports of one mirror, by the rules of doc/dev/libraries.md. It has no goroutine, and a timer
// only while a report is due. The connection's reader answers the asks, so they reach neither the queue of the
// watch nor the mirror, which may be busy with a check.
type Reporter struct {
	id       string
	getState func() MirrorState

	mu     sync.Mutex // locked before the locks of the mirror and the connection
	state  MirrorState
	since  time.Time // when the mirror began to run state.Rev, or to reject
	number int64     // the number of the latest report
	watch  reportedWatch

	rejectedAt time.Time   // when a rejection was reported last
	timer      *time.Timer // sends the next report; nil if none is due
	due        time.Time   // when the timer fires
}

// reportedWatch is the request that feeds a mirror. A node keeps the reports with that request.
type reportedWatch struct {
	sub  *subscription // nil if there is no request
	tag  int32         // 0 until the request is sent
	read int           // the read whose changes the request follows: see Stage.Read

	asked          int64 // the revision of the latest ask
	askedAfter     int64 // the revision of the last change before that ask
	owesAnswer     bool  // the node has not received a report that covers the ask
	knowsRejection bool  // the latest report to this request was a rejection
}

// NewReporter returns the reporter of the mirror with an id. Update calls getState.
func NewReporter(id string, getState func() MirrorState) *Reporter {
	return &Reporter{id: id, getState: getState}
}

// ID returns the mirror's id.
func (r *Reporter) ID() string { return r.id }

// Update takes the mirror's new state, and reports it if the node needs to know. It does not block. r may be nil.
func (r *Reporter) Update() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	old, state := r.state, r.getState()
	if state == old {
		return
	}
	rejects := state.Rejection != ""
	if r.state = state; rejects != (old.Rejection != "") || !rejects && state.Rev != old.Rev {
		r.since = time.Now()
	}

	w := &r.watch
	switch {
	case w.owesAnswer && r.coversAsk(), w.knowsRejection && !rejects:
		r.sendReport()
	case w.owesAnswer:
		r.sendReportIn(interimDelay)
	case rejects:
		r.sendReportIn(rejectionPause - min(time.Since(r.rejectedAt), rejectionPause))
	default:
		r.stopTimer() // a rejection has healed before its report was due
	}
}

// beginWatch makes sub the mirror's request, before that is sent.
func (r *Reporter) beginWatch(sub *subscription, read int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watch = reportedWatch{sub: sub, read: read}
	r.stopTimer()
}

// noteSent notes the tag of a request, and tells its node of a rejection.
func (r *Reporter) noteSent(sub *subscription, tag int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if sub != r.watch.sub {
		return
	}
	if r.watch.tag = tag; r.state.Rejection != "" {
		r.sendReport()
	}
}

// endWatch notes that the stream of a request has ended.
func (r *Reporter) endWatch(sub *subscription) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if sub == r.watch.sub {
		r.watch = reportedWatch{}
		r.stopTimer()
	}
}

// answerAsk handles an ask that has followed the change of revision after. Only the connection's reader calls it.
// The reader flushes the answers to all asks that have arrived together.
func (r *Reporter) answerAsk(sub *subscription, ask *Reply, after int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := &r.watch
	if sub != w.sub {
		return
	}
	w.tag, w.asked, w.askedAfter, w.owesAnswer = ask.tag, ask.Rev, after, true
	if r.coversAsk() {
		r.queueReport()
		sub.conn.readerMustFlush = true
	} else {
		r.sendReportIn(interimDelay)
	}
}

// coversAsk reports whether the mirror is done with all changes before the latest ask. mu is held.
func (r *Reporter) coversAsk() bool {
	return r.state.Checked.Read == r.watch.read && r.state.Checked.Rev >= r.watch.askedAfter
}

// newReport returns the next report. mu is held.
func (r *Reporter) newReport() *proto.MirrorReport {
	r.number++
	report := &proto.MirrorReport{Number: r.number, Rejection: r.state.Rejection}
	if r.coversAsk() {
		report.Checked = max(r.state.Checked.Rev, r.watch.asked)
	} else if r.state.Checked.Read == r.watch.read {
		report.Checked = r.state.Checked.Rev
	}
	if r.state.Rev <= report.Checked { // a higher revision may be from another cluster
		report.Rev = r.state.Rev
	}
	if !r.since.IsZero() {
		report.SinceMs = time.Since(r.since).Milliseconds()
	}
	return report
}

// queueReport adds a report to the output of the watch's connection, if there is a node that takes it. mu is held.
func (r *Reporter) queueReport() (isQueued bool) {
	r.stopTimer()
	w := &r.watch
	if w.tag == 0 || w.sub.conn.IsOld() {
		return false
	}
	if w.knowsRejection = r.state.Rejection != ""; w.knowsRejection {
		r.rejectedAt = time.Now()
	}
	w.owesAnswer = w.owesAnswer && !r.coversAsk()

	q := new(Request)
	q.SetVerb(proto.Request_REPORT)
	q.Msg.OtherTag = &w.tag
	q.Msg.Value, _ = r.newReport().MarshalVT() // encoding cannot fail
	w.sub.conn.mu.Lock()
	defer w.sub.conn.mu.Unlock()
	w.sub.conn.queueRequest(q, nil) // a node answers this verb only to refuse it
	return true
}

// sendReport writes a report. mu is held.
func (r *Reporter) sendReport() {
	if r.queueReport() {
		r.watch.sub.conn.Flush()
	}
}

// sendReportIn writes a report of the state that the mirror has after a delay, unless one is due earlier. mu is held.
func (r *Reporter) sendReportIn(delay time.Duration) {
	due := time.Now().Add(delay)
	switch {
	case delay == 0:
		r.sendReport()
	case r.timer == nil || due.Before(r.due):
		r.stopTimer()
		r.timer, r.due = time.AfterFunc(delay, r.sendIfDue), due
	}
}

// sendIfDue is the function of the timer, which may have been stopped or replaced too late.
func (r *Reporter) sendIfDue() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timer != nil && !time.Now().Before(r.due) {
		r.sendReport()
	}
}

func (r *Reporter) stopTimer() {
	if r.timer != nil {
		r.timer.Stop()
		r.timer = nil
	}
}

// mirrorCursor returns the stream's cursor if that feeds a program's mirror, and otherwise nil.
func (s *Stream) mirrorCursor() *WatchCursor {
	if watch, ok := s.cursor.(*WatchCursor); ok && watch.Reporter != nil {
		return watch
	}
	return nil
}

// takeAsk passes an ask to the mirror's reporter. It leaves the stream's position alone.
func (sub *subscription) takeAsk(ask Reply) {
	watch := sub.mirrorCursor()
	if watch == nil {
		return
	}
	sub.mu.Lock()
	after, hasQueued := watch.Shown, sub.head < len(sub.queue)
	sub.mu.Unlock()
	watch.Reporter.answerAsk(sub, &ask, after)
	if hasQueued { // the answer before the ask has left that to its follower: see Reply.isFollowed
		sub.wakeReader()
	}
}
