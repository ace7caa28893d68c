package membership

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/leases"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// membersFileError reports a client's write to a file that only the members write.
type membersFileError struct{ path string }

func (e *membersFileError) Error() string {
	if e.path == ctl.Journals {
		return "the members write " + ctl.Journals + " themselves: it changes with the slots (doozer members), " +
			"and only a new cluster can be without it: " + status.StepsForNewCluster
	}
	return "only the members write " + e.path
}

// errNoMode reports the deletion of ctl.Durable. Without the file, a node that starts cannot tell
// that the durable mode was on, and that its end is not on disk yet. It would answer writes that
// other nodes do not show.
var errNoMode = errors.New("with recovery on, " + ctl.Durable + " cannot be deleted: write " + ctl.DurableOff +
	" to end the durable mode")

// errManyQuotas refuses a quota that the store would ignore, or that would displace another one.
var errManyQuotas = fmt.Errorf("%w: a cluster has at most %d quotas: delete one below %s first",
	store.ErrQuota, store.MaxQuotas, ctl.Quotas)

// ErrFixedName refuses to change or delete ctl.Name.
var ErrFixedName = errors.New("a cluster keeps its name: after the next restart of the nodes, " +
	"running programs would take them for another cluster, and never connect again")

// Each write of a client to a file below /ctl that concerns the members passes guardWrite:
//
//   - Only the members may write some files. They use Node.WriteChecked, which skips guardWrite.
//   - A change of the lease also records the previous lease in the history.
//   - While recovery is on, a longer lease is noted on disk first: see leases.Announce.
//   - While recovery is on, the journal groups decide which nodes may be members: see recovery.NextStep.
//     A write that changes the members is correct for the tree that its author saw. So it becomes a
//     transaction which fails if the journal groups or the members have changed since: see
//     membersChecks.

// groupsError says why the members cannot change yet.
type groupsError struct {
	Next recovery.Step // recovery.AddGroup or Wait: the step to take first; or Refuse
}

func (e *groupsError) Error() string {
	if e.Next.Do == recovery.AddGroup {
		return "recovery is on, and a quorum of the journals " + e.Next.Groups[0].String() +
			" must have the change to " + e.Next.Groups[1].String() + " on disk first" +
			"; a quorum of the new set must be working, and so must each added journal"
	}
	return "recovery is on: " + e.Next.Why
}

// guardWrite returns the mutation to propose instead of that of a client, or why the client cannot
// write this, or not yet: a *groupsError, a *membersFileError, errNoMode or
// errManyQuotas. Most mutations stay as they are. Otherwise added is true, and the new steps follow the
// mutation's own steps. If a new step fails, the tree has changed since v: call guardWrite again.
func guardWrite(v store.View, mutation []byte) (guarded []byte, added bool, err error) {
	if !store.MayChangeAny(mutation, isGuarded) {
		return mutation, false, nil
	}
	steps, err := store.DecodeSteps(mutation)
	if err != nil {
		return mutation, false, nil // the store will reject the malformed mutation
	}

	if err := checkMembersFiles(v, steps); err != nil {
		return nil, false, err
	}
	if exceedsQuotas(v, steps) {
		return nil, false, errManyQuotas
	}
	if first, rev := leases.Announce(v, steps); recovery.IsOn(v) && (first != nil || rev > recovery.Durable(v)) {
		return nil, false, &groupsError{
			recovery.Step{
				Do:  recovery.Wait,
				Why: "a quorum of the journals must have the longer lease on disk first",
			},
		}
	}

	checks := leases.NoteChange(v, steps)
	if recovery.IsOn(v) && slices.ContainsFunc(steps, changesMembers) {
		if err := checkMembers(v, steps); err != nil {
			return nil, false, err
		}
		checks = append(checks, membersChecks(v, steps)...)
	}
	if len(checks) == 0 {
		return mutation, false, nil
	}
	if at := origin.Of(fieldsOfChange(steps)).Time; !at.IsZero() { // all steps of a revision share one timestamp
		(&origin.Origin{Time: at}).AddTo(checks)
	}
	guarded, err = store.EncodeTxn(append(slices.Clip(steps), checks...))
	return guarded, true, err
}

// fieldsOfChange returns the metadata (Step.Fields) of the first step that has any.
func fieldsOfChange(steps []store.Step) []byte {
	for _, s := range steps {
		if len(s.Fields) > 0 {
			return s.Fields
		}
	}
	return nil
}

