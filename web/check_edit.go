package web

import (
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/text/editcheck"
	"github.com/ha/doozer/store"
)

// serveCheckEdit answers whether an editor should ask before it replaces a file's value by the
// body. It writes nothing.
func (rq *request) serveCheckEdit() error {
	path, q := rq.parsePath()
	if q.err != nil {
		return q.err
	}
	if !rq.may(rights.Write, path) {
		return rights.ErrDenied
	}
	edited, err := rq.readBody(store.MaxValue)
	if err != nil {
		return err
	}

	// All users share one permit, since a check can be costly: see editcheck.MaxYAML.
	release := rq.checks.take(rq.ctx, "")
	if release == nil {
		return errSearchEnded
	}
	defer release()
	old, _ := rq.visible(rq.cfg.Store.View()).Get(path)
	return rq.send(editcheck.Check(path, old, edited))
}
