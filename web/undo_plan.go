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

// planCursor lets any node make the same plan again, and continue where an answer has ended. So no
// node keeps a plan.
type planCursor struct {
	now, last int64 // the present revision, and undoSource.last
	changes   int   // in the whole plan
	sent      int   // transactions
}

const cursorFormat = "%d.%d.%d.%d"

// serveUndoPlan serves the plan that brings a path back to a revision, or to the state before its
// last change. It writes nothing.
func (rq *request) serveUndoPlan() error {
	q := rq.parseQuery("path", "to", "after")
	path, to, after := q.values.Get("path"), q.number("to"), q.values.Get("after")
	var at planCursor
	_, err := fmt.Sscanf(after, cursorFormat, &at.now, &at.last, &at.changes, &at.sent)
	switch {
	case after != "" && (err != nil || at.now < 1 || at.last < 0 || at.sent < 1):
		q.fail("after has to be the field next of an earlier answer")
	case ctl.Contains(path):
		q.fail("the cluster keeps %s for itself; doozer undo brings back users and quotas", ctl.Dir)
	case path == "/" && to == 0:
		q.fail("the whole tree needs the revision to go back to")
	}
	if err := cmp.Or(q.err, store.CheckPath(path), rq.syncUnless(false)); err != nil {
		return err
	}

	limited := *rq
	ctx, cancel := context.WithTimeout(rq.ctx, journalMax)
	defer cancel()
	limited.ctx = ctx
	plan, err := limited.planUndo(path, to, at)
	switch {
	case err == nil:
		return rq.send(plan)
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return otherError(http.StatusServiceUnavailable, "the plan takes too long: use doozer undo")
	case errors.Is(err, undo.ErrNoFile):
		return newError(http.StatusNotFound, proto.Response_NOENT, err.Error())
	case errors.Is(err, undo.ErrNoChange):
		return newError(http.StatusGone, proto.Response_TOO_LATE, err.Error()+": choose an earlier time")
	case errors.As(err, new(*undo.SessionError)):
		return otherError(http.StatusConflict, err.Error())
	}
	return err
}

// planUndo returns the part of a plan that begins at a cursor.
func (rq *request) planUndo(path string, to int64, at planCursor) (*undoPlan, error) {
	release := rq.plans.take(rq.ctx, rq.who.Name())
	if release == nil {
		return nil, errSearchEnded
	}
	defer release()

	src, present := &undoSource{rq, at.last}, rq.cfg.Store.View()
	g, err := rq.findGoal(src, path, cmp.Or(at.now, present.Applied()), to)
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

	answer := &undoPlan{
		Rev: g.Now, To: g.Rev, Remarks: g.Remarks, Transactions: []plannedTxn{},
		Sessions: newSomePaths(p.Sessions), Blocked: newSomePaths(p.Blocked), ReadOnly: newSomePaths(p.ReadOnly),
	}
	if len(p.Changes) == 0 {
		return answer, nil
	}
	if at.sent == 0 {
		authors := undo.Authors(rq.ctx, src, []*undo.Goal{g}, p.Changes)
		if authors != "" {
			answer.Remarks = append(answer.Remarks, "this takes back changes by "+authors)
		}
	}

	limits := undo.LimitsOf(present.Format())
	parts := undo.Split(p.Changes, limits)
	if len(parts) > 1 || g.Begun > 0 {
		undo.MarkParts(parts, cmp.Or(g.Begun, g.Now))
	}
	for i, size, files := at.sent, 0, 0; i < len(parts); i++ {
		if size > maxAnswer || files+len(parts[i]) > maxWalk {
			answer.Next = fmt.Sprintf(cursorFormat, g.Now, src.last, len(p.Changes), i)
			break
		}
		txn, n := newPlannedTxn(undo.Steps(parts[i], limits))
		answer.Transactions, size, files = append(answer.Transactions, txn), size+n, files+len(parts[i])
	}
	return answer, nil
}

// findGoal returns the state of a path at revision to, or if that is 0 before its last change.
func (rq *request) findGoal(src undo.Source, path string, now, to int64) (*undo.Goal, error) {
	if to == 0 {
		return undo.BeforeLastChange(rq.ctx, src, path, now, rq.who.Name())
	}
	g := &undo.Goal{Root: path}
	if err := g.ReadPresent(rq.ctx, src, now); err != nil {
		return nil, err
	}
	return g, g.GoBackTo(rq.ctx, src, to)
}

// newPlannedTxn returns a result of undo.Steps as JSON, and the bytes of its paths and values.
func newPlannedTxn(files [][]store.Step) (txn plannedTxn, size int) {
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
			txn.Files[i], size = append(txn.Files[i], step), size+len(s.Path)+len(s.Value)
		}
	}
	return txn, size
}
