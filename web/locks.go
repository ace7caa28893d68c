package web

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"iter"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lockqueue"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// A lock is a directory with a queue of files, which belong to sessions. The file with the lowest
// revision is that of the holder, and the revision is its fencing token. An election is a lock
// whose holder, the leader, publishes a value in its file. The Go client uses the same files, so
// both kinds of client wait for each other. A semaphore has several holders: see internal/ctl/queue.go.

// ownPlace is the suffix of the names of the queue files that this API creates. A session has one place
// in each queue, so a client can repeat a request without waiting twice.
const ownPlace = "-http"

// answerAtOnce is the preference (RFC 7240) of a client that joins a queue, and waits with its next
// request. So the client can tell a busy lock from a silent node.
const answerAtOnce = "wait=0"

var errLocked = otherError(http.StatusLocked, "another session has the lock")

var errOtherCampaign = newError(http.StatusPreconditionFailed, proto.Response_REV_MISMATCH,
	"an earlier request of this session has a place with another value in the queue: delete that place first")

var errOwnOtherLimit = newError(http.StatusPreconditionFailed, proto.Response_REV_MISMATCH,
	"this session has a place with another number of holders in the queue: delete that place first")

// place is a place in the queue of a lock.
type place struct {
	Session string `json:"session,omitempty"` // empty if the file belongs to no session
	Token   int64  `json:"token"`
	wholeValue

	value []byte
	file  string
}

// lockState is the state of a lock for a session in its queue.
type lockState struct {
	Path  string `json:"path"`
	Held  bool   `json:"held"`
	Token int64  `json:"token"` // the holder's fencing token; while the session waits, the revision of its place
	// Ahead counts the places before the session's own, except those that the client may not read.
	Ahead int `json:"ahead,omitempty"`
	// Obstacle is the path of a file without a session that blocks the queue.
	Obstacle string `json:"obstacle,omitempty"`

	seen int64 // the revision of this state

	blockers []ctl.Place // the places in the queue that the session waits for; nil if none blocks it
}

// takeLock waits until a session holds a lock or a semaphore.
func (rq *request) takeLock() error {
	return rq.contend(rq.parseLock("session", "wait", "id", "stamp", "holders"))
}

// campaign waits until a session leads.
func (rq *request) campaign() error {
	return rq.contend(rq.parseLock("session", "wait", "id", "stamp"))
}

// holders returns the URL parameter "holders", the number of sessions that may hold a semaphore at once,
// or 1 if it is missing.
func (q *query) holders() int {
	if !q.values.Has("holders") {
		return 1
	}
	n := q.number("holders")
	if err := ctl.CheckHolders(n); err != nil {
		q.fail("%v", err)
	}
	return int(n)
}

// mostHolders returns the most holders that a semaphore can have so that the transaction of deleteWaiter
// stays within store.MaxTxnNames path components. That transaction has a step for each holder, two steps
// for file, and the node's checks of a user and its groups, whose paths have three components each.
func mostHolders(file string) int {
	return max(1, (store.MaxTxnNames-3*store.MaxChecks)/strings.Count(file, "/")-2)
}

// contend waits until a session has a lock, or leads. The body is the value that the holder publishes.
// If the time is over, or the journals do not save the lock in time, the session keeps its place in the
// queue, and the client repeats the request to wait longer. Without the parameter wait, the request only
// tries: see endTry. All requests with the same id together create at most one place.
func (rq *request) contend(path string, q *query) error {
	rq.parseWriteID(q)
	name, wait, limit := q.session(), q.wait(), q.holders()
	if q.err != nil {
		return q.err
	}
	value, err := rq.readBody(store.MaxValue)
	if err != nil {
		return err
	}
	if limit > 1 {
		if len(value) > 0 {
			return badRequest("the holder of a semaphore publishes no value: send no body")
		}
		value = ctl.PlaceValue(name, limit)
	}
	file := path + "/" + name + ownPlace
	if !rq.may(rights.Write, file) {
		return rights.ErrDenied
	}
	if most := mostHolders(file); limit > most {
		return badRequest("the semaphore's path is so deep that it allows at most %d holders", most)
	}

	isTry := wait == 0
	if rq.r.Header.Get("Prefer") == answerAtOnce {
		wait = 0
	}
	rq.allowWait(wait)
	waitEnds := time.Now().Add(wait)
	if err := rq.joinQueue(path, file, name, value, !isTry); err != nil && !errors.Is(err, durable.ErrLate) {
		return err
	}

	state, hasTurn := lockState{}, true
	if isTry {
		state, err = rq.endTry(path, file, name, value)
	} else {
		state, hasTurn, err = rq.awaitLock(path, file, value, wait)
	}
	if err != nil {
		return err
	}
	if !hasSession(rq.cfg.Store.View(), name) { // Its place can outlast it: see lockqueue.Revocation.
		return api.ErrNoSession
	}

	status := http.StatusAccepted
	if state.Held = hasTurn && rq.isSaved(state.seen, waitEnds); state.Held {
		status = http.StatusOK
	}
	writeJSON(rq.w, status, state)
	return nil
}

