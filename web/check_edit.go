package web

import (
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/text/editcheck"
	"github.com/ha/doozer/store"
)

// maxYAMLEntries limits the memory of a check: the parser needs up to 1.2 KiB for an entry. A value of the
// largest size stays within the limit unless its entries have less than 8 bytes on average.
const maxYAMLEntries = store.MaxValue / 8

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

	// All users share one permit, since a check can be costly: see maxYAMLEntries.
	release := rq.checks.take(rq.ctx, "")
	if release == nil {
		return errSearchEnded
	}
	defer release()
	v := rq.visible(rq.cfg.Store.View())
	old, _ := v.Get(path)
	found := editcheck.Warning{Text: "the new text was not checked: the file has too many YAML entries for a node, " +
		"but doozer put checks them"}
	if max(editcheck.YAMLEntries(path, old), editcheck.YAMLEntries(path, edited)) <= maxYAMLEntries {
		found = editcheck.Check(path, old, edited)
	}

	link, _ := v.Get(ctl.Links + path)
	if expiry := editcheck.Expiry(path, link); expiry != "" {
		if found.Text != "" {
			found.Text += ". Also, "
		}
		found.Text += "the file " + expiry + ": doozer edit -persistent makes it last"
	}
	return rq.send(found)
}
