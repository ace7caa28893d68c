package web

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/balance"
	"github.com/ha/doozer/internal/api/followers"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// serveWatch serves all changes after the last one that the client has received, or else from a
// given revision on, or from now on.
func (rq *request) serveWatch() error {
	q := rq.parseQuery("glob", "rev", "page", "instances")
	q.flag("page") // Only validate the parameter, which isMonitoring has already used.
	glob, rev, parsed := q.glob(), q.number("rev"), q.flag("instances")
	if q.err != nil {
		return q.err
	}
	if !rq.who.User().MaySearch(glob) {
		return rights.ErrDenied
	}
	if err := rq.limits.HandOver.Check(); err != nil {
		return err
	}
	spec, err := rq.readWatchSpec(glob, rev)
	if err != nil {
		return err
	}
	period, err := rq.readBeatPeriod()
	if err != nil {
		return err
	}
	rq.globBytes = spec.glob.Size()
	changes, release, err := rq.openWatch(rq.ctx, rq.who, spec)
	if err != nil {
		return err
	}

	rq.w.Header().Set(positionHeader, spec.after.String())
	if spec.after.isOfDir {
		rq.w.Header().Set(directoryHeader, "1")
	}
	if check := rq.r.Header.Get(checkHeader); check != "" {
		release()
		return rq.acceptWatch(check)
	}
	entries, unlist, err := rq.addFollowers([]watchSpec{spec})
	if err != nil {
		release()
		return err
	}
	w := &watchStream{Server: rq.Server, memory: rq.place.Holder, changes: changes, sent: spec.after, period: period}
	w.client, w.parsed, w.follower = rq.balanced(), parsed, entries[0]
	w.follower.Attach(changes, spec.after.rev+1)
	w.durableBeats = rq.r.Header.Get(seenHeader) == "" && !spec.glob.AndBelow().MatchesStatusFiles()
	rq.w.Header().Set(beatHeader, strconv.FormatInt(w.period.Milliseconds(), 10))
	return rq.serveDetached(w.run, func() { unlist(); release() })
}

const (
	// checkHeader asks only whether a watch can begin, for a client that then adds it to a shared stream.
	checkHeader = "Doozer-Check"

	// positionHeader has the position after which a watch begins. Only nodes that serve shared
	// streams send it.
	positionHeader = "Doozer-Position"
)

// acceptWatch answers a request that only asks whether a watch can begin. check is the value of its
// checkHeader. The answer is status 204 if the node has room for the watch.
func (rq *request) acceptWatch(check string) error {
	if check != "1" {
		return badRequest("%s is %.40q, and can only be 1", checkHeader, check)
	}
	if err := rq.reserveWait(); err != nil {
		return err
	}
	rq.w.WriteHeader(http.StatusNoContent)
	return nil
}

// beatHeader has the milliseconds between two heartbeats of a watch: the preferred period in a request,
// and the actual period in the response.
const beatHeader = "Doozer-Beat-Ms"

// usualBeat is the default time between two heartbeats at a node with few connections, and quickestBeat
// is the shortest that a client can request. The default spans several pulses, so that each heartbeat
// of a working cluster has a new id.
const (
	usualBeat    = 3 * time.Second
	quickestBeat = time.Second
)

// beatPeriod returns the time between two heartbeats of a new watch. Only heartbeats show a client that
// its node hangs or is cut off. The period grows with the number of connections, or heartbeats would be
// most of the node's work.
func beatPeriod(conns int, wish time.Duration) time.Duration {
	forLoad := (time.Duration(conns) * 10 * time.Millisecond).Round(beatGrid)
	return min(max(forLoad, wish, quickestBeat), beatEvery)
}

// The heartbeats of watches are sent at multiples of beatGrid, so that they wake the node together.
const beatGrid = 200 * time.Millisecond

// untilGrid returns the time until the last multiple of beatGrid within limit. A limit above usualBeat
// is returned unchanged: a node with that many clients is awake anyway, and aligned heartbeats would
// come in large bursts.
func untilGrid(limit time.Duration) time.Duration {
	if limit > usualBeat {
		return limit
	}
	return limit - time.Duration(time.Now().Add(limit).UnixNano())%beatGrid
}

