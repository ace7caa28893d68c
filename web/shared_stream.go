package web

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/balance"
	"github.com/ha/doozer/internal/api/followers"
	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/store"
)

// sharedStream sends the changes of many watches. Each watch has a goroutine, and they take turns
// change by change. So neither a backlog nor a wait for the disks holds up another watch.
type sharedStream struct {
	*Server
	who     *rights.Login
	meter   *load.Meter
	memory  *api.Holder
	client  *balance.Client
	period  time.Duration // the time between two heartbeats
	watches []*sharedWatch

	wake    chan struct{} // cap 1: asks run to send the watches' positions now
	movedTo atomic.Int64  // the store's revision when the positions were last sent
	// sentAway is set when the node hands over its clients. The stream then ends once each watch has sent
	// its backlog.
	sentAway atomic.Bool

	mu    wait.Mutex // held during writes
	out   frames
	ended int // the number of watches that have ended
}

// sharedWatch is a watch of a sharedStream. It is a visible.Receiver.
type sharedWatch struct {
	stream  *sharedStream
	index   int // the watch's index in the request's list
	spec    watchSpec
	awaited atomic.Int64 // the revision of the change that waits for the disks, or 0

	follower *followers.Entry // lists the watch for /v1/watchers; may be nil

	// stream.mu protects the following fields.
	changes *visible.Changes // nil before the watch begins, and after its end
	sent    watchPosition    // the position after the last change that was sent
	isDue   bool             // the watch must send its position once it has no backlog

	// mayLeave is true if the watch has sent its resume position, or has ended, since the node began to
	// move the client to another node (SendAway).
	mayLeave bool
}

// watchEnd is the data of a watch's last event.
type watchEnd struct {
	Watch int `json:"watch"`
	problem
}

var errNoWatchLeft = errors.New("all watches have ended")

// run sends until ctx ends, a write fails, or no watch is left. It also ends after SendAway, and when
// the client's login is no longer valid.
func (st *sharedStream) run(ctx context.Context, out frames) error {
	st.out = out
	st.limits.HandOver.Add(st)
	defer st.limits.HandOver.Remove(st)
	st.shared.add(st)
	defer st.shared.remove(st)

	var watches sync.WaitGroup
	defer watches.Wait()
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	err := st.sendBeat()
	for _, w := range st.watches {
		watches.Go(func() { w.run(ctx, end) })
	}

	beat := time.NewTimer(untilGrid(st.period))
	defer beat.Stop()
	for err == nil && len(st.watches) > 0 {
		select {
		case <-beat.C:
			err = st.sendBeat()
			beat.Reset(untilGrid(st.period))
		case <-st.wake:
			err = st.sendPositions()
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	return err
}

// sendBeat sends the latest revision that the node can show, and the positions of the watches. A
// client suspects its node if two beats have the same revision.
func (st *sharedStream) sendBeat() error {
	st.mu.Lock()
	defer st.mu.Unlock()
	shown := st.cfg.Store.Offered()
	for _, w := range st.watches {
		if awaited := w.awaited.Load(); awaited > 0 {
			shown = min(shown, awaited-1)
		}
	}
	st.out.borrow()
	st.out.buf = appendCrowdedComment(st.appendSickComment(st.out.buf), st.client)
	st.out.addPosition(watchPosition{rev: shown})
	st.addPositions()
	return st.out.flush()
}

// sendPositions sends the watches' positions between two heartbeats. After SendAway, the stream ends
// with these positions, because the history of the client's next node may not reach back to older ones.
// The final event, leave, spares the client an attempt to reconnect to this node.
func (st *sharedStream) sendPositions() error {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.addPositions()
	hasBacklog := func(w *sharedWatch) bool { return w.changes != nil && !w.mayLeave }
	if st.sentAway.Load() && !slices.ContainsFunc(st.watches, hasBacklog) {
		return cmp.Or(st.out.sendEvent("leave", "", struct{}{}), errSentAway)
	}
	return st.out.flush()
}

func (st *sharedStream) addPositions() {
	st.movedTo.Store(st.cfg.Store.Offered())
	for _, w := range st.watches {
		w.isDue = true
		w.addPositionIfDue()
	}
}

// SendAway implements api.Movable.
func (st *sharedStream) SendAway() {
	st.sentAway.Store(true)
	st.askForPositions()
}

func (st *sharedStream) askForPositions() {
	select {
	case st.wake <- struct{}{}:
	default:
	}
}

// sharedStreams has a server's open streams that carry several watches each. While there are any, it
// calls keepPositions on each at every multiple of beatGrid, so that the clients' resume positions stay
// within the history. The zero value is ready.
type sharedStreams struct {
	mu    sync.Mutex
	open  map[*sharedStream]struct{}
	check *time.Timer // the timer for the next calls of keepPositions; nil without streams
}

func (s *sharedStreams) add(st *sharedStream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.check == nil {
		s.open = make(map[*sharedStream]struct{})
		s.check = time.AfterFunc(untilGrid(beatGrid), s.keepAllPositions)
	}
	s.open[st] = struct{}{}
}

func (s *sharedStreams) remove(st *sharedStream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.open, st); len(s.open) == 0 {
		s.check.Stop()
		s.check = nil
	}
}

func (s *sharedStreams) keepAllPositions() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for st := range s.open {
		st.keepPositions()
	}
	if s.check != nil {
		s.check.Reset(untilGrid(beatGrid))
	}
}