// isGuarded reports whether guardWrite may have to change or refuse a write to a file.
func isGuarded(path string) bool {
	if !ctl.Contains(path) {
		return false
	}
	switch top, _ := ctl.CutTop(path); top {
	case ctl.Slots, ctl.Lease, ctl.LeaseHistory, ctl.Served, ctl.Format, ctl.ID, ctl.Origin, ctl.Continues, ctl.Ended,
		ctl.Name, ctl.Quotas:
		return true
	case ctl.Recovery:
		return !strings.HasPrefix(path, ctl.Saved+"/")
	case ctl.Nodes:
		_, entry := ctl.CutNodeFile(path)
		return entry == ctl.Addr || entry == ctl.Journal
	}
	return false
}

// checkMembersFiles returns a *membersFileError if a client's steps change a file that only the
// members write, and another error if they delete ctl.Durable or ctl.Name. Only the members write
// ctl.Journals: without it, the writes that wait for the journals would be acknowledged.
func checkMembersFiles(v store.View, steps []store.Step) error {
	for _, s := range steps {
		switch {
		case s.Kind.IsCheck():
		case s.Path == ctl.Durable && s.Kind == store.Del && recovery.IsOn(v):
			return errNoMode
		case s.Path == ctl.Name && s.Kind == store.Del:
			return ErrFixedName
		case ctl.IsMembersFile(s.Path), s.Path == ctl.Format:
			return &membersFileError{s.Path}
		}
	}
	return nil
}

// exceedsQuotas reports whether steps raise the number of quotas above store.MaxQuotas.
func exceedsQuotas(v store.View, steps []store.Step) bool {
	isQuota := func(s store.Step) bool { return strings.HasPrefix(s.Path, ctl.Quotas+"/") }
	if !slices.ContainsFunc(steps, isQuota) {
		return false
	}
	files := make(map[string]bool)
	v.Walk(store.MustCompileGlob(ctl.Quotas+"/**"), func(path string, _ []byte, _ int64) bool {
		files[path] = true
		return true
	})
	allowed := max(len(files), store.MaxQuotas) // a stored tree can have more
	for _, s := range steps {
		if s.Kind == store.Del {
			delete(files, s.Path)
		} else if s.Kind == store.Set && isQuota(s) {
			files[s.Path] = true
		}
	}
	return len(files) > allowed
}

// checkMembers returns a *groupsError unless the journal groups allow the members after some steps.
func checkMembers(v store.View, steps []store.Step) error {
	s := statusOf(v)
	ids, journals := membersAfter(v, steps)
	if slices.Equal(registry.Members(v), ids) && slices.Equal(s.Members, journals) {
		return nil
	}
	s.Settled = true // the caller waits for pending membership changes itself
	next := s.Change(journals)
	switch {
	case slices.Equal(registry.Members(v), ids):
		next = recovery.Step{Do: recovery.Refuse, Why: "a member keeps its journal until it ends"}
	case len(ids) < len(s.Members) && !deletesSlot(v, steps):
		next = s.Vacate(journals)
	case len(ids) < len(s.Members):
		next = s.Remove(journals, slotsAfter(v, steps))
	}
	if next.Do != recovery.Nothing {
		return &groupsError{next}
	}
	return nil
}

// deletesSlot reports whether steps delete the slot of a member.
func deletesSlot(v store.View, steps []store.Step) bool {
	return slices.ContainsFunc(registry.Slots(v), func(slot registry.Slot) bool {
		return slot.ID != "" &&
			slices.ContainsFunc(steps, func(s store.Step) bool { return s.Kind == store.Del && s.Path == slot.Path })
	})
}

// slotsAfter returns the number of slots after some steps.
func slotsAfter(v store.View, steps []store.Step) int {
	count := len(registry.Slots(v))
	for _, s := range steps {
		top, _ := ctl.CutTop(s.Path)
		switch _, rev := v.Get(s.Path); {
		case top != ctl.Slots:
		case s.Kind == store.Del && rev > 0:
			count--
		case s.Kind == store.Set && rev == store.Missing:
			count++
		}
	}
	return count
}

// changesMembers reports whether a step can change the members.
func changesMembers(s store.Step) bool { return !s.Kind.IsCheck() && namesMembers(s.Path) }

// namesMembers reports whether a file says which nodes are members, or which journals they have.
// The members are the nodes in slots that have an address.
func namesMembers(path string) bool {
	top, below := ctl.CutTop(path)
	_, entry := ctl.CutNodeFile(path)
	return top == ctl.Slots && below != "" || top == ctl.Nodes && (entry == ctl.Addr || entry == ctl.Journal)
}

