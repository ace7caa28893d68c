package membership

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/store"
)

// This file only decides how a node leaves its cluster. leave.go observes the cluster, and carries
// out the steps.
//
// While recovery is off, the tree exists only in the nodes' memory, so a node ends only when others can
// continue without it. A member gives up its slot in one transaction that checks all slots. Departures
// are therefore serialized, and one member always remains that has applied every earlier change:
//
//  1. A member leaves at once if the members that stay, or leave later, are at least half of all
//     slots. They are a majority without it. It also leaves at once if no slot is free, and a spare is
//     ready to take its slot.
//  2. Otherwise it waits for nodes to join. It leaves once a new member has joined and as many other
//     members stay as there were when it was stopped, or after half of -drain. The other half is for
//     members that are silent at that moment.
//  3. If every other healthy member is being stopped too, no node can join until one of them has
//     ended. The first to be stopped leaves after a short wait, and frees the slots of silent members,
//     so that the others have a majority.
//  4. The last member waits for -drain, or longer while a node copies its tree.
//
// While recovery is on, the journals have the tree, too, and each slot has a journal. So a member
// keeps its slot, and the node that returns with the journal takes it over. These rules replace
// those above:
//
//  5. If its end would cost quorum, a spare first takes the slot of a missing member. If none is
//     missing, as in a cluster of one, the spare takes this member's slot: see spares.go.
//  6. No node ends while the journal groups change: a recovery would need a majority of both, and
//     its disk may never return. A member completes the change, or undoes it. Rules 5 and 6 take up
//     to three quarters of -drain.
//  7. Without a spare, if members stay and need this one for a majority because another one is
//     missing, it waits for the missing member, for up to half of -drain. With at most two slots it does
//     not wait, since waiting cannot preserve the quorum.
//  8. It ends when a majority of the journals has the writes that it voted for: see leave_saved.go.
//
// Another member can fail while this one moves its clients. So a member applies rules 5 to 7 again and
// again, until it stops voting. They then take all of -drain but lastWritesTime.
//
// A member counts only if it has applied the announcement that this node leaves: a member that was
// heard just before may have failed since, for the same reason that stops this node.
//
// handover_sim_test.go checks rules 1 to 4 under random stops, kills, pauses and restarts. Package
// nodesim checks the others.

// handoverStepTime is the timeout for one step of a leaving node. Without quorum a write blocks, and
// must not delay the next check.
const handoverStepTime = 500 * time.Millisecond

// Timing of a node's graceful shutdown.
const (
	// leaveSoon is how long the member that was stopped first waits before it leaves, if all other
	// healthy members are stopping too (rule 3 above). A quarter of -drain applies if that is shorter.
	leaveSoon   = 3 * time.Second
	copyGrace   = 3 * time.Second      // time for a node that has copied the tree to become a member
	leavePaused = 4 * handoverStepTime // a longer gap between observations means that this node was paused

	// lastWritesTime is the end of -drain in which a member that has sent its clients away no longer waits
	// for a spare. A quarter of -drain applies if that is shorter.
	lastWritesTime = 2 * time.Second
)

// observation is what a leaving node sees of its cluster at one moment.
type observation struct {
	now     int64 // by the monotonic clock
	slots   []registry.Slot
	healthy map[consensus.ID]bool  // members that are in touch with a majority, and know that this node leaves
	leaving map[consensus.ID]int64 // the revision at which a node began to leave
	spares  []consensus.ID         // nodes without a slot that can take one at once, the best first
	joining bool                   // a node without a slot follows this one, and may be about to take one
	pending bool                   // a change of the members is not in force yet
	settled bool                   // this node is no longer a member, and a majority of the members knows it
	copied  int64                  // when a node was last copying this node's tree

	recoverable bool // recovery is on, so the members' journals also hold the tree
	stays       bool // another member is in touch with a majority, and not about to end
	plan        sparePlan
}

