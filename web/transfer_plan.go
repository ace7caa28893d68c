package web

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// transferPlan is the one transaction that copies or moves a file or a directory.
type transferPlan struct {
	Rev      int64     `json:"rev"`      // the revision on which the plan is based
	To       string    `json:"to"`       // the new path
	Sessions somePaths `json:"sessions"` // files that are left out because they belong to sessions
	Expiring somePaths `json:"expiring"` // existing permanent files that would get a TTL
	MayHide  bool      `json:"mayHide"`  // the sender's rules can hide files of the source
	plannedTxn
}

// serveTransferPlan serves the plan of "doozer cp -f" or "doozer mv -f". It writes nothing.
func (rq *request) serveTransferPlan() error {
	q := rq.parseQuery("from", "to", "move", "expose")
	t := &undo.Transfer{From: q.values.Get("from"), To: q.values.Get("to"), Move: q.flag("move"), Overwrite: true}
	t.Expose = q.flag("expose")
	if err := cmp.Or(q.err, store.CheckPath(t.From), rq.syncUnless(false)); err != nil {
		return err
	}

	v := rq.visible(rq.cfg.Store.View())
	bytes := rq.weighTree(v, ofPlan, t.From)
	if store.CheckPath(t.To) == nil { // Otherwise the plan explains what is wrong.
		bytes += rq.weighTree(v, ofPlan, t.To)
	}
	if err := rq.awaitTurn(max(bytes, workBytes)); err != nil {
		return err
	}

	plan, err := rq.planTransfer(t)
	switch {
	case err == nil:
		return rq.send(plan)
	case errors.Is(err, store.ErrNoEnt):
		return newError(http.StatusNotFound, proto.Response_NOENT, err.Error())
	case errors.Is(err, undo.ErrOverlap), errors.Is(err, undo.ErrCtl), errors.As(err, new(*undo.AmbiguousError)):
		return otherError(http.StatusBadRequest, err.Error())
	case errors.As(err, new(*undo.SessionError)), errors.Is(err, store.ErrIsDir), errors.Is(err, store.ErrNotDir):
		return otherError(http.StatusConflict, err.Error()) // The error's text names the file that is in the way.
	}
	return err
}

// planTransfer returns a plan only if the sender can carry out all of it at once.
func (rq *request) planTransfer(t *undo.Transfer) (*transferPlan, error) {
	now, src := rq.cfg.Store.View(), &undoSource{rq: rq}
	p, goals, err := t.Plan(rq.ctx, src, now.Applied())
	if err != nil {
		return nil, err
	}
	if len(p.Blocked) > 0 {
		return nil, otherError(http.StatusConflict, p.Blocked[0]+" belongs to a session, and cannot be replaced")
	}
	for _, c := range p.Changes {
		if !rq.may(rights.Write, c.Path) || t.Move && !rq.may(rights.Write, c.MovesFrom.Path) {
			return nil, errRules
		}
	}
	if err := rq.checkExposure(t, p.Changes); err != nil {
		return nil, err
	}

	limits := undo.Limits()
	parts := undo.Split(t.Mark().Kind, p.Changes, limits)
	if len(parts) > 1 {
		verb := "cp"
		if t.Move {
			verb = "mv"
		}
		return nil, otherError(http.StatusRequestEntityTooLarge,
			fmt.Sprintf("these %d files do not fit into one transaction: use doozer %s", len(p.Changes), verb))
	}

	m, err := t.Mark().Resume(rq.ctx, src, goals, rq.who.Name())
	txn := newPlannedTxn(parts[0], limits, m.ForPart(now.Applied(), true, true))
	_, rev := now.Stat(t.From)
	return &transferPlan{
		Rev: now.Applied(), To: t.To, Sessions: newSomePaths(p.Sessions), Expiring: newSomePaths(p.Expiring()),
		MayHide: rev == store.Dir && !rq.who.User().ListsAll(t.From), plannedTxn: txn,
	}, err
}

// checkExposure returns an error if a transfer would take a file out of a denial.
func (rq *request) checkExposure(t *undo.Transfer, changes []undo.Change) error {
	found := rights.FindExposure(rq.users.All(), t.From, t.Pairs(changes))
	if found == nil || t.Expose {
		return nil
	}
	return newError(http.StatusConflict, proto.Response_REV_MISMATCH, found.TextFor(rq.who.User()))
}
