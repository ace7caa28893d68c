package recovery

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// This file decides how the survivors continue on an operator's command when a majority of the
// journals is lost. See "A forced quorum" in the comment of the package.

// ForcePlan describes a forced quorum: which state it continues, and which members stay or are lost.
type ForcePlan struct {
	From      Reply    // the node with the newest state
	Survivors []Reply  // the nodes that become the members, in the order of their journals
	Lost      []string // the journals of the old members that do not take part
	Overrule  bool     // force the quorum even if the cluster could go on, to settle a conflict
	Opponents []Reply  // nodes of other clusters that -supersede will stop
}

// errNoNeedToForce reports that a cluster serves, or can continue by itself.
var errNoNeedToForce = errors.New("there is no need to force a quorum")

// PlanForce returns the plan for a forced quorum of the node own and the others that answer. The
// operator's command shows this plan, and the founder computes it again from the replies that it gets
// itself.
func PlanForce(own Reply, replies []Reply) (*ForcePlan, error) {
	if i := slices.IndexFunc(replies, func(r Reply) bool { return r.Reading }); i >= 0 {
		return nil, fmt.Errorf("%s is still reading its journal, which may be the newest: try again later", replies[i].Addr)
	}
	if own.State.Root == "" || own.Journal == "" {
		return nil, errors.New("this node has no journal with data: run the command on a machine that has one")
	}

	p := new(ForcePlan)
	superseded := Superseder(newestOffer(own, offersFor(own, replies)).State, replies...) != nil
	if own.Decision.Supersede {
		p.Opponents = slices.DeleteFunc(slices.Clone(replies), func(r Reply) bool {
			return !Contests(own, r) || own.State.Line.Supersedes(r.State.Tip())
		})
		p.Overrule = own.Decision.Overrule || own.Decision.Force == nil && (superseded || len(p.Opponents) > 0)
		own.Decision.Overrule = p.Overrule
	}
	if superseded && !p.Overrule {
		return nil, errors.New("another cluster supersedes this one: only -force-quorum -supersede can reverse that")
	}
	if rivals := rivalsOf(own, replies); len(rivals) > 0 {
		return nil, fmt.Errorf("%s belongs to another cluster, %s, and both would serve clients (split brain)", rivals[0].Addr, rivals[0].State.Cluster)
	}

	offers := offersFor(own, replies)
	p.From = newestOffer(own, offers)
	newest := p.From.State
	switch i := slices.IndexFunc(offers, func(r Reply) bool { return r.Quorum }); {
	case len(newest.Groups) == 0:
		return nil, errors.New("recovery is off in this cluster, so it can only be restored")
	case !own.MayFollow(newest), own.State.IsUnbound() && !newest.isUnstarted():
		return nil, fmt.Errorf("%s has a later cluster, %s: run the command there, or stop that node", p.From.Addr, newest.Cluster)
	case p.Overrule:
	case i >= 0:
		return nil, fmt.Errorf("%w: the cluster has quorum at %s", errNoNeedToForce, offers[i].Addr)
	case couldRecover(newest, offers):
		return nil, fmt.Errorf("%w: a quorum of the journals answers", errNoNeedToForce)
	}

	p.Lost = Union(newest.Groups)
	for _, r := range offers {
		twin := slices.IndexFunc(p.Survivors, func(s Reply) bool { return s.Journal == r.Journal })
		switch {
		case r.Journal == "" || r.State.Root == "" || !r.MayFollow(newest):
		case twin < 0:
			p.Survivors, p.Lost = append(p.Survivors, r), without(p.Lost, r.Journal)
		case p.Survivors[twin].ID != r.ID:
			return nil, fmt.Errorf("%s and %s have the same journal: stop the node with the copy",
				p.Survivors[twin].Addr, r.Addr)
		}
	}
	slices.SortFunc(p.Survivors, func(a, b Reply) int { return strings.Compare(a.Journal, b.Journal) })
	return p, nil
}

// Confirmed returns the value for Decision.Force with which an operator confirms the plan.
func (p *ForcePlan) Confirmed() State {
	var group JournalGroup
	for _, r := range p.Survivors {
		group = append(group, r.Journal)
	}
	return State{First: p.From.State.First, Rev: p.From.State.Rev, Groups: []JournalGroup{group}}
}

// found returns the step that founds the planned cluster, or waits until all survivors have given up
// their trees.
func (p *ForcePlan) found(own Reply, before, now []Reply) StartStep {
	if p.From.State.compareRevs(*own.Decision.Force) < 0 {
		return WaitFor(Obstacle{What: "the node with the state that the operator has confirmed"})
	}
	next := &RecoveredCluster{
		From: p.From, Above: highestRev(now), Members: make(map[string]string),
		Durable: knownDurable(now), MayLack: true, Regroups: true, Forced: true, Declared: own.Decision.Supersede,
	}
	for _, r := range p.Survivors {
		if r.HasTree {
			return WaitFor(Obstacle{What: r.Addr + ", which has to give up its place in the old cluster"})
		}
		next.Members[r.Journal] = r.ID
	}
	for _, journal := range Union(own.Decision.Force.Groups) {
		if next.Members[journal] == "" { // the missing survivor may be cut off, and have the same order to force a quorum
			return WaitFor(Obstacle{Survivor: journal})
		}
	}
	return foundWithAll(own, p.Survivors[0].Journal, before, next)
}
