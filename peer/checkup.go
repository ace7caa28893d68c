package peer

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/checkup"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/recoveryreport"
	"github.com/ha/doozer/peer/internal/registry"
)

// checkMembers keeps n.faults up to date until ctx ends: see package checkup.
func (n *node) checkMembers(ctx context.Context) {
	record := make(checkup.Record)
	for ticks := time.Tick(checkup.Every); wait.ForChange(ctx, ticks, 0); {
		now := time.Duration(n.now())
		due := record.Observe(now, n.membersToCheck(ctx))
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
		n.faults.Store(new(record.Faults(now)))
	}
}

// membersToCheck returns the other members. A follower checks none, since there can be many
// followers, and a rolling restart may leave them out.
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

// recordBackupLosses corrects the report of the latest recovery when a backup shows that it has lost
// writes, until ctx ends. The correction stays after the backup has withdrawn its report.
func (n *node) recordBackupLosses(ctx context.Context) {
	for ticks := time.Tick(checkup.Every); wait.ForChange(ctx, ticks, 0); {
		for _, loss := range recoveryreport.ReadLatestLosses(n.st.View()) {
			holder := recovery.Reply{Addr: "the backup " + loss.Backup}
			holder.State.Rev = loss.Rev
			n.recordLoss(ctx, holder)
		}
	}
}
