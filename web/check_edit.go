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

// checkCopies is the memory of a check for each byte of the two texts, in addition to that of YAML's entries.
const checkCopies = 4

// roomForYAML returns the most entries of YAML that the node checks. They have to fit into the memory for clients,
// since a small node cannot spare what the largest value takes.
func (s *Server) roomForYAML() int { return min(maxYAMLEntries, s.limits.Most().Memory/yamlEntryBytes) }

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

	v := rq.visible(rq.cfg.Store.View())
	old, _ := v.Get(path)
	link, _ := v.Get(ctl.Links + path)
	found := editcheck.Warning{Text: "the new text was not checked: the file has too many YAML entries for this node, " +
		"but doozer put checks them"}
	if entries := max(editcheck.YAMLEntries(path, old), editcheck.YAMLEntries(path, edited)); entries <= rq.roomForYAML() {
		if err := rq.awaitTurn(entries*yamlEntryBytes + checkCopies*(len(old)+len(edited))); err != nil {
			return err
		}
		found = editcheck.Check(path, old, edited)
	}

	if expiry := editcheck.Expiry(path, link); expiry != "" {
		if found.Text != "" {
			found.Text += ". Also, "
		}
		found.Text += "the file " + expiry + ": doozer edit -persistent makes it last"
	}
	return rq.send(found)
}
