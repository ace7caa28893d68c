package web

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// written is the answer to a write.
type written struct {
	Path string `json:"path,omitempty"`
	Rev  int64  `json:"rev"`
}

// committed is the answer to a write that can take locks from other programs.
type committed struct {
	written
	LockWaitMS int64 `json:"lock_wait_ms,omitempty"` // see api.Outcome.LockWait
}

// sendCommitted answers the write that commitSteps has made.
func (rq *request) sendCommitted(path string, rev int64) error {
	return rq.send(committed{written{path, rev}, rq.lockWait.Milliseconds()})
}

// holderHeader, with the value "self", says that the sender holds the sessions and locks of its request.
const holderHeader = "Doozer-Holder"

// parseHolder reads how the sender relates to the sessions and locks that its write ends: from holderHeader,
// and from the parameters now and revoke. Errors go to q.
func (rq *request) parseHolder(q *query) {
	header, now, revoke := rq.r.Header.Get(holderHeader), q.flag("now"), q.flag("revoke")
	switch {
	case header != "" && header != "self":
		q.fail("the header %s is %.40q, and can only be self", holderHeader, header)
	case revoke && (now || header != ""):
		q.fail("revoke=1 gives another program time to stop, so it excludes now=1 and the header %s", holderHeader)
	case header != "":
		rq.write.Holder = proto.Request_SELF_HOLDS
	case now:
		rq.write.Holder = proto.Request_STOPPED
	case revoke:
		rq.write.Holder = proto.Request_RUNS
	}
}

// writeFile serves PUT of a file, whose body is the new value, and DELETE of a file, or with the
// parameter recurse of a directory. Like the verb DEL, a DELETE succeeds if there is none.
func (rq *request) writeFile() error {
	path, q := rq.parseFileOrParameter("durable", "session", "ttl", "recurse", "id", "stamp", "since", "now", "revoke")
	rq.parseWriteID(q)
	rq.parseHolder(q)
	since := cmp.Or(q.number("since"), store.Clobber)
	rq.parseReason(q)
	toDisk, session, lifetime, recurse := q.flag("durable"), q.values.Get("session"), q.lifetime("ttl"),
		q.flag("recurse")
	if session != "" {
		session = q.session()
	}
	isPut := rq.r.Method == http.MethodPut
	switch {
	case q.err != nil:
		return q.err
	case recurse && isPut:
		return badRequest("only a DELETE takes recurse")
	case !isPut && (session != "" || lifetime > 0):
		return badRequest("only a PUT takes a session or a ttl")
	case session != "" && lifetime > 0:
		return badRequest("a file has a session or a ttl, not both")
	case q.values.Has("since") && (since == store.Clobber || recurse || countConditions(rq.r.Header) > 0):
		return badRequest("since is a revision above 0, for one file, and replaces If-Match and If-None-Match")
	case recurse:
		return rq.deleteDir(path, toDisk)
	}

	condition, err := writeCondition(rq.r.Header, path)
	var value []byte
	if err == nil && isPut {
		value, err = rq.readBody(store.MaxValue)
	}
	if err != nil {
		return err
	}

	rq.write.NoticesDeletions = true
	steps := []store.Step{{Kind: store.Set, Path: path, Value: value, Rev: since}}
	switch {
	case !isPut:
		steps[0].Kind = store.Del
	case session != "":
		steps = api.EphemeralSteps(path, value, since, session)
	case lifetime > 0:
		steps = api.LimitedSteps(path, value, since, lifetime)
	}
	rev, err := rq.commitSteps(append(condition, steps...), toDisk)
	switch {
	case err != nil && session != "":
		return api.EphemeralError(err, len(condition))
	case err != nil:
		return api.WithoutStep(err)
	case isPut:
		rq.w.Header().Set("ETag", etagOf(rev))
	}
	return rq.sendCommitted(path, rev)
}

// deletedDir is the answer to the deletion of a directory.
type deletedDir struct {
	written
	Files *int `json:"files,omitempty"` // how many were deleted; nil if the history is too short to tell
}

// deleteDir deletes all files below a directory at one revision.
func (rq *request) deleteDir(path string, toDisk bool) error {
	switch {
	case path == "/" || ctl.Contains(path):
		return badRequest("the root, /ctl and the directories in /ctl cannot be deleted")
	case countConditions(rq.r.Header) > 0:
		return badRequest("the deletion of a directory takes no header with a condition: use the steps compare-range and del-range of /v1/txn")
	}
	all, err := store.CompileGlob(path + "/**")
	if err != nil {
		return err
	}
	if err := rq.refuseFile(path); err != nil {
		return err
	}

	rev, err := rq.commitDeletion(store.DelRange, path, toDisk)
	if err != nil {
		return err
	}
	answer := deletedDir{written: written{path, rev}}
	if before, err := rq.cfg.Store.At(rev - 1); err == nil {
		answer.Files = new(rq.visible(before).Count(store.Search{Glob: all}))
	}
	return rq.send(answer)
}