// departure is the state of a node that is leaving its cluster.
type departure struct {
	self   consensus.ID
	drain  time.Duration
	begun  int64
	looked int64                 // the time of the latest observation
	heard  int64                 // when this node last saw a healthy member, itself included
	until  int64                 // the deadline for waiting for other nodes
	before map[consensus.ID]bool // the other members at the first observation, silent ones included

	// again is set if the member has already decided to keep its slot, and checks whether it can still end.
	again bool
	// spent is the part of drain that had passed at begun. It is negative while ExtraDrain extends the time.
	spent time.Duration
}

// handoverAction is what a leaving node does next.
type handoverAction uint8

const (
	keepWaiting     handoverAction = iota
	announceLeaving                // write that this node leaves
	giveSlot                       // give the slot to a spare, or free it
	handedOver                     // the others can continue without this node
	noTakeover                     // no other node can continue or has joined: this node may hold the last copy
	keepSlot                       // exit and keep the slot, since the journals have the tree
	promoteSpare                   // take the next step towards giving a slot to a spare
	endChange                      // complete or undo a change of the journal groups
	endAlone                       // end without a slot: the members have lost quorum, and the journals have the tree
)

// handoverStep is an action with its details.
type handoverStep struct {
	do    handoverAction
	to    consensus.ID // the spare that takes the slot; "": it becomes free
	strip bool         // also free the slots of silent members, so that the others form a majority
	why   string       // the reason for waiting
}

// next decides what to do after an observation.
func (d *departure) next(o *observation) handoverStep {
	if d.before == nil {
		d.before = o.otherMembers(d.self)
	}
	others := o.healthyOthers(d.self)
	if len(others) > 0 || o.healthy[d.self] {
		d.heard = o.now
	}
	if d.again && (o.leaving[d.self] == 0 || len(others) == 0 && !o.healthy[d.self]) {
		return handoverStep{do: keepSlot} // The others have gone on without this node, or there is no quorum to keep.
	}
	d.extendDeadline(o, len(others) == 0 && o.healthy[d.self])
	s := d.chooseStep(o, others)
	limit := d.until
	if len(others) > 0 { // other members are healthy, and can probably take over soon
		limit += int64(copyGrace)
	}
	if s.do != handedOver && s.do != keepSlot && s.do != endAlone && o.now >= limit {
		return handoverStep{do: noTakeover}
	}
	return s
}

// extendDeadline gives more time while another node copies the tree, or has just done so, and after
// a pause of this node. last says that this is the only healthy member.
func (d *departure) extendDeadline(o *observation, last bool) {
	end := d.begun + int64(d.drain-d.spent)
	d.until = max(d.until, end)
	paused := d.looked > 0 && o.now-d.looked > int64(leavePaused)
	d.looked = o.now
	if paused || o.treeIsCopied() || last && o.joining {
		d.until = min(max(d.until, o.now+int64(copyGrace)), end+int64(snapshot.MaxTime))
	}
}

// chooseStep decides without regard to the deadline. others are the other healthy members.
func (d *departure) chooseStep(o *observation, others map[consensus.ID]bool) handoverStep {
	has, free := o.slotsOf(d.self)
	switch announced := o.leaving[d.self] > 0; {
	case o.recoverable && has:
		return d.chooseEnd(o, others)
	case o.recoverable && len(others) == 0 && o.now-max(d.begun, d.heard) >= int64(spareTimeout):
		return handoverStep{do: endAlone}
	case announced && o.plan.changing && d.hasTimeForChange(o):
		return handoverStep{why: whyGroups}
	case announced && o.settled:
		return handoverStep{do: handedOver}
	case !announced:
		return handoverStep{do: announceLeaving}
	case !has:
		return handoverStep{why: "the other members have not confirmed yet that it has left"}
	case o.pending: // a new member is not listed as healthy until the change takes effect
		return handoverStep{why: "a change of the members is not in force yet"}
	case len(o.spares) > 0 && free == 0: // if a slot is free, the spare takes that slot by itself
		return handoverStep{do: giveSlot, to: o.spares[0]}
	}
	return d.chooseRelease(o, others)
}