// isSaved waits until the state at rev is durable, and reports whether that happened in time. The
// deadline is waitEnds plus the time limit of a write. Without journals it returns true.
func (rq *request) isSaved(rev int64, waitEnds time.Time) bool {
	if !rq.durable.IsOn() {
		return true
	}
	ctx, cancel := context.WithDeadline(rq.ctx, waitEnds.Add(rq.durable.WriteLimit))
	defer cancel()
	return rq.durable.Await(ctx, rq.durable.LastChange(rev)) == nil
}

// parseLock is like parseFile, but refuses the path /, which cannot be a lock. A request about a lock names its
// own session, so its writes are those of the holder.
func (rq *request) parseLock(known ...string) (path string, q *query) {
	rq.write.Holder = proto.Request_SELF_HOLDS
	if path, q = rq.parseFile(known...); path == "/" {
		q.err = badRequest("name the lock, as in /v1/locks/jobs/backup")
	}
	return path, q
}

// joinQueue creates a session's file in the queue of a lock, unless the file exists. It returns an
// error, and creates nothing, in these cases:
//
//   - The lock allows a different number of holders.
//   - The session would have to wait, and the argument waits is false.
//   - The session would have to wait, and the node has no room for another waiting request.
func (rq *request) joinQueue(lock, file, session string, value []byte, waits bool) error {
	if err := rq.cfg.Node.Sync(rq.ctx); err != nil {
		return err
	}

	v := rq.cfg.Store.View() // The view is unfiltered, since hidden places also block the sender.
	own := lockqueue.PlaceAt(v, file)
	isNew := own.Token == store.Missing
	if isNew {
		own = ctl.NewPlace(file, value, v.Applied()+1)
		if _, err := checkLimit(v, lock, own); err != nil {
			return err
		}
	}
	switch isBlocked := lockqueue.Blockers(v, lock, own) != nil; {
	case isBlocked && waits:
		if err := rq.reserveWait(); err != nil {
			return err
		}
	case isBlocked && isNew:
		return rq.whyLocked(v, lock, own)
	}
	if !isNew {
		return rq.keepPlace(v, lock, file)
	}

	if len(value) == 0 {
		value = []byte(session)
	}
	token, err := rq.commitSteps(api.EphemeralSteps(file, value, store.Missing, session), false)
	// The header would promise the same answer to each retry, but this answer shows the lock's state,
	// which changes.
	rq.w.Header().Del(recordedHeader)
	if err = api.EphemeralError(err, 0); errors.Is(err, store.ErrRevMismatch) {
		return rq.keepPlace(rq.cfg.Store.View(), lock, file) // another attempt has created the file meanwhile
	}
	if err != nil {
		return err
	}
	return rq.leaveOtherLimit(lock, ctl.NewPlace(file, value, token), token)
}

// keepPlace finishes joinQueue if an earlier attempt has already created the session's file in the
// queue. It leaves the queue if the lock allows a different number of holders, and replaces a waiter's
// fencing token that is too low.
func (rq *request) keepPlace(v store.View, lock, file string) error {
	f, exists := v.File(file)
	if !exists {
		return nil
	}
	created := cmp.Or(f.Created, f.Rev) // Older formats do not record the revision of creation.
	if err := rq.leaveOtherLimit(lock, lockqueue.PlaceAt(v, file), created); err != nil {
		return err
	}
	return rq.withoutID().raiseLowToken(v, lock, file)
}

