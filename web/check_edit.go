package web

import (
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/text/editcheck"
	"github.com/ha/doozer/store"
)

// maxYAMLEntries limits the time of a check. A value of the largest size stays within the limit unless its entries
// have less than 8 bytes on average.
const maxYAMLEntries = store.MaxValue / 8

// yamlEntryBytes bounds the memory that the YAML parser needs for an entry. The most that was measured is 1.7 KiB.
const yamlEntryBytes = 2 << 10

// roomForYAML returns the most entries of YAML that the node can check now. The check uses the free part of the
// clients' memory, since a small node cannot spare what the largest value takes.
func (s *Server) roomForYAML() int {
	free := max(int64(s.limits.Most().Memory)-s.limits.Ledger.Used(), 0)
	return int(min(maxYAMLEntries, free/yamlEntryBytes))
}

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

	// All users share one permit, since a check can be costly: see roomForYAML.
	release := rq.checks.take(rq.ctx, "")
	if release == nil {
		return errSearchEnded
	}
	defer release()
	v := rq.visible(rq.cfg.Store.View())
	old, _ := v.Get(path)
	found := editcheck.Warning{Text: "the new text was not checked: the file has too many YAML entries for this node, " +
		"but doozer put checks them"}
	if max(editcheck.YAMLEntries(path, old), editcheck.YAMLEntries(path, edited)) <= rq.roomForYAML() {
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