// readBeatPeriod returns the time between two heartbeats of the requested watch: see beatPeriod.
func (rq *request) readBeatPeriod() (time.Duration, error) {
	wish := usualBeat
	if text := rq.r.Header.Get(beatHeader); text != "" {
		millis, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return 0, badRequest("%s is %.40q, which is not a number of milliseconds", beatHeader, text)
		}
		wish = time.Duration(millis) * time.Millisecond
	}
	return beatPeriod(rq.conns.count(), wish), nil
}

// watchStart returns the position after which a watch begins.
func (rq *request) watchStart(glob store.Glob, rev int64) (watchPosition, error) {
	if lastID := rq.r.Header.Get("Last-Event-ID"); lastID != "" {
		return parsePosition(lastID)
	}
	return rq.positionBefore(glob, rev), nil
}

// positionBefore returns the position of a new watch that begins at revision rev, or now if that is 0.
func (s *Server) positionBefore(glob store.Glob, rev int64) watchPosition {
	return watchPosition{rev: cmp.Or(rev, s.durable.FirstChange(glob.String()), s.cfg.Store.View().Applied()+1) - 1}
}

// seenHeader has the revision of the latest change that the client of a watch has received. An
// event's id can be higher, since heartbeats advance it.
const seenHeader = "Doozer-Seen"

// readWatchSpec completes a watch from the headers. Without seenHeader, the client may have
// received any change before the position where the watch begins.
func (rq *request) readWatchSpec(glob store.Glob, rev int64) (watchSpec, error) {
	after, err := rq.watchStart(glob, rev)
	if err != nil {
		return watchSpec{}, err
	}
	spec := watchSpec{glob: glob, after: after, seen: after.lastRev()}
	if below := rq.visible(rq.cfg.Store.View()).Resolve(glob); below.String() != glob.String() {
		spec.after.isOfDir = true
	}
	rq.keep(store.Kept{})
	if text := rq.r.Header.Get(seenHeader); text != "" {
		seen, err := strconv.ParseUint(text, 10, 63)
		if err != nil {
			return spec, badRequest("%s is %.40q, which is not a revision", seenHeader, text)
		}
		spec.seen = int64(seen)
	}
	return spec, nil
}

// watchStream sends the changes of a watch that the client may see, one event for each. It omits no
// change and sends none twice. It is a visible.Receiver.
type watchStream struct {
	*Server
	changes *visible.Changes // the changes that the client may see
	sent    watchPosition    // position after the last change that the client has
	out     frames
	client  *balance.Client
	memory  *api.Holder
	parsed  bool // each change has the fields of an instance

	follower *followers.Entry // lists the watch for /v1/watchers; may be nil

	period time.Duration // the time between two heartbeats
	beatAt time.Time     // when the next beat is due; the first one is due at once
	beat   *time.Timer   // fires at beatAt

	// durableBeats restricts the ids of heartbeats to durable revisions. Even a lossless recovery can
	// drop later revisions, and openWatch would then refuse to resume from them. A client that sends
	// seenHeader gets the newest revisions instead, which show that its node has quorum.
	durableBeats bool

	// sentAway is set when the client has to move to another node. The stream then ends once it has no
	// backlog.
	sentAway atomic.Bool
}

// change is a change as the client receives it.
type change struct {
	Path string `json:"path"`
	Rev  int64  `json:"rev"`
	wholeValue
	Instance *proto.Instance `json:"instance,omitempty"`
	More     bool            `json:"more,omitempty"` // more changes of this revision follow
	origin.JSON
}

// wholeValue is the value of a file in JSON: text, or base64 if it is not UTF-8.
type wholeValue struct {
	Value  *string `json:"value,omitempty"`
	Base64 []byte  `json:"base64,omitempty"`
}

func newWholeValue(b []byte) wholeValue {
	if !utf8.Valid(b) {
		return wholeValue{Base64: b}
	}
	return wholeValue{Value: new(string(b))}
}

// takeMax is how many changes are taken from the store at once. Their values stay in memory until a
// slow client has received them.
const takeMax = 64

