package membership

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/leases"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// This file carries out the steps that recovery.NextStep chooses.

// Timing of changes to the journal groups.
const (
	// groupsTurn staggers the members: each waits this much longer before it writes a step than the
	// member before it, in the order of ids.
	groupsTurn = 500 * time.Millisecond
	// groupsStale is the time after which an unused second journal group is removed. It exceeds
	// groupsWait, so no node still waits for that group.
	groupsStale  = 30 * time.Second
	groupsWait   = 10 * time.Second      // timeout for a change of the groups to reach the disks
	groupsRetry  = 50 * time.Millisecond // polling interval during groupsWait, and until the cluster serves
	groupsRecall = time.Second           // slower polling interval while a change is pending
)

// groupsWatch holds the timers that a Keeper needs to change the journal groups. Only the goroutine of
// keepMembership uses it.
type groupsWatch struct {
	rev      int64 // the last seen revision of ctl.Journals
	since    int64 // when this node first saw rev
	due      recovery.Do
	dueSince int64 // when the step in the field due first became due
	served   int64 // when this node first saw the cluster serve clients; 0: not yet
}

// nextStep returns this node's next step for the journal groups, and the state of the cluster on which
// the step is based. old is the member whose slot this node can take, or "".
func (k *Keeper) nextStep(ctx context.Context, old consensus.ID) (recovery.Step, Cluster, error) {
	c, ok := k.Node.Cluster(ctx)
	if !ok {
		return recovery.Step{}, c, context.Cause(ctx)
	}

	s := statusOf(c.View)
	s.Settled = len(c.Configs) == 1
	for _, m := range c.Members {
		if isInTouch(&m, &c.Info) {
			s.Heard = append(s.Heard, recovery.JournalOf(c.View, m.ID))
		}
	}
	_, rev := c.View.Get(ctl.Journals)
	if k.groups.rev != rev || k.groups.since == 0 {
		k.groups.rev, k.groups.since = rev, c.Now
	}

	s.Stale = c.Now-k.groups.since > int64(groupsStale)
	s.OldLocksExpired = s.Serving &&
		(recovery.HasAllLocks(c.View) ||
			k.groups.served > 0 && c.Now-k.groups.served > int64(leases.Read(c.View).Longest()))
	me := recovery.Candidate{
		Journal: k.Me.Journal,
		Saved:   recovery.SavedBy(c.View, k.Me.Journal) > 0,
		Member:  registry.HasSlot(c.View, k.Me.ID),
	}
	if old != "" && registry.HasSlot(c.View, old) {
		me.Replaces, me.Old = true, recovery.JournalOf(c.View, old)
	}
	return recovery.NextStep(s, &me), c, nil
}

// keepPlaceByGroups takes or keeps this node's slot while recovery is on. It returns when to check
// again, as updateMembership does.
func (k *Keeper) keepPlaceByGroups(ctx context.Context) (time.Duration, error) {
	old, err := k.replaceByGroups(ctx)
	if err != nil {
		return 0, err
	}

	again, err := k.keepGroups(ctx, old)
	if err != nil {
		return 0, err
	}

	has := registry.HasSlot(k.Store.View(), k.Me.ID)
	early, err := k.reportWritable(ctx, has)
	if err != nil {
		return 0, err
	}
	if has && early == 0 {
		k.markJoined() // even if the journal groups still have to change
	}
	return cmp.Or(early, again), nil
}

// replaceByGroups returns a stopped predecessor (an earlier node with this node's journal or address)
// whose slot this node can take, or "". It unregisters predecessors that have no slot. If this node
// already has a slot, a predecessor keeps its own, since its journal may return at another address.
func (k *Keeper) replaceByGroups(ctx context.Context) (consensus.ID, error) {
	if k.returned || k.Me.Journal == "" || !recovery.IsServing(k.Store.View()) {
		return "", nil
	}
	for _, id := range k.endedPredecessors(ctx) {
		switch v := k.Store.View(); {
		case !registry.HasSlot(v, id):
			if err := k.removeNode(ctx, v, id); err != nil {
				return "", ignoreRace(err)
			}
		case !registry.HasSlot(v, k.Me.ID):
			k.claimSlot()
			return id, nil
		}
	}
	k.settleReturn()
	return "", nil
}

