package peer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/peer/internal/ctlvalue"
	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// A gate decides about a write before it is proposed. The writes of clients pass all gates in this
// order, whether they come over TCP or HTTP. The node's own writes through WriteChecked enter at
// afterMemberGate.
//
// To refuse writes for a new reason, add a gate here and in passGate. If it can refuse a write outside
// /ctl by a client with all permissions, add its condition to isOrdinary, too: such writes skip the
// list. Quotas and the room for sessions are checked later, in the loop, which knows what open writes
// will add: see package admission.
type gate int

const (
	gateID        gate = iota // checks that the write's id is fresh, and was not applied before
	gateHadUsers              // adds the step that keeps reads closed after the last user
	gateRights                // checks the user's permissions
	gateValues                // validates the values of files in /ctl
	gateLostRevs              // refuses conditions on revisions that a recovery has lost
	gateMembers               // guards the files of membership, lease and format
	gateLocks                 // delays new ephemeral files until the cluster grants locks
	gateLeaving               // refuses writes shortly before this node ends
	gateUnchanged             // adds a check that the user's permissions have not changed
	gateCount
	// afterMemberGate is the first gate for writes that package membership has checked or made.
	afterMemberGate = gateMembers + 1
)

// errParked is returned by a gate that holds a write back. The gate later either sends the write through
// the remaining gates, or answers it.
var errParked = errors.New("the write waits")

// passGate returns nil if p passes a gate, why it is refused, or errParked. The gate may change the
// mutation.
func (n *node) passGate(g gate, p *api.Proposal) error {
	switch g {
	case gateID:
		return n.checkID(p)
	case gateHadUsers:
		return addHadUsers(n.st.View(), p)
	case gateRights:
		return p.Guarded.Decide(n.st.View(), p.Mutation)
	case gateValues:
		return store.CheckSets(p.Mutation, n.checkValue)
	case gateLostRevs:
		return n.checkLostRevs(p.Mutation)
	case gateMembers:
		return n.takeMemberChange(p)
	case gateLocks:
		return n.awaitGrants(p)
	case gateLeaving:
		return n.refuseBeforeEnd(p)
	case gateUnchanged:
		return guardWrite(p)
	}
	return nil
}

// passGates checks writes at all gates, beginning with from, and adds those that pass to the inbox. It
// does not change ps. The caller must call Hurry afterwards.
func (n *node) passGates(from gate, ps []api.Proposal) {
	for i := range ps {
		if !n.isOrdinary(&ps[i]) {
			ps = n.passEach(from, ps, i)
			break
		}
	}
	if len(ps) > 0 && !n.inbox.addProposals(ps) {
		refuse(ps)
	}
}

// passEach returns the writes that pass the gates. The writes in ps[:ordinary] are known to pass, and
// are not checked again.
func (n *node) passEach(from gate, ps []api.Proposal, ordinary int) []api.Proposal {
	passed := append(make([]api.Proposal, 0, len(ps)), ps[:ordinary]...)
	for _, p := range ps[ordinary:] {
		passed = append(passed, p)
		last := &passed[len(passed)-1]
		var err error
		for g := from; g < gateCount && err == nil; g++ {
			err = n.passGate(g, last)
		}
		if err == nil {
			continue
		}
		passed = passed[:len(passed)-1]
		if !errors.Is(err, errParked) {
			completeNow(&p, 0, err)
		}
	}
	return passed
}

// isOrdinary reports whether a write certainly passes all gates. The usual case is a write outside /ctl
// by a client with all permissions.
func (n *node) isOrdinary(p *api.Proposal) bool {
	return p.Guarded == nil && n.granting.Load() && !n.life.reached(phaseRefusing) && n.checkID(p) == nil &&
		store.EachFileStepIs(p.Mutation, func(path string, rev int64) bool {
			return !ctl.Contains(path) && !n.lost.Has(rev)
		})
}

// completeNow answers a write that was not proposed.
func completeNow(p *api.Proposal, rev int64, err error) {
	p.To.Complete(p.Tag, rev, err)
	p.To.Flush()
}

