package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// undoPlan is the answer of /v1/undo-plan: the transactions of an undo, or the next few of them.
type undoPlan struct {
	Rev     int64    `json:"rev"`              // the revision on which the plan is based
	To      int64    `json:"to"`               // the revision whose state the undo restores
	Change  int64    `json:"change,omitempty"` // a revision of the command that is undone
	Remarks []string `json:"remarks,omitempty"`
	// Sessions has the files that the undo skips because they belong to sessions. undo.Plan explains the
	// following lists.
	Sessions     somePaths    `json:"sessions"`
	Blocked      somePaths    `json:"blocked"`
	ReadOnly     somePaths    `json:"readOnly"`
	Expiring     somePaths    `json:"expiring"`
	Changed      changedPaths `json:"changed,omitzero"`
	Transactions []plannedTxn `json:"transactions"`
	Next         string       `json:"next,omitempty"` // a planCursor, if more transactions follow

	// MayHide is true if the sender's permissions can hide files from the plan. The rules alone decide
	// that, so the answer does not reveal whether there is such a file.
	MayHide bool `json:"mayHide,omitempty"`
}

// somePaths summarizes a list of paths by its length and its first entry.
type somePaths struct {
	Count int    `json:"count"`
	First string `json:"first,omitempty"`
}

func newSomePaths(paths []string) somePaths {
	if len(paths) == 0 {
		return somePaths{}
	}
	return somePaths{len(paths), paths[0]}
}

// changedPaths summarizes the files that an undo skips because they have changed again since, or were
// moved from paths that cannot be restored.
type changedPaths struct {
	Count int      `json:"count"`
	Paths []string `json:"paths"` // the first paths, at most maxChangedPaths
}

const maxChangedPaths = 20

// plannedTxn is one request for /v1/txn.
type plannedTxn struct {
	Note []byte `json:"note,omitempty"`
	Tag  []byte `json:"tag,omitempty"`
	// Files has the steps, grouped by file. The old and the new path of a moved file share one group.
	Files [][]plannedStep `json:"files"`
	Moves []plannedMove   `json:"moves,omitempty"` // one entry for each of Files, if the undo reverts a move
}

// plannedMove has what a client needs to retry one entry of plannedTxn.Files alone, after the whole
// transaction was refused.
type plannedMove struct {
	// Tag is the metadata to send when this entry is retried alone. plannedTxn.Tag does not fit then,
	// since it describes the whole transaction.
	Tag []byte `json:"tag"`
	// Needs is the old path of the moved value that this entry removes, or "". A client that skips
	// restoring that path must skip this entry too, or the value would be lost.
	Needs string `json:"needs,omitempty"`
}

type plannedStep struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Rev   int64  `json:"rev"`
	Value []byte `json:"base64,omitzero"`
}

// refusedMove is the error for an undo that would delete moved files without restoring them at their old
// paths.
type refusedMove struct {
	problem
	Move int64 `json:"move"` // the revision of the move
}

// planCursor lets any node make the same plan again, and continue where an answer has ended. So a
// node need not keep a plan.
type planCursor struct {
	now, last int64 // the revision of planning, and that of the path's last change
	changes   int   // the number of changes in the whole plan
	sent      int   // the number of transactions already sent
}

const cursorFormat = "%d.%d.%d.%d"

// serveUndoPlan serves the plan that brings a path back to a revision, or to the state before its last
// change, or that undoes only one change. It writes nothing.
func (rq *request) serveUndoPlan() error {
	q := rq.parseQuery("path", "to", "change", "after")
	path, to, change, after := q.values.Get("path"), q.number("to"), q.number("change"), q.values.Get("after")
	var at planCursor
	_, err := fmt.Sscanf(after, cursorFormat, &at.now, &at.last, &at.changes, &at.sent)
	switch {
	case after != "" && (err != nil || at.now < 1 || at.last < 0 || at.sent < 1):
		q.fail("the parameter after has to be the field next of an earlier answer")
	case ctl.Contains(path):
		q.fail("%s is reserved for the cluster; to restore users and quotas, use doozer undo", ctl.Dir)
	case to > 0 && change > 0:
		q.fail("the parameters to and change cannot be combined")
	case path == "/" && to == 0 && change == 0:
		q.fail("an undo of the whole tree needs a revision: set the parameter to or change")
	}
	if err := cmp.Or(q.err, store.CheckPath(path), rq.syncUnless(false)); err != nil {
		return err
	}

	wanted := planQuery{rq.who.Name(), path, to, change}
	if err := rq.awaitTurn(rq.weighUndo(wanted)); err != nil {
		return err
	}

	limited := *rq
	ctx, cancel := context.WithTimeout(rq.ctx, journalMax)
	defer cancel()
	limited.ctx = ctx
	plan, err := limited.planUndo(wanted, at)
	switch half, isHalf := errors.AsType[*undo.HalfMoveError](err); {
	case err == nil:
		return rq.send(plan)
	case isHalf && !half.IsHidden:
		refusal := problemOf(otherError(http.StatusConflict, err.Error()))
		writeJSON(rq.w, refusal.status, refusedMove{refusal, half.Rev})
		return nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return otherError(http.StatusServiceUnavailable, "the plan takes too long: use doozer undo")
	case errors.Is(err, undo.ErrNoMatch):
		return newError(http.StatusNotFound, proto.Response_NOENT, path+": "+err.Error())
	case errors.Is(err, undo.ErrNoFile):
		return newError(http.StatusNotFound, proto.Response_NOENT, err.Error())
	case errors.Is(err, undo.ErrNoChange):
		return newError(http.StatusGone, proto.Response_TOO_LATE, err.Error()+": choose an earlier time")
	case errors.As(err, new(undo.MissingLogError)):
		return newError(http.StatusGone, proto.Response_TOO_LATE, err.Error())
	case errors.As(err, new(*undo.SessionError)), isHalf:
		return otherError(http.StatusConflict, err.Error())
	}
	return err
}

