package peer

import (
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// takeMemberChange carries out a write that changes the members while recovery is on. That happens in a goroutine, because the change may have to
// wait for the journals.
func (n *node) takeMemberChange(p *server.Proposal) error {
	if !n.members.IsGuarded(p.Mutation) {
		return nil
	}
	change := *p
	begun := n.life.spawn(func() {
		rev, err := n.changeMembers(&change)
		complete := func() { completeNow(&change, rev, err) }
		if !n.inbox.call(func(*loop) { complete() }) {
			complete()
		}
	})
	if !begun {
		return server.ErrReadonly
	}
	return errParked
}

// changeMembers carries out one change of the members. gateRights has allowed it. It can take seconds, and the rights of the
// client can end meanwhile. So each attempt begins with the check of the user's file, as all writes of users do.
func (n *node) changeMembers(p *server.Proposal) (rev int64, err error) {
	if err := guardWrite(p); err != nil {
		return 0, err
	}
	mutation := p.Mutation
	for {
		rev, err = n.members.ChangeMembers(n.life.ctx, mutation)
		next, denied := p.Guarded.Again(n.st.View(), err)
		switch {
		case denied != nil:
			return 0, denied
		case next == nil:
			return rev, p.Guarded.Result(err)
		}
		mutation = next
	}
}

// isReport reports whether a mutation changes only what nodes and journals say about themselves.
func isReport(mutation []byte) bool {
	steps, err := store.DecodeSteps(mutation)
	return err == nil && len(steps) > 0 && !slices.ContainsFunc(steps, func(s store.Step) bool {
		return !strings.HasPrefix(s.Path, ctl.Saved+"/") && !strings.HasPrefix(s.Path, ctl.Nodes+"/")
	})
}
