package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// undoPlan has the transactions that bring files back, or the next few of them.
type undoPlan struct {
	Rev          int64        `json:"rev"` // of the state that they change
	To           int64        `json:"to"`  // of the state that they bring back
	Remarks      []string     `json:"remarks,omitempty"`
	Sessions     somePaths    `json:"sessions"` // see undo.Plan
	Blocked      somePaths    `json:"blocked"`
	ReadOnly     somePaths    `json:"readOnly"`
	Changed      changedPaths `json:"changed,omitzero"`
	Transactions []plannedTxn `json:"transactions"`
	Next         string       `json:"next,omitempty"` // a planCursor, if more transactions follow
}

// somePaths stands for a list of any length.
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

// changedPaths stands for undo.Plan.Changed.
type changedPaths struct {
	Count int      `json:"count"`
	Paths []string `json:"paths"` // the first maxChangedPaths
}

const maxChangedPaths = 20

// plannedTxn is one request for /v1/txn.
type plannedTxn struct {
	Note  []byte          `json:"note,omitempty"`
	Files [][]plannedStep `json:"files"` // the steps for each file
}

type plannedStep struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Rev   int64  `json:"rev"`
	Value []byte `json:"base64,omitzero"`
}

// planCursor lets any node make the same plan again, and continue where an answer has ended. So a
// node need not keep a plan.
type planCursor struct {
	now, last int64 // the present revision, and undoSource.last
	changes   int   // in the whole plan
	sent      int   // transactions
}

const cursorFormat = "%d.%d.%d.%d"

// serveUndoPlan serves the plan that brings a path back to a revision, or to the state before its
// last change, or that takes back only one change. It writes nothing.
func (rq *request) serveUndoPlan() error {
	q := rq.parseQuery("path", "to", "change", "after")
	path, to, change, after := q.values.Get("path"), q.number("to"), q.number("change"), q.values.Get("after")
	var at planCursor
	_, err := fmt.Sscanf(after, cursorFormat, &at.now, &at.last, &at.changes, &at.sent)
	switch {
	case after != "" && (err != nil || at.now < 1 || at.last < 0 || at.sent < 1):
		q.fail("after has to be the field next of an earlier answer")
	case ctl.Contains(path):
		q.fail("the cluster keeps %s for itself; doozer undo brings back users and quotas", ctl.Dir)
	case to > 0 && change > 0:
		q.fail("to and change do not go together")
	case path == "/" && to == 0 && change == 0:
		q.fail("the whole tree needs the revision to go back to")
	}
	if err := cmp.Or(q.err, store.CheckPath(path), rq.syncUnless(false)); err != nil {
		return err
	}

	limited := *rq
	ctx, cancel := context.WithTimeout(rq.ctx, journalMax)
	defer cancel()
	limited.ctx = ctx
	plan, err := limited.planUndo(planQuery{rq.who.Name(), path, to, change}, at)
	switch {
	case err == nil:
		return rq.send(plan)
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return otherError(http.StatusServiceUnavailable, "the plan takes too long: use doozer undo")
	case errors.Is(err, undo.ErrNoFile), errors.Is(err, undo.ErrNoMistake):
		return newError(http.StatusNotFound, proto.Response_NOENT, err.Error())
	case errors.Is(err, undo.ErrNoChange):
		return newError(http.StatusGone, proto.Response_TOO_LATE, err.Error()+": choose an earlier time")
	case errors.As(err, new(undo.MissingLogError)):
		return newError(http.StatusGone, proto.Response_TOO_LATE, err.Error())
	case errors.As(err, new(*undo.SessionError)):
		return otherError(http.StatusConflict, err.Error())
	}
	return err
}

// planQuery is what a user wants to bring back.
type planQuery struct {
	user, path string
	to, change int64 // at most one; without both: the state before the last change
}

// wholePlan is a plan before it is cut into answers.
type wholePlan struct {
	query  planQuery
	start  planCursor // with nothing sent
	head   undoPlan   // without transactions
	parts  [][]undo.Change
	limits undo.Size
}