// checkLimit refuses a new place if the head of the queue is a contender that allows another number of
// holders. Only the head is compared, so a contender that is about to be refused does not get others
// refused.
func checkLimit(v store.View, lock string, own ctl.Place) (head ctl.Place, err error) {
	head, ok := lockqueue.Head(v, lock)
	if !ok || head.Limit == own.Limit || head.Token >= own.Token {
		return head, nil
	}
	if link, _ := v.Get(ctl.Links + head.Path); ctl.IsStray(head.Path, string(link)) {
		return head, nil // A file without a session is not a contender: see findObstacle.
	}
	return head, api.WithReason(proto.ReasonHoldersDiffer, &api.Problem{
		Code: proto.Response_OTHER, Detail: ctl.OtherLimitText(head.Limit, own.Limit), Status: http.StatusConflict,
	})
}

// raiseLowToken rewrites a waiter's file if its fencing token is not above ctl.TokenFloor. That gives
// the waiter a new token, and moves it to the end of the queue.
//
// A holder's file never moves: another node may have granted it the lock, and its successor would then
// hold the lock too. So the move checks that the blockers are still there.
func (rq *request) raiseLowToken(v store.View, lock, file string) error {
	_, first := v.Stat(ctl.ID)
	line, _ := v.Get(ctl.Line)
	above, _ := v.Get(ctl.Above)
	floor := ctl.TokenFloor(first, line, above)

	for ; ; v = rq.cfg.Store.View() { // The loop ends, because each round has fewer places ahead in the queue.
		value, token := v.Get(file)
		if token <= 0 || token > floor {
			return nil
		}
		own, blockers := placeOf(v, lock, file)
		if blockers == nil || !rq.mayReadAll(blockers) {
			return nil
		}

		move := store.Step{Kind: store.Set, Path: file, Value: value, Rev: token}
		_, err := rq.commitSteps(append(checksOfWaiter(own, blockers), move), false)
		if !errors.Is(err, store.ErrRevMismatch) {
			return api.WithoutStep(err)
		}
	}
}

// awaitLock waits until no other place blocks file in the queue of a lock, or until the time is over.
// The session holds the lock once that state is on disk, too: see isSaved. If the wait is aborted, as by
// a shutdown, the file may still be in the queue, so the error is api.ErrOutcomeUnknown.
func (rq *request) awaitLock(
	lock, file string, value []byte, wait time.Duration,
) (state lockState, hasTurn bool, err error) {
	ctx, stop := rq.waitContext(time.Now().Add(wait))
	defer stop()
	v := rq.cfg.Store.View()
	own, blockers := placeOf(v, lock, file)
	limit := ctl.NewPlace(file, value, 0).Limit
	waits := wait > 0 && own.Limit == limit && !rq.meetsOtherCampaign(v, file, value)
	// reserveWait can fail here only if the lock was free in joinQueue, and another session took it
	// first. The place already exists, so the request then answers as if its wait had timed out.
	for waits && blockers != nil && rq.reserveWait() == nil {
		waits = rq.lockWaiters.Await(ctx, rq.cfg.Store, lock, own) == nil
		v = rq.cfg.Store.View()
		own, blockers = placeOf(v, lock, file)
	}

	switch err := rq.endWait(lock+"/*", v); {
	// ErrNoState only means that this state is not on disk yet, which the caller checks with isSaved.
	case err != nil && !errors.Is(err, durable.ErrNoState):
		return state, false, api.ErrOutcomeUnknown
	case own.Token <= 0 || rq.isOutdatedBy(v, file):
		return state, false, api.ErrNoSession
	case !rq.may(rights.Write, file): // the rules may have changed meanwhile
		return state, false, rights.ErrDenied
	case own.Limit != limit:
		return state, false, errOwnOtherLimit
	case rq.meetsOtherCampaign(v, file, value):
		return state, false, errOtherCampaign
	}

	state = lockState{Path: lock, Token: own.Token, seen: v.Applied(), blockers: blockers}
	if blockers == nil {
		return state, true, nil
	}
	state.Obstacle = rq.findObstacle(v, lock, own)
	v.LatestUpTo(own.Token-1, lock, func(path string, _ int64) bool {
		if rq.may(rights.Read, path) {
			state.Ahead++
		}
		return true
	})
	return state, false, nil
}