// keepGroups takes the next step about the journal groups. That includes taking a slot if the groups
// allow it: a free slot, or that of its predecessor old. It returns when to look again at the latest, or
// 0 for the next change.
func (k *Keeper) keepGroups(ctx context.Context, old consensus.ID) (again time.Duration, err error) {
	next, c, err := k.nextStep(ctx, old)
	if err != nil {
		return 0, err
	}
	if k.groups.served == 0 && recovery.IsServing(c.View) {
		k.groups.served = c.Now
	}

	k.explain(next, &c)
	switch {
	case next.Do == recovery.Nothing:
		k.groups.due = next.Do
		if !recovery.MayGrant(c.View) {
			return groupsRecall, nil
		}
		return 0, nil
	case next.Do == recovery.Wait:
		k.groups.due = next.Do
		if !recovery.IsServing(c.View) || len(c.Configs) > 1 || c.Now-k.groups.since < int64(groupsRecall) {
			return groupsRetry, nil // poll quickly: clients are waiting, or the wait should be short
		}
		return groupsRecall, nil
	case old != "" && registry.HasSlot(c.View, old): // no Sync: it may need this node's vote
	case !registry.HasSlot(c.View, k.Me.ID): // catch up before taking or requesting a slot
		if err := k.Node.Sync(ctx); err != nil {
			return 0, err
		}
		if next, c, err = k.nextStep(ctx, old); err != nil ||
			next.Do != recovery.TakeSlot && next.Do != recovery.AddGroup {
			return soon, err
		}
	default:
		if early := k.untilTurn(next.Do, &c.Info); early > 0 {
			return early, nil
		}
	}
	return soon, ignoreRace(k.takeGroupsStep(ctx, c.View, next, old))
}

// untilTurn returns how much longer this member has to wait before it writes the step do. Members wait
// in the order of their ids, so that normally only the first one writes.
func (k *Keeper) untilTurn(do recovery.Do, info *consensus.Info) time.Duration {
	if k.groups.due != do {
		k.groups.due, k.groups.dueSince = do, info.Now
	}
	at, ok := TurnOf(k.Me.ID, info)
	if !ok {
		return groupsRecall
	}
	return time.Duration(k.groups.dueSince + at.Before*int64(groupsTurn) - info.Now)
}

// takeGroupsStep writes a step, if the journal groups and the members are as in v. It adds a group
// only when probeJournals has shown that this works.
func (k *Keeper) takeGroupsStep(ctx context.Context, v store.View, next recovery.Step, old consensus.ID) error {
	if next.Do == recovery.AddGroup {
		if works, err := k.probeJournals(ctx, next.Groups[0], next.Groups[1]); !works {
			return err
		}
	}

	var steps []store.Step
	switch next.Do {
	case recovery.TurnOn:
		steps = k.firstGroup(v, next.Groups)
	case recovery.WriteRecord:
		steps = []store.Step{phaseStep(v, ctl.PhaseRecorded)}
	case recovery.Serve:
		steps = []store.Step{phaseStep(v, ctl.PhaseServing)}
	case recovery.Grant:
		steps = []store.Step{phaseStep(v, ctl.PhaseGranting)}
	case recovery.AddGroup, recovery.KeepNew, recovery.KeepOld, recovery.KeepAll:
		steps = []store.Step{fileStep(v, ctl.Journals, recovery.FormatGroups(next.Groups))}
	case recovery.DeleteSlot:
		slot := surplusSlots(v)[0]
		steps = []store.Step{{Kind: store.Del, Path: slot.Path, Rev: slot.Rev}}
	case recovery.TakeSlot:
		slot, ok := registry.SlotOf(v, old)
		if free := freeSlots(v); old == "" && len(free) > 0 {
			slot = free[0]
		} else if old == "" || !ok {
			return nil
		}
		if steps = k.stepsIntoSlot(v, slot); steps == nil {
			return nil // the others have removed this node, so it must register again first
		}
	}

	if err := k.writeChecked(ctx, v, steps); err != nil {
		return err
	}
	switch next.Do {
	case recovery.TurnOn:
		k.Log.Info("recovery is on: this cluster can be recovered from the journals next to its members",
			"journals", next.Groups[0].String())
	case recovery.TakeSlot:
		if old != "" {
			k.Log.Info("returned to its slot", "slot", steps[0].Path, "from", old)
		} else {
			k.Log.Info("took a slot", "slot", steps[0].Path)
		}
	case recovery.DeleteSlot:
		k.Log.Info("deleted a slot that only the recovery needed", "slot", steps[0].Path)
	// Package recoveryreport logs the end of a recovery at each node.
	case recovery.WriteRecord, recovery.Serve, recovery.Grant:
	default:
		k.Log.Info("the journals of the members change", "sets", strings.Join(recovery.Lines(next.Groups), "; "))
	}
	return nil
}

// writeChecked writes steps in a transaction that fails if the journal groups or the members are not
// as in v.
func (k *Keeper) writeChecked(ctx context.Context, v store.View, steps []store.Step) error {
	mutation, err := k.encodeSteps(append(steps, membersChecks(v, steps)...))
	if err != nil {
		return err
	}
	_, err = k.Node.WriteChecked(ctx, mutation)
	return err
}

// firstGroup returns the steps that turn recovery on. They write all slots again, with the same values.
// So any membership change that another node proposed while recovery was off will fail. The steps also
// set the durability mode, unless an operator has set it.
func (k *Keeper) firstGroup(v store.View, groups []recovery.JournalGroup) []store.Step {
	record := phaseStep(v, ctl.PhaseGranting) // the cluster already serves clients and grants locks
	steps := []store.Step{fileStep(v, ctl.Journals, recovery.FormatGroups(groups)), record}
	if _, rev := v.Get(ctl.Durable); rev == store.Missing {
		steps = append(steps, fileStep(v, ctl.Durable, ctl.FormatDurable(!k.FastWrites)))
	}
	for _, slot := range registry.Slots(v) {
		steps = append(steps, store.Step{Kind: store.Set, Path: slot.Path, Value: []byte(slot.ID), Rev: slot.Rev})
	}
	return steps
}