// IsConfiguration reports whether recovery is on, and a file helps to define the members or their
// journals. Such a file is not deleted when its session or TTL ends: guardWrite may refuse the deletion,
// and the cleanup would then never finish.
func IsConfiguration(v store.View, path string) bool { return namesMembers(path) && recovery.IsOn(v) }

// membersAfter returns the members after some steps of a mutation, as registry.Members does, and the
// journal of each.
func membersAfter(v store.View, steps []store.Step) (ids []consensus.ID, journals []string) {
	after := make(map[string]string) // all slots, and the other files that the steps change
	for _, slot := range registry.Slots(v) {
		after[slot.Path] = slot.ID
	}
	for _, s := range steps {
		if changesMembers(s) {
			after[s.Path] = string(s.Value) // empty after a deletion
		}
	}

	read := func(id consensus.ID, entry string) string {
		if value, ok := after[ctl.NodeFile(id, entry)]; ok {
			return value
		}
		return registry.Entry(v, id, entry)
	}
	for path, id := range after {
		if top, _ := ctl.CutTop(path); top == ctl.Slots && handshake.ValidID(id) && read(id, ctl.Addr) != "" {
			ids = append(ids, id)
		}
	}

	slices.Sort(ids)
	ids = slices.Compact(ids)
	for _, id := range ids {
		journals = append(journals, read(id, ctl.Journal))
	}
	return ids, journals
}

// stepError returns store.ErrRevMismatch if v already shows that a step's revision check will fail.
func stepError(v store.View, s store.Step) error {
	_, rev := v.Get(s.Path)
	switch {
	case rev == store.Dir || s.Rev == store.Clobber:
	case s.Kind == store.Check && rev != s.Rev, !s.Kind.IsCheck() && rev > s.Rev:
		return store.ErrRevMismatch
	}
	return nil
}

// membersChecks returns checks that these files are as in v: the journal groups, all slots, and the
// address and journal of each node that has a slot before or after steps. A node that registers
// meanwhile could otherwise become a member with any journal.
func membersChecks(v store.View, steps []store.Step) []store.Step {
	paths := []string{ctl.Journals}
	var ids []consensus.ID
	for _, slot := range registry.Slots(v) {
		paths, ids = append(paths, slot.Path), append(ids, slot.ID)
	}
	for _, s := range steps {
		if top, _ := ctl.CutTop(s.Path); top == ctl.Slots && changesMembers(s) {
			ids = append(ids, string(s.Value))
		}
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if handshake.ValidID(id) {
			paths = append(paths, ctl.NodeFile(id, ctl.Addr), ctl.NodeFile(id, ctl.Journal))
		}
	}

	var checks []store.Step
	for _, path := range paths {
		if _, rev := v.Get(path); rev != store.Dir {
			checks = append(checks, store.Step{Kind: store.Check, Path: path, Rev: rev})
		}
	}
	return checks
}

// statusOf returns what a tree says about the members and their journals. It leaves Heard, Settled,
// OldLocksExpired and Stale zero.
func statusOf(v store.View) *recovery.Status {
	s := recovery.StatusOf(v)
	members := registry.Members(v)
	s.Members = recovery.JournalsOf(v, members)
	s.Slots, s.Free = len(registry.Slots(v)), len(freeSlots(v))
	for _, slot := range surplusSlots(v) {
		s.Surplus = append(s.Surplus, recovery.JournalOf(v, slot.ID))
	}
	for id := range registry.Nodes(v) {
		if !slices.Contains(members, id) && registry.Addr(v, id) != "" {
			s.Spares = append(s.Spares, recovery.JournalOf(v, id))
		}
	}
	return &s
}

// freeSlots returns the slots that a node can take.
func freeSlots(v store.View) []registry.Slot {
	return slices.DeleteFunc(registry.Slots(v), func(s registry.Slot) bool {
		return s.ID != "" || recovery.IsSurplusSlot(s.Path)
	})
}

// surplusSlots returns the slots that a recovery has made, and that the members delete.
func surplusSlots(v store.View) []registry.Slot {
	return slices.DeleteFunc(registry.Slots(v), func(s registry.Slot) bool { return !recovery.IsSurplusSlot(s.Path) })
}

// fileStep returns the step that writes a file unless it has changed since v.
func fileStep(v store.View, path string, value []byte) store.Step {
	_, rev := v.Get(path)
	return store.Step{Kind: store.Set, Path: path, Value: value, Rev: max(rev, store.Missing)}
}