// isOutdatedBy reports whether the request is a stale retry: the session has joined the lock's queue
// again since the request's write id was first used.
func (rq *request) isOutdatedBy(v store.View, file string) bool {
	first, isRecorded := rq.cfg.Store.Outcome(rq.write.ID.Key)
	return isRecorded && placeCreatedBy(v, file, first.Rev) <= 0
}

// isFromOtherID reports whether file, a place in a lock's queue, exists and is not known to have been
// created with this request's write id. It returns false for a request without an id.
func (rq *request) isFromOtherID(v store.View, file string) bool {
	f, exists := v.File(file)
	first, isRecorded := rq.cfg.Store.Outcome(rq.write.ID.Key)
	return !rq.write.ID.IsZero() && exists && (!isRecorded || first.Rev != f.Created)
}

// meetsOtherCampaign reports whether the session's place was created by another request, with a
// different value. This request must not take over such a place, since it would publish the wrong value.
// It must not replace the place either: the node cannot tell which of the two requests the client has
// given up, and the other request may hold the lock.
func (rq *request) meetsOtherCampaign(v store.View, file string, value []byte) bool {
	published, _ := v.Get(file)
	return len(value) > 0 && !bytes.Equal(value, published) && rq.isFromOtherID(v, file)
}

// findObstacle returns the path of a file that blocks the waiter at the place own, or "". Such a file is
// ahead of the waiter, is among the first own.Limit files of the queue, and is no contender's: see
// ctl.IsStray. Files that the sender may not read are skipped.
func (rq *request) findObstacle(v store.View, lock string, own ctl.Place) string {
	var first []string
	v.Oldest(lock, func(path string, rev int64) bool {
		if rev < own.Token {
			first = append(first, path)
		}
		return rev < own.Token && len(first) < own.Limit
	})
	for _, path := range first {
		if link, _ := v.Get(ctl.Links + path); ctl.IsStray(path, string(link)) && rq.may(rights.Read, path) {
			return path
		}
	}
	return ""
}

// whyLocked returns the error for a lock that is not free.
func (rq *request) whyLocked(v store.View, lock string, own ctl.Place) error {
	if file := rq.findObstacle(v, lock, own); file != "" {
		return api.WithReason(proto.ReasonStrayFile, &api.Problem{
			Code: proto.Response_OTHER, Detail: ctl.ObstacleText(file), Status: http.StatusConflict,
		})
	}
	return errLocked
}

// placeOf returns the place of a file in the queue of a lock, and its blockers. The token is
// store.Missing if the file is not there.
func placeOf(v store.View, lock, file string) (own ctl.Place, blockers []ctl.Place) {
	own = lockqueue.PlaceAt(v, file)
	return own, lockqueue.Blockers(v, lock, own)
}

// placesOf yields the places in the queue of a lock, in the order of their names.
func placesOf(v visible.View, lock string) iter.Seq[place] {
	return func(yield func(place) bool) {
		names, err := v.Entries(lock, 0)
		if err != nil {
			return // there is no such directory
		}
		for name := range names {
			file := lock + "/" + name
			value, rev := v.Get(file)
			if rev > 0 && !yield(place{Session: sessionOfFile(v, file), Token: rev, value: value, file: file}) {
				return
			}
		}
	}
}

// sessionOfFile returns the name of the session that a file belongs to, or "".
func sessionOfFile(v visible.View, file string) string {
	link, _ := v.Get(ctl.Links + file)
	return ctl.SessionOfLink(string(link))
}

// showPlaces returns the first places of a queue with their values, as many as one answer can have.
func showPlaces(queue []place) []place {
	size := 0
	for i := range queue {
		if i == maxEntries || size > maxAnswer {
			return queue[:i]
		}
		queue[i].wholeValue = newWholeValue(queue[i].value)
		size += len(queue[i].value)
	}
	return queue
}