// run sends until ctx ends, a write fails, or the client cannot have its next change. In the last case
// it informs the client. It also ends after SendAway.
func (w *watchStream) run(ctx context.Context, out frames) error {
	w.out, w.beat = out, time.NewTimer(w.period)
	defer w.beat.Stop()
	defer w.Keep(store.Kept{})
	w.limits.HandOver.Add(w)
	defer w.limits.HandOver.Remove(w)
	for {
		ev, err := w.changes.Receive(ctx, w, takeMax)
		if errors.Is(err, store.ErrTooLate) || errors.Is(err, rights.ErrDenied) {
			return w.out.sendEvent("end", "", problemOf(err))
		}
		if err != nil {
			return err
		}
		w.addChange(ev) // If this write fails, Receive returns the error when it next flushes.
	}
}

func (w *watchStream) addChange(ev *store.Event) {
	w.sent.moveTo(positionAfter(ev, w.changes))
	w.encodeChange(&w.out, ev, w.sent, noIndex, w.parsed)
	if rev := w.follower.AskAfter(ev); rev > 0 {
		w.out.addAsk(noIndex, rev)
	}
}

// moveTo advances the position of a watch.
func (p *watchPosition) moveTo(next watchPosition) {
	next.isOfDir = p.isOfDir
	*p = next
}

// positionAfter returns the position after the change that was last received from a watch.
func positionAfter(ev *store.Event, from *visible.Changes) watchPosition {
	p := watchPosition{rev: ev.Seqn}
	if ev.More {
		p.rev--
		p.part = from.Part()
	}
	return p
}

// encodeChange adds the event of a change to a stream.
func (s *Server) encodeChange(out *frames, ev *store.Event, id watchPosition, index int, parsed bool) {
	kind := "set"
	if ev.Del {
		kind = "del"
	}
	data, err := s.encoded.encode(ev, parsed)
	out.err = cmp.Or(out.err, err)
	out.addChange(kind, id, index, data)
}

// AwaitShown implements visible.Receiver. It waits until the client may see ev, which can require that ev
// is durable. Meanwhile it sends heartbeats.
func (w *watchStream) AwaitShown(ctx context.Context, ev *store.Event) error {
	var beatAt time.Time
	for !w.durable.IsShown(ev.Path, ev.Seqn) {
		if err := ctx.Err(); err != nil {
			return err
		}
		if now := time.Now(); !now.Before(beatAt) {
			if !beatAt.IsZero() {
				w.addBeat()
			}
			// Each wait below lasts up to quickestBeat. Subtracting half of that picks the wake-up closest
			// to the period.
			beatAt = now.Add(min(w.period, usualBeat) - quickestBeat/2)
			if err := w.Flush(); err != nil {
				return err
			}
		}
		w.diskWaits.await(ctx, w.durable, ev)
	}
	return nil
}

// AwaitRoom implements visible.Receiver. The stream's only watch does its writes itself, so it has room.
func (w *watchStream) AwaitRoom() error { return nil }

// Keep implements visible.Receiver.
func (w *watchStream) Keep(k store.Kept) { w.memory.Keep(w, k) }

// Flush implements visible.Receiver.
func (w *watchStream) Flush() error { return w.out.flush() }

// Idle implements visible.Receiver. If a heartbeat is due, it sends one, which advances the client's
// position past the revisions that had no change for this watch. After SendAway, the stream ends with
// such a heartbeat, because the history of the client's next node may not reach back to an older
// position.
func (w *watchStream) Idle() (wake <-chan time.Time, err error) {
	if rev := w.follower.AskIfIdle(w.cfg.Store); rev > 0 {
		if w.out.addAsk(noIndex, rev); w.Flush() != nil {
			return nil, w.out.err
		}
	}
	isDue := !time.Now().Before(w.beatAt)
	if isDue {
		now, pause := time.Now(), untilGrid(w.period)
		w.beatAt = now.Add(pause)
		w.beat.Reset(pause)
	}
	ends := w.sentAway.Load() // Load the flag after the Reset above, which may have overridden the Reset in SendAway.
	if !isDue && !ends {
		return w.beat.C, nil
	}

	if known := w.beatRev(); w.changes.Quiet() && known > w.sent.rev {
		w.sent.moveTo(watchPosition{rev: known})
	}
	w.addBeat()
	if ends {
		return nil, cmp.Or(w.Flush(), errSentAway)
	}
	return w.beat.C, w.Flush()
}