// phaseStep returns the step that writes the founding record of the cluster in v, with a phase.
func phaseStep(v store.View, phase ctl.Phase) store.Step {
	return fileStep(v, ctl.Begun, ctl.FormatBegun(recovery.FoundingAt(v, phase)))
}

// explain logs why this node does nothing about the members, once for each reason. While the
// cluster does not serve clients, package recoveryreport says why.
func (k *Keeper) explain(next recovery.Step, c *Cluster) {
	last, _ := k.reason.Swap(next.Why).(string)
	switch {
	case next.Why == last || next.Why == "" || !recovery.IsServing(c.View):
	case next.Do == recovery.Nothing:
		k.Log.Warn("this node cannot be a member", "why", next.Why)
	case !c.Member:
		k.Log.Info("this node is not a member yet", "why", next.Why)
	default:
		k.Log.Debug("the members are about to change", "why", next.Why)
	}
}

// Reason returns why this node does not take a free slot, or for which event its cluster waits. It
// returns "" if there is no such reason.
func (k *Keeper) Reason() string {
	why, _ := k.reason.Load().(string)
	return why
}

// IsGuarded reports whether a client's mutation has to pass ChangeMembers, because guardWrite
// refuses it or adds steps.
func (k *Keeper) IsGuarded(mutation []byte) bool {
	_, added, err := guardWrite(k.Store.View(), mutation)
	return err != nil || added
}

// ChangeMembers carries out a client's mutation that guardWrite refuses or adds checks to, such as a
// change of the members. It first adds a journal group if that is necessary, and waits until the
// journals have it on disk. It returns the revision of the mutation. Errors of the store refer to the
// mutation itself, not to the added checks. The function write proposes the mutation with those checks,
// as Node.WriteChecked does, and adds the id of the client's write.
func (k *Keeper) ChangeMembers(
	ctx context.Context, mutation []byte, write func(context.Context, []byte) (int64, error),
) (int64, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, groupsWait, errGroupsWait)
	defer cancel()
	var late *groupsError
	for {
		c, ok := k.Node.Cluster(ctx)
		if !ok {
			return 0, lateError(ctx, late)
		}
		guarded, _, err := guardWrite(c.View, mutation)
		if err == nil {
			rev, err := write(ctx, guarded)
			if err = ownError(err, mutation); !errors.Is(err, errChanged) {
				return rev, err
			}
		} else if rev, err := k.prepareChange(ctx, &c, mutation, err); err != nil {
			return rev, err
		}
		errors.As(err, &late)
		if !wait.Sleep(ctx, groupsRetry) {
			return 0, lateError(ctx, late)
		}
	}
}

// prepareChange adds the journal group that a mutation needs, or notes a longer lease, after guardWrite has
// returned the error refused for it. If the mutation cannot succeed later, prepareChange returns the
// mutation's error, and the revision at which it fails.
func (k *Keeper) prepareChange(ctx context.Context, c *Cluster, mutation []byte, refused error) (int64, error) {
	late, ok := errors.AsType[*groupsError](refused)
	if !ok || late.Next.Do == recovery.Refuse {
		return 0, refused
	}

	steps, err := store.DecodeSteps(mutation)
	if err != nil {
		return 0, err
	}

	for i, s := range steps {
		if err := stepError(c.View, s); err != nil {
			return c.View.Applied(), ownError(&store.StepError{Step: i, Err: err}, mutation)
		}
	}

	if first, _ := leases.Announce(c.View, steps); first != nil {
		return 0, ignoreRace(k.writeChecked(ctx, c.View, first))
	}
	if late.Next.Do == recovery.AddGroup && len(c.Configs) == 1 {
		err = ignoreRace(k.takeGroupsStep(ctx, c.View, late.Next, ""))
	}
	return 0, err
}

var (
	errGroupsWait = errors.New("the change of the cluster's configuration timed out")
	errChanged    = errors.New("the member slots were changed concurrently")
)

// lateError returns why a change of the members did not happen before ctx ended.
func lateError(ctx context.Context, late *groupsError) error {
	if late != nil && errors.Is(context.Cause(ctx), errGroupsWait) {
		return late
	}
	return context.Cause(ctx)
}

// ownError returns the error that a mutation would have without the checks that guardWrite has
// added, or errChanged if one of these has failed.
func ownError(err error, mutation []byte) error {
	at, ok := errors.AsType[*store.StepError](err)
	if !ok {
		return err
	}
	own, _ := store.DecodeSteps(mutation) // cannot fail: guardWrite has decoded the mutation
	if at.Step >= len(own) {
		return errChanged
	}
	if !store.IsTxn(mutation) {
		return at.Err
	}
	return err
}