// lockQueue is a lock with its queue.
type lockQueue struct {
	Path    string  `json:"path"`
	Holder  *place  `json:"holder"`
	Waiting []place `json:"waiting"` // the first waiters, as many as fit into the answer

	// Limit and Holders are set only for a semaphore. Holder is then the first of Holders.
	Limit   int     `json:"limit,omitempty"`
	Holders []place `json:"holders,omitempty"`
}

// getLock sends the holders of a lock, and the queue.
func (rq *request) getLock() error {
	path, q := rq.parseLock("token", "wait", "local")
	v, err := rq.viewOfQueue(q, path, func(_ visible.View, first *store.File) int64 { return first.Rev })
	if err == nil {
		v, err = rq.turnWithView(v, rq.weighGlobs(v, ofQueue, path+"/*"), func() (visible.View, error) { return rq.viewOfPath(q, path) })
	}
	if err != nil {
		return err
	}
	v = rq.endingWithClient(v)
	queue := slices.SortedFunc(placesOf(v, path), func(a, b place) int { return cmp.Compare(a.Token, b.Token) })
	lock := lockQueue{Path: path, Waiting: []place{}}
	if queue = showPlaces(queue); len(queue) > 0 {
		places := make([]ctl.Place, len(queue))
		for i, p := range queue {
			places[i] = ctl.NewPlace(p.file, p.value, p.Token)
		}
		n := ctl.CountHolders(places)
		lock.Holder, lock.Waiting = &queue[0], queue[n:]
		if limit := places[0].Limit; limit > 1 {
			lock.Limit, lock.Holders = limit, queue[:n]
		}
	}
	return rq.sendFound(v, lock)
}

// election is an election with its leader, if there is one.
type election struct {
	Path       string `json:"path"`
	Leader     *place `json:"leader"`
	Candidates int    `json:"candidates"`
}

// getElection sends the leader of an election. A file without a session is not a candidate, and there is
// no leader while such a file is first in the queue. The libraries check their locks with this route, so
// only a large value of the leader needs a turn, and a long queue does not.
func (rq *request) getElection() error {
	path, q := rq.parseLock("token", "wait", "local")
	v, err := rq.viewOfQueue(q, path, func(v visible.View, first *store.File) int64 {
		if sessionOfFile(v, first.Path) == "" {
			return 0
		}
		return first.Rev
	})
	if err != nil {
		return err
	}
	v = rq.endingWithClient(v)
	e, first := election{Path: path}, place{}
	for p := range placesOf(v, path) {
		if p.Session != "" {
			e.Candidates++
		}
		if first.Token == 0 || p.Token < first.Token {
			first = p
		}
	}
	if v.GaveUp() {
		return errSearchEnded
	}
	if first.Session != "" {
		if err := rq.awaitTurn(ofQueue.bytesFor(1, int64(len(first.value)))); err != nil {
			return err
		}
		e.Leader = &showPlaces([]place{first})[0]
	}
	return rq.send(e)
}

// holderToken returns the token of a queue's holder, or 0 for none. first is the queue's first file in v.
type holderToken func(v visible.View, first *store.File) int64

// viewOfQueue returns the state for a read of a lock's queue. With the parameters wait and token, it waits until the
// holder has another token; 0 stands for no holder.
func (rq *request) viewOfQueue(q *query, lock string, tokenOf holderToken) (visible.View, error) {
	known, wait := q.number("token"), q.wait()
	v, err := rq.viewOfPath(q, lock)
	if err == nil && wait > 0 {
		return rq.awaitHolder(lock, tokenOf, known, wait)
	}
	return v, err
}

// awaitHolder waits until the token of the lock's holder differs from known, or until wait is over, and
// returns the state at that moment.
func (rq *request) awaitHolder(
	lock string, tokenOf holderToken, known int64, wait time.Duration,
) (visible.View, error) {
	places, err := store.CompileGlob(lock + "/*")
	if err != nil {
		return visible.View{}, err
	}
	return rq.awaitVisible(lock, places.String(), wait, func(v visible.View) bool {
		holder := int64(0)
		v.EndingWith(rq.ctx).Place(places, 0, func(f *store.File) bool { holder = tokenOf(v, f); return false })
		return holder != known
	})
}