// keepPositions requests that the watches' positions are sent again if they have left the newest quarter
// of the history. A client reopens its stream from these positions to add a watch, and under heavy load
// the history can be shorter than the time between two heartbeats.
func (st *sharedStream) keepPositions() {
	first, last := st.cfg.Store.FirstKept(), st.cfg.Store.Offered()
	if last-st.movedTo.Load() > (last-first)/4 {
		st.askForPositions()
	}
}

// run sends the watch's changes, and then why it has ended. It calls endStream if that concerns
// all watches.
func (w *sharedWatch) run(ctx context.Context, endStream func(error)) {
	st := w.stream
	defer func() {
		if why := recover(); why != nil {
			st.logPanic("/v1/watches", why)
			endStream(errPanic)
		}
	}()

	why := w.follow(ctx)
	// If the login is no longer valid, the whole stream ends, so that the client can reconnect with a
	// newer secret.
	isLoggedOut := access.LevelOf(st.who.User()) < access.Read
	if ctx.Err() != nil || isLoggedOut {
		endStream(why)
	} else if err := w.sendEnd(why); err != nil {
		endStream(err)
	}
}

func (w *sharedWatch) follow(ctx context.Context) error {
	st := w.stream
	defer func() { w.follower.RemoveAt(st.cfg.Store.View().Applied()) }()
	if w.index > 0 { // The first watch uses the request's own share of the limit on watches.
		if err := st.limits.AdmitSharedWatch(st.memory); err != nil {
			return err
		}
		defer st.limits.ReleaseWatch()
		defer st.memory.Release(api.WatchBytes)
		st.meter.Watches.Add(1)
		defer st.meter.Watches.Add(-1)
	}
	changes, release, err := st.openWatch(ctx, st.who, w.spec)
	if err != nil {
		return err
	}
	defer release()
	defer w.Keep(store.Kept{})
	w.follower.Attach(changes, w.spec.after.rev+1)

	st.mu.Lock()
	if w.changes = changes; w.spec.isNew {
		w.addIndex()
		st.out.addPosition(w.sent)
		_ = st.out.flush() // If this write fails, Receive returns the error when it next flushes.
	}
	st.mu.Unlock()
	for {
		ev, err := changes.Receive(ctx, w, takeMax)
		if err != nil {
			return err
		}
		w.addChange(ev) // If this write fails, Receive returns the error when it next flushes.
	}
}