// refuseFile returns store.ErrNotDir if path, a directory to delete, is a file. That error reveals the
// file, so it waits for the disks as a read does. For a directory, refuseFile does not wait for the
// disks: the directory may have filled them, and then its deletion makes room.
func (rq *request) refuseFile(path string) error {
	began := time.Now()
	if err := rq.syncUnless(false); err != nil {
		return err
	}
	v := rq.cfg.Store.View()
	if _, rev := rq.visible(v).Stat(path); rev <= 0 {
		return nil
	}
	// This request is a retry, and the file was created after the first attempt.
	if _, isRepeated := rq.cfg.Store.Outcome(rq.write.ID.Key); isRepeated {
		return nil
	}
	_, err := rq.durable.AwaitView(rq.ctx, v, path, began)
	return cmp.Or(err, store.ErrNotDir)
}

// etagOf returns a file's entity tag: its revision, which no other value of the file ever had.
func etagOf(rev int64) string { return `"` + strconv.FormatInt(rev, 10) + `"` }

func countConditions(h http.Header) int {
	return len(h.Values("If-Match")) + len(h.Values("If-None-Match"))
}

// writeCondition returns the condition of a write: a check of its file, or none. A condition that
// cannot be checked is an error, because a write that ignored it could overwrite another client's
// change.
func writeCondition(h http.Header, path string) ([]store.Step, error) {
	match, none := h.Values("If-Match"), h.Values("If-None-Match")
	check := store.Step{Kind: store.Check, Path: path}
	switch {
	case countConditions(h) == 0:
		return nil, nil
	case countConditions(h) > 1:
		return nil, badRequest("a write takes one If-Match or one If-None-Match")
	case len(none) == 1 && none[0] != "*":
		return nil, badRequest("If-None-Match of a write has to be *")
	case len(none) == 1:
		check.Rev = store.Missing
	case match[0] == "*":
		check.Rev = store.Clobber
	default:
		rev, err := strconv.ParseInt(strings.Trim(match[0], `"`), 10, 64)
		if err != nil || rev < 1 || match[0] != etagOf(rev) {
			return nil, badRequest(`If-Match has to be *, or one revision in quotes, as "41"`)
		}
		check.Rev = rev
	}
	return []store.Step{check}, nil
}

// commitDeletion deletes a file, or a range.
func (rq *request) commitDeletion(kind store.StepKind, path string, toDisk bool) (rev int64, err error) {
	rev, err = rq.commitSteps([]store.Step{{Kind: kind, Path: path, Rev: store.Clobber}}, toDisk)
	return rev, api.WithoutStep(err)
}

// commitSteps makes the cluster apply all steps, or none, if the sender may write them. It also waits
// until the write is durable if toDisk is true, or if the write needs that anyway. An error names the
// failed step, as that of a client's transaction does.
func (rq *request) commitSteps(steps []store.Step, toDisk bool) (rev int64, err error) {
	w := rq.write
	w.Who, w.Author, w.NumbersSteps, w.ToDisk = rq.who, rq.who.Author(rq.remoteHost()), true, toDisk
	if err := rq.syncUnless(!w.NeedsSync(rq.cfg.Store.View(), steps)); err != nil {
		return 0, api.SyncError(err)
	}
	if steps, err = w.Plan(rq.cfg.Store, steps); err != nil {
		return 0, err
	}
	p, open, err := w.Prepare(rq.cfg.Node, rq.cfg.Store.View(), steps)
	if err != nil {
		return 0, err
	}

	began := time.Now()
	// The node itself records the latency of a batched renewal, without its deliberate delay.
	pending := &pendingWrite{Waiter: api.NewWaiter(), ctx: rq.ctx, isTimedHere: p.MayWait == 0}
	rev, err = pending.commit(rq.cfg.Node, p)
	o := open.Settle(rq.cfg.Store, p.Mutation, rev, err)
	rq.refusedPath, rq.isDryRun, rq.lockWait = o.RefusedPath, o.IsDryRun, o.LockWait
	if !w.ID.IsZero() {
		rq.setFailoverHeaders(rq.w.Header()) // Refresh the revision in stampHeader, since the write may have taken long.
	}
	if o.ReasonKept {
		rq.w.Header().Set(reasonKeptHeader, "1")
	}

	rev, err = o.Rev, o.Err
	if wait, waits := api.BeginDiskWait(rq.durable, &o, time.Now()); waits {
		err = rq.awaitDurable(&wait)
	}
	wasProposed := rev > 0 || errors.Is(err, api.ErrOutcomeUnknown) || rq.ctx.Err() != nil
	if wasProposed && pending.isTimedHere {
		rq.cfg.Counts.Writes.Add(time.Since(began), 1)
	}
	if err != nil && rq.ctx.Err() != nil {
		return rev, api.ErrOutcomeUnknown
	}
	if o.Recorded {
		rq.w.Header().Set(recordedHeader, "1")
	}
	return rev, err
}