// beatRev returns the revision for the id of a heartbeat. A client whose watch has no pending changes
// can resume after that revision.
func (w *watchStream) beatRev() int64 {
	offered := w.cfg.Store.Offered()
	if !w.durableBeats || !w.durable.ByDefault() {
		return offered
	}
	// Ask the journals to sync. In an idle cluster they do so only every few seconds, so heartbeats would
	// repeat the same revision, and the client would suspect that the node has lost quorum.
	w.durable.NoteSeen()
	return min(offered, max(w.durable.Rev(), w.cfg.Store.FirstKept()))
}

var errSentAway = errors.New("the node is sending its clients to other nodes")

// SendAway implements api.Movable.
func (w *watchStream) SendAway() {
	w.sentAway.Store(true)
	w.beat.Reset(0)
}

// addBeat shows the client that the stream is alive. It adds a comment with an id: a browser
// reports no event for it, but remembers the id.
func (w *watchStream) addBeat() {
	w.out.borrow()
	w.out.buf = appendCrowdedComment(w.appendSickComment(w.out.buf), w.client)
	w.out.buf = append(w.sent.appendTo(append(w.out.buf, ": up to here\nid: "...)), "\n\n"...)
}

// watchPosition is a position in a watch. Before it are all changes up to revision rev, and part changes
// of revision rev+1. part counts only the changes that the watch matches and that the client may see.
// As an event id it is "41", or "41.2" after two changes of revision 41 if more follow.
type watchPosition struct {
	rev  int64
	part int

	// isOfDir says that the watch has begun on a directory. The id then ends with a slash. Only a node of release
	// 1.11.0 needs that: during a roll, it would otherwise resume the watch as that of one file.
	isOfDir bool
}

// lastRev returns the latest revision of which a change can lie before the position.
func (p watchPosition) lastRev() int64 {
	if p.part > 0 {
		return p.rev + 1
	}
	return p.rev
}

func (p watchPosition) String() string { return string(p.appendTo(nil)) }

func (p watchPosition) appendTo(b []byte) []byte {
	b = strconv.AppendInt(b, p.lastRev(), 10)
	if p.part > 0 {
		b = strconv.AppendInt(append(b, '.'), int64(p.part), 10)
	}
	if p.isOfDir {
		b = append(b, '/')
	}
	return b
}

// parsePosition reads an event id. A node of release 1.11.0 can append "@" and the revision of the user's rules
// to the part, which has no meaning here: a watch whose rules have changed is not resumed.
func parsePosition(id string) (watchPosition, error) {
	numbers, isOfDir := strings.CutSuffix(id, "/")
	rev, part, hasPart := strings.Cut(numbers, ".")
	n, err := strconv.ParseUint(rev, 10, 63)
	p := watchPosition{rev: int64(n)}
	if hasPart && err == nil {
		part, _, _ = strings.Cut(part, "@")
		p.rev, numbers = p.rev-1, rev+"."+part
		p.part, err = strconv.Atoi(part)
	}
	if err != nil || p.rev < 0 || p.String() != numbers {
		return watchPosition{}, badRequest("Last-Event-ID is %.40q, which is not a valid event id", id)
	}
	p.isOfDir = isOfDir
	return p, nil
}

// watchSpec is a watch as a client asks for it, alone or as part of a shared stream.
type watchSpec struct {
	glob  store.Glob
	after watchPosition
	seen  int64 // the latest change that the client has; no watch continues if a recovery dropped it

	parsed bool // each change has the fields of an instance
	isNew  bool // the client has sent no position, and needs to learn it
}

// openWatch begins a watch. It waits some seconds for a position that this node has not reached.
// Unless it fails, the caller has to call release.
func (s *Server) openWatch(ctx context.Context, who *rights.Login, spec watchSpec) (
	changes *visible.Changes, release func(), err error,
) {
	if !who.User().MaySearch(spec.glob) {
		return nil, nil, rights.ErrDenied
	}
	if err := s.checkReached(ctx, spec.after.rev); err != nil {
		return nil, nil, err
	}
	if err := api.CheckSeen(s.cfg.Store.View(), spec.seen); err != nil {
		return nil, nil, err
	}

	first := spec.after.rev + 1
	w, err := api.OpenWatch(s.cfg.Store, api.WatchRequest{Who: who, Glob: spec.glob, From: first})
	if err != nil {
		return nil, nil, err
	}
	w.SkipReceived(first, spec.after.part)
	return w.Changes, w.Close, nil
}