func (w *sharedWatch) addChange(ev *store.Event) {
	st := w.stream
	st.mu.Lock()
	defer st.mu.Unlock()
	w.sent.moveTo(positionAfter(ev, w.changes))
	w.addIndex()
	st.encodeChange(&st.out, ev, w.sent, w.index, w.spec.parsed)
	if rev := w.follower.AskAfter(ev); rev > 0 {
		st.out.addAsk(w.index, rev)
	}
}

func (w *sharedWatch) sendEnd(why error) error {
	st := w.stream
	st.mu.Lock()
	defer st.mu.Unlock()
	w.changes = nil
	w.noteNoBacklog()
	st.ended++
	w.addIndex()
	err := st.out.sendEvent("end", "", watchEnd{w.index, problemOf(why)})
	if st.ended == len(st.watches) {
		return errNoWatchLeft
	}
	return err
}

// addIndex begins an event with the field "watch", which has this watch's index. Standard SSE parsers
// drop that field, so an event's JSON data repeats the index.
func (w *sharedWatch) addIndex() {
	out := &w.stream.out
	out.borrow()
	out.buf = append(strconv.AppendInt(append(out.buf, "watch: "...), int64(w.index), 10), '\n')
}

// addPositionIfDue adds an event with the watch's position, if one is due and the watch has no backlog.
// It first advances the position to the latest revision that the store has offered to watches.
func (w *sharedWatch) addPositionIfDue() (isAdded bool) {
	// Call Offered before Quiet. Otherwise a change could arrive between the calls, and the position
	// would skip it.
	offered := w.stream.cfg.Store.Offered()
	if !w.isDue || w.changes == nil || !w.changes.Quiet() {
		return false
	}
	if offered > w.sent.rev {
		w.sent.moveTo(watchPosition{rev: offered})
	}
	w.isDue = false
	w.noteNoBacklog()
	w.addIndex()
	w.stream.out.addPosition(w.sent)
	return true
}

// noteNoBacklog records that this watch no longer delays the end of the stream after SendAway, and wakes
// the stream, which may be waiting only for this watch.
func (w *sharedWatch) noteNoBacklog() {
	if !w.mayLeave && w.stream.sentAway.Load() {
		w.mayLeave = true
		w.stream.askForPositions()
	}
}

// AwaitShown implements visible.Receiver.
func (w *sharedWatch) AwaitShown(ctx context.Context, ev *store.Event) error {
	st := w.stream
	defer w.awaited.Store(0)
	for !st.durable.IsShown(ev.Path, ev.Seqn) {
		w.awaited.Store(ev.Seqn)
		if err := cmp.Or(ctx.Err(), w.Flush()); err != nil {
			return err
		}
		st.diskWaits.await(ctx, st.durable, ev)
	}
	return nil
}

// AwaitRoom implements visible.Receiver. It waits for the write of another watch, and returns its error.
func (w *sharedWatch) AwaitRoom() error {
	w.stream.mu.Lock()
	defer w.stream.mu.Unlock()
	return w.stream.out.err
}

// Keep implements visible.Receiver.
func (w *sharedWatch) Keep(k store.Kept) { w.stream.memory.Keep(w, k) }

// Flush implements visible.Receiver.
func (w *sharedWatch) Flush() error {
	st := w.stream
	st.keepPositions()
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.out.flush()
}

// Idle implements visible.Receiver.
func (w *sharedWatch) Idle() (wake <-chan time.Time, err error) {
	st := w.stream
	st.mu.Lock()
	defer st.mu.Unlock()
	ask := w.follower.AskIfIdle(st.cfg.Store)
	if ask > 0 {
		st.out.addAsk(w.index, ask)
	}
	if !w.addPositionIfDue() && ask == 0 {
		return nil, nil
	}
	return nil, st.out.flush()
}