// pendingWrite is a write for which the goroutine of a request waits.
type pendingWrite struct {
	api.Waiter
	ctx         context.Context // the context of the request
	isTimedHere bool            // the request records the latency, including its wait for the disks
}

// commit proposes p, and waits until the node has applied or refused it, or the request has ended.
func (w *pendingWrite) commit(node api.Node, p api.Proposal) (rev int64, err error) {
	p.To = w
	node.Propose([]api.Proposal{p})
	node.Hurry()
	return w.Await(w.ctx)
}

// CompleteTimed implements api.TimedCompleter.
func (w *pendingWrite) CompleteTimed(tag uint64, seqn int64, err error, _ time.Time, _ time.Duration) bool {
	w.Complete(tag, seqn, err)
	return w.isTimedHere
}

// awaitDurable waits until the write w is as durable as its answer requires, or until its deadline, and
// returns the write's result.
func (rq *request) awaitDurable(w *api.DiskWait) error {
	ctx, cancel := context.WithDeadlineCause(rq.ctx, w.Deadline, w.LateError())
	defer cancel()
	await := rq.durable.AwaitByDefault
	if w.InBothModes() {
		await = rq.durable.Await
	}
	return cmp.Or(w.Err, await(ctx, w.Until))
}

const (
	reasonHeader     = "Doozer-Reason"      // in a request: why the write is made, percent-encoded
	reasonKeptHeader = "Doozer-Reason-Kept" // in a response: the reason was stored with the write
)

// parseReason reads the reason of a write. Errors go to q.
func (rq *request) parseReason(q *query) {
	text, err := url.PathUnescape(rq.r.Header.Get(reasonHeader))
	if err != nil {
		q.fail("the header %s has to be percent-encoded, with %%25 for a percent sign", reasonHeader)
	} else if err := origin.CheckReason(text); err != nil {
		q.fail("the header %s: %v", reasonHeader, err)
	}
	rq.write.Reason = text
}

// A write with the parameters id and stamp can be sent again, and happens once. They are URL parameters
// because a proxy may drop headers.

// The headers of answers.
const (
	// stampHeader names the cluster and a recent revision. The client repeats it in the URL parameter
	// "stamp" of later writes that have an id.
	stampHeader = "Doozer-Stamp"
	// recordedHeader says that the response has the stored outcome of a write with an id, which holds for
	// all its retries.
	recordedHeader = "Doozer-Recorded"
	// the milliseconds over which clients should spread their reconnections to other nodes
	spreadHeader = "Doozer-Spread"

	// sessionIDsHeader tells clients that the routes of sessions, locks and elections also accept write
	// ids, which make retries safe. A library may send no ids there without this header.
	sessionIDsHeader = "Doozer-Session-Ids"
)

// freshStamp returns the cluster and its current revision as a store.Stamp in hex, which clients send
// with the ids of later writes. It returns "" while the tree's format has no ids.
func (s *Server) freshStamp() string {
	stamp, ok := s.cfg.Store.View().Stamp()
	if !ok {
		return ""
	}
	var room [store.StampLen]byte
	return hex.EncodeToString(stamp.Append(room[:0]))
}

// setFailoverHeaders tells a client what it needs to repeat its requests at another node.
func (s *Server) setFailoverHeaders(h http.Header) {
	if stamp := s.freshStamp(); stamp != "" {
		h.Set(stampHeader, stamp)
		h.Set(sessionIDsHeader, "1")
	}
	if spread := s.cfg.Node.Spread(); spread > 0 {
		h.Set(spreadHeader, strconv.FormatInt(spread.Milliseconds(), 10))
	}
}

// serveStamp answers with a store.Stamp, the cluster and recent revision that a client sends with the id
// of a retryable write. It needs no quorum.
func (rq *request) serveStamp() error {
	return rq.send(struct {
		Stamp string `json:"stamp,omitempty"`
	}{rq.freshStamp()})
}

// parseWriteID reads the URL parameters "id" and "stamp", which make a write safe to retry. It records
// errors in q.
func (rq *request) parseWriteID(q *query) {
	id, text := q.values.Get("id"), q.values.Get("stamp")
	stamp, err := hex.DecodeString(text)
	switch {
	case id == "" && text == "":
	case id == "":
		q.fail("the parameter stamp needs an id")
	case err != nil || text != "" && len(stamp) != store.StampLen:
		q.fail("the parameter stamp is invalid: use the value of the response header %s", stampHeader)
	default:
		if rq.write.ID, err = api.NewWriteID(rq.who, []byte(id), stamp); err != nil {
			q.fail("%v", err)
		}
	}
}

// withoutID returns a copy of the request without its write id, for a second write, since an id
// identifies only one write. The second write needs conditions that make it safe to repeat.
func (rq *request) withoutID() *request {
	further := *rq
	further.write.ID = store.WriteID{}
	return &further
}
