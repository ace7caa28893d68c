package peer

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/checkup"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/recoveryreport"
	"github.com/ha/doozer/peer/internal/registry"
)

// checkMembers keeps n.faults up to date until ctx ends: see package checkup.
func (n *node) checkMembers(ctx context.Context) {
	record := make(checkup.Record)
	for wait.Tick(ctx, checkup.Every) {
		now := time.Duration(n.now())
		members := n.membersToCheck(ctx)
		due := record.Observe(now, members)
		answered := make([]bool, len(due))
		var calls sync.WaitGroup
		for i, m := range due {
			calls.Go(func() {
				hello, err := n.me.Ask(ctx, m.Addr)
				answered[i] = err == nil && hello.Id == m.ID
			})
		}
		calls.Wait()

		for i, m := range due {
			record.NoteCall(m, answered[i])
		}
		faults := record.Faults(now)
		faults.Unresolved = unresolvedAddrs(lookup.Of(ctx), members, faults.Uncallable)
		n.faults.Store(&faults)
	}
}

// unresolvedAddrs returns the addresses of the members whose lookup fails. A missing name counts only
// for a member that runs but accepts no connections, because Kubernetes removes the name of a pod that
// is down.
func unresolvedAddrs(names *lookup.Resolver, members []checkup.Member, uncallable []string) (addrs []string) {
	for _, m := range members {
		err := names.Failure(m.Addr)
		if err != nil && (!lookup.IsNotFound(err) || slices.Contains(uncallable, m.ID)) {
			addrs = append(addrs, m.Addr)
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// membersToCheck returns the other members, which this node checks for faults. A follower checks none:
// there can be many followers, and one that a rolling restart leaves out would count the members'
// restarts as faults.
func (n *node) membersToCheck(ctx context.Context) (members []checkup.Member) {
	c, ok := n.Cluster(ctx)
	if !ok || !c.Member {
		return nil
	}
	for _, id := range registry.Members(c.View) {
		addr := registry.Addr(c.View, id)
		if id == n.me.ID || addr == ctl.NoAddr {
			continue
		}
		members = append(members, checkup.Member{
			ID: id, Addr: addr, Version: registry.Entry(c.View, id, ctl.Version),
			Linked: slices.ContainsFunc(c.Members, func(m consensus.MemberInfo) bool { return m.ID == id && !m.Suspect }),
		})
	}
	return members
}

// recordBackupLosses corrects the report of the latest recovery when a backup shows that the recovery
// has lost writes, until ctx ends. The correction stays after the backup has withdrawn its report.
func (n *node) recordBackupLosses(ctx context.Context) {
	for wait.Tick(ctx, checkup.Every) {
		for _, loss := range recoveryreport.ReadLatestLosses(n.st.View()) {
			holder := recovery.Reply{Addr: "the backup " + loss.Backup}
			holder.State.Rev = loss.Rev
			n.recordLoss(ctx, holder)
		}
	}
}