// planQuery says which undo a user asks for.
type planQuery struct {
	user, path string
	// to is the revision to restore, and change is a revision of the command to undo. At most one is set.
	// If neither is, the last change is undone.
	to, change int64
}

// wholePlan is a plan before it is cut into answers.
type wholePlan struct {
	query  planQuery
	start  planCursor // the cursor before the first transaction
	head   undoPlan   // the fields that all answers share, without transactions
	parts  [][]undo.Change
	limits undo.Size
	mark   undo.Mark
}

// planUndo returns the part of a plan that begins at a cursor.
func (rq *request) planUndo(q planQuery, at planCursor) (*undoPlan, error) {
	p := rq.openPlans.take(q, at)
	if p == nil || !rq.mayWriteAll(p.partsFrom(at.sent)) {
		var err error
		if p, err = rq.makePlan(q, at); err != nil {
			return nil, err
		}
	}

	answer, parts := p.head, p.partsFrom(at.sent)
	answer.Transactions = make([]plannedTxn, len(parts))
	for i, part := range parts {
		n := at.sent + i
		answer.Transactions[i] = newPlannedTxn(part, p.limits, p.mark.ForPart(p.start.now, n == 0, n == len(p.parts)-1))
	}
	if sent := at.sent + len(parts); sent < len(p.parts) {
		answer.Next = fmt.Sprintf(cursorFormat, p.start.now, p.start.last, p.start.changes, sent)
		rq.openPlans.keep(p)
	}
	return &answer, nil
}

// partsFrom skips the first sent transactions, and returns as many of the following ones as fit into one
// answer.
func (p *wholePlan) partsFrom(sent int) [][]undo.Change {
	rest, size, files := p.parts[min(sent, len(p.parts)):], 0, 0
	for i, part := range rest {
		if files += len(part); size > maxAnswer || files > maxWalk {
			return rest[:i]
		}
		for j := range part {
			for c := &part[j]; c != nil; c = c.MovesFrom {
				size += len(c.Path) + len(c.Want.Value)
			}
		}
	}
	return rest
}

// mayWriteAll reports whether the sender may still write all files in the given transactions of a plan.
func (rq *request) mayWriteAll(parts [][]undo.Change) bool {
	for _, part := range parts {
		for i := range part {
			for c := &part[i]; c != nil; c = c.MovesFrom {
				if !rq.may(rights.Write, c.Path) {
					return false
				}
			}
		}
	}
	return true
}

// makePlan computes a new plan, or recomputes the plan to which the cursor at belongs.
func (rq *request) makePlan(q planQuery, at planCursor) (*wholePlan, error) {
	src, present := &undoSource{rq, at.last}, rq.cfg.Store.View()
	goals, err := rq.findGoal(src, q, cmp.Or(at.now, present.Applied()))
	if err != nil {
		return nil, err
	}
	g := goals[0]
	p, err := undo.PlanOf(g)
	if err != nil {
		return nil, err
	}
	p.DropReadOnly(func(i int) bool { return !rq.may(rights.Write, p.Changes[i].Path) })
	if err := p.KeepMovesWhole(rq.ctx, src, goals); err != nil {
		return nil, err
	}
	if found := rights.FindExposure(rq.users.All(), "/", p.MovesBack); found != nil {
		return nil, otherError(http.StatusConflict, found.TextFor(rq.who.User())+", or use doozer undo -expose")
	}
	if at.sent > 0 && at.changes != len(p.Changes) {
		return nil, otherError(http.StatusConflict, "your permissions or the history have changed meanwhile: start the undo again")
	}

	whole := &wholePlan{query: q, limits: undo.Limits(), head: newUndoPlan(g, &p)}
	whole.head.MayHide = (g.Root != q.path || !g.IsFile()) && !rq.who.User().ListsAll(q.path)
	if len(p.Changes) == 0 {
		return whole, nil
	}
	if at.sent == 0 {
		if authors := undo.Authors(rq.ctx, src, goals, p.Changes); authors != "" {
			whole.head.Remarks = append(whole.head.Remarks, "this takes back changes by "+authors)
		}
	}

	whole.parts = undo.Split(undo.Undo, p.Changes, whole.limits)
	m, _ := undo.MarkOf(goals)
	whole.mark, err = m.Resume(rq.ctx, src, goals, q.user)
	whole.start = planCursor{now: g.Now, last: src.last, changes: len(p.Changes)}
	return whole, err
}