// chooseEnd returns the next step of a member that shuts down and keeps its slot, because recovery is
// on.
func (d *departure) chooseEnd(o *observation, others map[consensus.ID]bool) handoverStep {
	waited := time.Duration(o.now - d.begun)
	alone := !o.healthy[d.self] && len(others) == 0 // this node hears no majority
	members, rest := len(o.otherMembers(d.self))+1, 0
	for id := range others {
		if since := o.leaving[id]; since == 0 || since > o.leaving[d.self] {
			rest++
		}
	}

	awaitsLink := !d.again && o.plan.registered && waited < spareTimeout // the spare may have only just started
	needsSpare := rest <= members/2 && (o.plan.hasSpare || awaitsLink)
	switch {
	case (needsSpare || o.plan.changing) && o.leaving[d.self] > 0 && d.hasTimeForChange(o):
		return d.chooseChange(o)
	case d.spent+waited >= d.drain/2 || alone && waited >= endedMoment:
	case o.leaving[d.self] == 0:
		return handoverStep{do: announceLeaving}
	case !o.stays || len(o.slots) <= 2: // waiting cannot preserve the quorum
	case o.pending:
		return handoverStep{why: "a change of the members is not in force yet"}
	case rest <= members/2:
		return handoverStep{why: fmt.Sprintf("%d of %d members would be left", rest, members)}
	}
	return handoverStep{do: keepSlot}
}

// The reasons that a leaving node logs while it waits for a spare or for the journal groups (rules 5 and
// 6 above).
const (
	whySpare  = "the cluster would lose its quorum, so a spare takes a slot first"
	whyGroups = "a change of the members is not on disk yet"
)

// hasTimeForChange reports whether the node may still wait for a change of the journal groups. The
// rest of -drain is for its clients and its last writes.
func (d *departure) hasTimeForChange(o *observation) bool {
	rest := d.drain / 4
	if d.again {
		rest = min(rest, lastWritesTime)
	}
	return d.spent+time.Duration(o.now-d.begun) < d.drain-rest
}

// chooseChange returns the step of a member that needs a spare, or whose journal groups change.
func (d *departure) chooseChange(o *observation) handoverStep {
	waited, p := time.Duration(o.now-d.begun), &o.plan
	s := handoverStep{why: whySpare}
	if p.changing {
		s.why = whyGroups
	}

	switch {
	case o.pending || !o.healthy[d.self]:
	case p.complete || p.abandoned:
		s.do = endChange
	case p.change.spare != "" && (p.joint || !p.changing && waited >= min(spareDelay, d.drain/8)):
		s.do = promoteSpare
	case p.unused && p.change.slot.ID == "" && waited >= min(spareTimeout, d.drain/4):
		s.do = endChange
	}
	return s
}

// chooseRelease decides whether a member can leave its slot free.
func (d *departure) chooseRelease(o *observation, others map[consensus.ID]bool) handoverStep {
	waited := time.Duration(o.now - d.begun)
	staying, later := 0, 0
	replaced := false
	for id := range others {
		switch since := o.leaving[id]; {
		case since == 0:
			staying++
			replaced = replaced || !d.before[id]
		case since > o.leaving[d.self]:
			later++
		}
	}

	rest := staying + later
	switch {
	case rest > 0 && 2*rest >= len(o.slots):
		return handoverStep{do: giveSlot}
	case staying == 0 && o.treeIsCopied():
		return handoverStep{why: "another node is copying the tree"}
	case replaced && staying >= len(d.before),
		staying == 0 && later > 0 && waited >= min(leaveSoon, d.drain/4),
		len(others) > 0 && waited >= d.drain/2:
		return handoverStep{do: giveSlot, strip: true}
	case len(others) == 0:
		return handoverStep{why: "no other member is left, and this node may hold the last copy of the data"}
	}
	return handoverStep{why: fmt.Sprintf("%d of %d members would be left", rest, len(o.slots))}
}

// treeIsCopied reports whether another node is copying this node's tree, or did so within copyGrace.
func (o *observation) treeIsCopied() bool { return o.copied > 0 && o.now-o.copied < int64(copyGrace) }

