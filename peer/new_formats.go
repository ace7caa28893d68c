package peer

import (
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// The first write that needs a new format of mutations waits until the cluster uses that: see membership/format.go.

// awaitFormat parks a write that needs a higher format than the tree has.
func (n *node) awaitFormat(p *server.Proposal) error {
	now := n.st.View().Format()
	if now >= store.Format {
		return nil
	}
	format := formatFor(p.Mutation)
	if format <= now {
		return nil
	}
	first, ok := n.numbered.park(*p)
	if !ok {
		return server.ErrReadonly
	}
	if first && !n.life.spawn(func() { n.raiseFormat(format) }) {
		refuse(n.numbered.end())
	}
	return errParked
}

// formatFor returns the format that the tree needs before a mutation is proposed: that of the mutation, or a higher one because of what a
// file means.
func formatFor(mutation []byte) int {
	format := store.FormatOf(mutation)
	_ = store.CheckSets(mutation, func(path string, value []byte) error { // gateValues has found the errors
		format = max(format, formatOfFile(path, value))
		return nil
	})
	return format
}

// formatOfFile returns the first format whose nodes know what a file means. Older nodes can apply the lifetime of a file, but would never
// delete that file. They would show the files of users to all readers. Those of format 1 know users, but no groups: members of a group could
// do nothing there.
func formatOfFile(path string, value []byte) int {
	if !ctl.Contains(path) {
		return 0
	}
	switch top, name := ctl.CutTop(path); top {
	case ctl.Users:
		if u, err := rights.Parse(name, value); err == nil && (rights.IsGroup(name) || len(u.Groups) > 0) {
			return 2
		}
		return 1
	case ctl.Links:
		if _, ok := ctl.ParseLifetime(string(value)); ok {
			return 1
		}
	}
	return 0
}

// raiseFormat makes the cluster use a format, and then passes on the writes that wait. If it cannot, it completes those that need this
// format, with the reason.
func (n *node) raiseFormat(format int) {
	err := n.members.RaiseFormat(n.life.serving, format)
	ps := n.numbered.takeAll()
	if n.life.serving.Err() != nil {
		refuse(ps)
		return
	}
	if err != nil {
		ps = slices.DeleteFunc(ps, func(p server.Proposal) bool {
			refused := formatFor(p.Mutation) == format
			if refused {
				completeNow(&p, 0, err)
			}
			return refused
		})
	}
	n.passGates(gateFormat, ps) // those that need another format wait again
	n.Hurry()
}

// closeOldLinks closes the links to nodes that do not speak a version of the peer protocol which the tree requires now. They
// are refused when they return.
func (l *loop) closeOldLinks() {
	for _, r := range l.remotes {
		if r.link == nil || l.me.AcceptsVersion(r.link.version) {
			continue
		}
		l.cfg.Log.Warn("ended the link to a node that is too old for this cluster now", "node", r.id, "addr", r.addr)
		l.closeLink(r)
	}
}