// newUndoPlan returns the answer for a plan, without its transactions.
func newUndoPlan(g *undo.Goal, p *undo.Plan) undoPlan {
	remarks, changed := g.Remarks, slices.Concat(p.Changed, p.Stranded)
	if len(p.Stranded) > 0 {
		remarks = append(remarks, p.Stranded[0]+" stays, because it cannot move back")
	}
	if len(p.MovedAway) > 0 {
		remarks = append(remarks, p.MovedAway[0]+" was moved there, and this keeps no copy of its value")
	}
	return undoPlan{
		Rev: g.Now, To: g.Rev, Change: g.Change, Remarks: remarks,
		Sessions: newSomePaths(p.Sessions), Blocked: newSomePaths(p.Blocked), ReadOnly: newSomePaths(p.ReadOnly),
		Expiring: newSomePaths(p.Expiring()),
		Changed:  changedPaths{len(changed), changed[:min(len(changed), maxChangedPaths)]},
	}
}

// findGoal returns the state that the undo q has to restore, as a slice of one goal. now is the current
// revision.
func (rq *request) findGoal(src undo.Source, q planQuery, now int64) ([]*undo.Goal, error) {
	if q.change > 0 {
		return undo.WithoutSelected(rq.ctx, src, []string{q.path}, now, undo.Selector{Rev: q.change})
	}
	if q.to == 0 {
		return undo.BeforeLastChange(rq.ctx, src, []string{q.path}, now, q.user)
	}
	g := &undo.Goal{Root: q.path}
	if err := g.ReadPresent(rq.ctx, src, now); err != nil {
		return nil, err
	}
	return []*undo.Goal{g}, g.GoBackTo(rq.ctx, src, q.to)
}

// newPlannedTxn converts one transaction from undo.Split to its JSON form. It encodes m as the note and
// the tag that the client has to send with the transaction.
func newPlannedTxn(part []undo.Change, limits undo.Size, m undo.Mark) (txn plannedTxn) {
	if txn.Files = make([][]plannedStep, len(part)); len(part) > 0 {
		txn.Note, txn.Tag = m.Note(part[0].Path), m.ForChanges(part).Tag()
	}
	for i, steps := range undo.Steps(part, limits) {
		for _, s := range steps {
			step := plannedStep{Op: "check", Path: s.Path, Rev: s.Rev}
			switch s.Kind {
			case store.Set:
				step.Op, step.Value = "set", append([]byte{}, s.Value...) // not nil, even if it is empty
			case store.Del:
				step.Op = "del"
			}
			txn.Files[i] = append(txn.Files[i], step)
		}
	}
	if slices.ContainsFunc(part, undo.Change.MovesBack) {
		for i := range part {
			txn.Moves = append(txn.Moves, plannedMove{m.ForChanges(part[i : i+1]).Tag(), part[i].Needs()})
		}
	}
	return txn
}

// A cached undo plan can keep values in memory that the store has dropped, so few plans are cached, and
// not for long. Beyond these limits, the next request computes its plan again.
const (
	maxOpenPlans = 3
	openPlanLife = 30 * time.Second // how long a plan stays cached between two requests
)

// openPlans keeps the plans that clients have received only in part. Otherwise each answer would
// cost as much as the whole plan. The zero value is ready.
type openPlans struct {
	mu   sync.Mutex
	kept []openPlan // the oldest first
}

type openPlan struct {
	*wholePlan
	expiry *time.Timer
}

// keep keeps a plan until it is taken or expires. It can drop the oldest one.
func (o *openPlans) keep(p *wholePlan) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.kept) == maxOpenPlans {
		o.removeAt(0)
	}
	expiry := time.AfterFunc(openPlanLife, func() { o.take(p.query, p.start) })
	o.kept = append(o.kept, openPlan{p, expiry})
}

// take removes the plan to which a cursor belongs, and returns it, or nil.
func (o *openPlans) take(q planQuery, at planCursor) *wholePlan {
	o.mu.Lock()
	defer o.mu.Unlock()
	at.sent = 0
	i := slices.IndexFunc(o.kept, func(p openPlan) bool { return p.query == q && p.start == at })
	if i < 0 {
		return nil
	}
	return o.removeAt(i)
}

func (o *openPlans) removeAt(i int) *wholePlan {
	p := o.kept[i]
	p.expiry.Stop()
	o.kept = slices.Delete(o.kept, i, i+1)
	return p.wholePlan
}