// refuse answers writes that this node cannot propose. Their clients may try another node.
func refuse(ps []api.Proposal) {
	for i := range ps {
		completeNow(&ps[i], 0, api.ErrReadonly)
	}
}

// checkID refuses a write that the store would not apply because of its id.
func (n *node) checkID(p *api.Proposal) error {
	if p.ID.IsZero() {
		return nil
	}
	return n.st.CheckID(&p.ID)
}

// checkValue returns an error if value is invalid for a file under /ctl. Values are checked here, before
// they are proposed, and never while they are applied: nodes of two releases must build the same tree.
func (n *node) checkValue(path string, value []byte) error {
	if strings.HasPrefix(path, ctl.Users+"/") {
		if err := cmp.Or(n.checkUsers(path), checkUserFormat(n.st.View(), path, value)); err != nil {
			return err
		}
	}
	if file, ok := strings.CutPrefix(path, ctl.Links+ctl.Dir); ok && membership.IsConfiguration(n.st.View(), ctl.Dir+file) {
		return ctlvalue.NeverEndsError(ctl.Dir + file)
	}
	if path == ctl.Name && string(value) != n.me.Cluster {
		return membership.ErrFixedName
	}
	return ctlvalue.Check(path, value)
}

var errOpenUsers = errors.New("users need a cluster with " + secretenv.RWVariable +
	": without it, every client may do everything")

// checkUsers returns an error if the user's file at path may not be written, because the cluster has no
// secret, or already has the maximum number of users.
func (n *node) checkUsers(path string) error {
	if !n.me.Secrets.Guarded() {
		return errOpenUsers
	}
	v := n.st.View()
	_, rev := v.Get(path)
	if users, _ := v.Stat(ctl.Users); users >= rights.MaxUsers && rev <= 0 {
		return fmt.Errorf("the cluster has %d users, and can have no more", users)
	}
	return nil
}

// checkLostRevs returns an error if a mutation depends on a revision that was lost in a recovery.
func (n *node) checkLostRevs(mutation []byte) error {
	return store.CheckRevs(mutation, func(rev int64) error {
		if n.lost.Has(rev) {
			return store.ErrRevMismatch
		}
		return nil
	})
}

// refuseBeforeEnd refuses writes shortly before this node exits, except those that it needs while recovery
// is on.
func (n *node) refuseBeforeEnd(p *api.Proposal) error {
	if !n.life.reached(phaseRefusing) || recovery.IsOn(n.st.View()) && isNeededBeforeEnd(p) {
		return nil
	}
	return api.ErrReadonly
}

// isNeededBeforeEnd reports whether an exiting member still needs a write. It waits for the journals to save
// its last writes, so it needs the reports of nodes and journals. It may have to give a slot to a spare, so it
// needs its own writes in /ctl. But it refuses renewals, so it must not end a session.
func isNeededBeforeEnd(p *api.Proposal) bool {
	isOfCluster := func(path string, _ int64) bool { return ctl.Contains(path) && !store.IsSession(path) }
	return p.IsOwn && store.EachFileStepIs(p.Mutation, isOfCluster) || changesOnlyReports(p.Mutation)
}

// guardWrite adds a step to a user's write that fails if the user's file, and so the permissions, have
// changed since gateRights allowed the write.
func guardWrite(p *api.Proposal) (err error) {
	if p.Guarded != nil {
		p.Mutation, err = p.Guarded.GuardWithID(&p.ID)
	}
	return err
}

// changesOnlyReports reports whether a mutation changes only what nodes and journals say about
// themselves.
func changesOnlyReports(mutation []byte) bool {
	steps, err := store.DecodeSteps(mutation)
	return err == nil && len(steps) > 0 && !slices.ContainsFunc(steps, func(s store.Step) bool {
		return !strings.HasPrefix(s.Path, ctl.Saved+"/") && !strings.HasPrefix(s.Path, ctl.Nodes+"/")
	})
}