// planUndo returns the part of a plan that begins at a cursor.
func (rq *request) planUndo(q planQuery, at planCursor) (*undoPlan, error) {
	release := rq.plans.take(rq.ctx, q.user)
	if release == nil {
		return nil, errSearchEnded
	}
	defer release()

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
		answer.Transactions[i] = newPlannedTxn(undo.Steps(part, p.limits))
	}
	if sent := at.sent + len(parts); sent < len(p.parts) {
		answer.Next = fmt.Sprintf(cursorFormat, p.start.now, p.start.last, p.start.changes, sent)
		rq.openPlans.keep(p)
	}
	return &answer, nil
}

// partsFrom returns the transactions of one answer, after some that were sent.
func (p *wholePlan) partsFrom(sent int) [][]undo.Change {
	rest, size, files := p.parts[min(sent, len(p.parts)):], 0, 0
	for i, part := range rest {
		if files += len(part); size > maxAnswer || files > maxWalk {
			return rest[:i]
		}
		for j := range part {
			size += len(part[j].Path) + len(part[j].Was.Value)
		}
	}
	return rest
}

// mayWriteAll reports whether the sender still has the rights with which some parts were planned.
func (rq *request) mayWriteAll(parts [][]undo.Change) bool {
	for _, part := range parts {
		for i := range part {
			if !rq.may(rights.Write, part[i].Path) {
				return false
			}
		}
	}
	return true
}

// makePlan makes a new plan, or again that of a cursor.
func (rq *request) makePlan(q planQuery, at planCursor) (*wholePlan, error) {
	src, present := &undoSource{rq, at.last}, rq.cfg.Store.View()
	g, err := rq.findGoal(src, q, cmp.Or(at.now, present.Applied()))
	if err != nil {
		return nil, err
	}
	p, err := g.Plan()
	if err != nil {
		return nil, err
	}
	p.DropReadOnly(func(i int) bool { return !rq.may(rights.Write, p.Changes[i].Path) })
	if at.sent > 0 && at.changes != len(p.Changes) {
		return nil, otherError(http.StatusConflict, "the rights or the history have changed meanwhile: begin again")
	}

	whole := &wholePlan{query: q, limits: undo.LimitsOf(present.Format()), head: undoPlan{
		Rev: g.Now, To: g.Rev, Remarks: g.Remarks,
		Sessions: newSomePaths(p.Sessions), Blocked: newSomePaths(p.Blocked), ReadOnly: newSomePaths(p.ReadOnly),
		Changed: changedPaths{len(p.Changed), p.Changed[:min(len(p.Changed), maxChangedPaths)]},
	}}
	if len(p.Changes) == 0 {
		return whole, nil
	}
	if at.sent == 0 {
		authors := undo.Authors(rq.ctx, src, []*undo.Goal{g}, p.Changes)
		if authors != "" {
			whole.head.Remarks = append(whole.head.Remarks, "this takes back changes by "+authors)
		}
	}

	whole.start = planCursor{now: g.Now, last: src.last, changes: len(p.Changes)}
	whole.parts = undo.Split(p.Changes, whole.limits)
	if len(whole.parts) > 1 || g.Begun > 0 {
		undo.MarkParts(whole.parts, cmp.Or(g.Begun, g.Now))
	}
	return whole, nil
}

// findGoal returns the state that a query asks for. now is the present revision.
func (rq *request) findGoal(src undo.Source, q planQuery, now int64) (*undo.Goal, error) {
	if q.change > 0 {
		return undo.WithoutMistake(rq.ctx, src, q.path, now, undo.Mistake{Rev: q.change})
	}
	if q.to == 0 {
		return undo.BeforeLastChange(rq.ctx, src, q.path, now, q.user)
	}
	g := &undo.Goal{Root: q.path}
	if err := g.ReadPresent(rq.ctx, src, now); err != nil {
		return nil, err
	}
	return g, g.GoBackTo(rq.ctx, src, q.to)
}

// newPlannedTxn returns a result of undo.Steps as JSON.
func newPlannedTxn(files [][]store.Step) (txn plannedTxn) {
	txn.Files = make([][]plannedStep, len(files))
	for i, steps := range files {
		for _, s := range steps {
			step := plannedStep{Op: "check", Path: s.Path, Rev: s.Rev}
			switch s.Kind {
			case store.Set:
				step.Op, step.Value = "set", append([]byte{}, s.Value...) // not nil, even if it is empty
			case store.Del:
				step.Op = "del"
			}
			if s.Fields != nil {
				txn.Note = origin.Note(s.Fields)
			}
			txn.Files[i] = append(txn.Files[i], step)
		}
	}
	return txn
}