// slotsOf reports whether a node has a slot, and how many are free.
func (o *observation) slotsOf(id consensus.ID) (has bool, free int) {
	for _, s := range o.slots {
		has = has || s.ID == id
		if s.ID == "" {
			free++
		}
	}
	return has, free
}

// otherMembers returns the other nodes that have a slot.
func (o *observation) otherMembers(self consensus.ID) map[consensus.ID]bool {
	ids := make(map[consensus.ID]bool)
	for _, s := range o.slots {
		if s.ID != self && s.ID != "" {
			ids[s.ID] = true
		}
	}
	return ids
}

// healthyOthers returns the other members that are healthy.
func (o *observation) healthyOthers(self consensus.ID) map[consensus.ID]bool {
	ids := o.otherMembers(self)
	maps.DeleteFunc(ids, func(id consensus.ID, _ bool) bool { return !o.healthy[id] })
	return ids
}

// slotChanges returns the steps of the transaction that carries out s. It fails if any slot has
// changed since the observation, or if the spare that takes the slot has begun to leave.
func (o *observation) slotChanges(self consensus.ID, s handoverStep, registered int64) []store.Step {
	var steps []store.Step
	for _, x := range o.slots {
		step := store.Step{Kind: store.Check, Path: x.Path, Rev: x.Rev}
		if x.ID == self || s.strip && x.ID != "" && !o.healthy[x.ID] {
			step.Kind, step.Value = store.Set, []byte(s.to)
		}
		steps = append(steps, step)
	}
	if s.to != "" {
		steps = append(steps, store.Step{Kind: store.Check, Path: ctl.NodeFile(s.to, ctl.Addr), Rev: registered},
			store.Step{Kind: store.Check, Path: ctl.NodeFile(s.to, ctl.Leaving), Rev: store.Missing})
	}
	return steps
}

// observe combines a tree with the state that consensus knows of the nodes.
func observe(v store.View, self consensus.ID, info *consensus.Info, alpha int64) *observation {
	o := &observation{
		now:         info.Now,
		slots:       registry.Slots(v),
		healthy:     make(map[consensus.ID]bool),
		leaving:     make(map[consensus.ID]int64),
		recoverable: recovery.IsOn(v),
	}

	if len(o.slots) == 0 {
		return o
	}

	slotted := o.otherMembers(self)
	for id := range registry.Nodes(v) {
		if _, rev := v.Get(ctl.NodeFile(id, ctl.Leaving)); rev > 0 {
			o.leaving[id] = rev
		}
	}

	knows := func(m *consensus.MemberInfo) bool {
		return isInTouch(m, info) && m.Applied >= o.leaving[self]
	}
	for _, m := range info.Members {
		o.healthy[m.ID] = knows(&m)
		o.stays = o.stays || slotted[m.ID] && o.leaving[m.ID] == 0 && isInTouch(&m, info)
	}

	followers := slices.SortedStableFunc(slices.Values(info.Followers), func(a, b consensus.MemberInfo) int {
		return cmp.Compare(b.Applied, a.Applied)
	})
	for _, f := range followers {
		if f.Suspect || slotted[f.ID] || o.leaving[f.ID] > 0 || registry.Addr(v, f.ID) == "" {
			continue
		}
		o.joining = true
		if knows(&f) && info.Applied-f.Applied < alpha/4 { // the follower lacks only a few entries, and will catch up soon
			o.spares = append(o.spares, f.ID)
		}
	}
	return o
}

// isInTouch reports whether a node is heard, and has links with a majority.
func isInTouch(m *consensus.MemberInfo, info *consensus.Info) bool {
	return !m.Suspect && m.Links >= info.Quorum
}

// departureApplied reports whether this node is no longer a member, and a majority of the members
// has applied the given seqn. The spares must have applied it too, because they forward writes to
// members.
func departureApplied(info *consensus.Info, seqn int64) bool {
	if slices.ContainsFunc(info.Followers, func(f consensus.MemberInfo) bool {
		return !f.Suspect && f.Applied < seqn
	}) {
		return false
	}
	count := 0
	for _, m := range info.Members {
		if m.Applied >= seqn {
			count++
		}
	}
	return !info.Member && count >= info.Quorum
}
