package writer

import (
	"context"
	"errors"
	"fmt"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/journal"
)

// A recovery that was interrupted can leave its cluster in a minority of the journals. The next
// recovery does not know of it, and may use the same revisions. Such a journal replaces that part
// by a snapshot of its node. Package recovery says why no recovery can need the part any longer.

// supersedeInterrupted begins the journal again if it has revisions of an interrupted recovery that
// the cluster of its node uses, too. Otherwise it does nothing.
func (m *member) supersedeInterrupted(ctx context.Context, node string) error {
	id, _, err := m.c.Get(ctx, ctl.ID, client.Local())
	if place, ok := m.who.currentPlace(); err != nil || !ok || place.ID == string(id) {
		return err
	}
	heard := m.wall.Time()
	rev, err := m.clusterRev(ctx)
	if err != nil {
		return err
	}
	next, err := m.clusterAt(ctx, client.At(rev))
	if err != nil || next.Began > m.j.Highest() {
		return err
	}
	own := m.who.load()
	if !own.yieldsTo(next) {
		return nil
	}

	_, registered, err := m.c.Get(ctx, ctl.NodeFile(node, ctl.Addr), client.At(rev))
	if err != nil {
		return err
	}
	if registered <= 0 {
		return fmt.Errorf("the journal has an interrupted recovery, and waits until the cluster %q has registered the node", id)
	}
	head, err := HeadOf(ctx, m.c, rev, heard)
	if err != nil {
		return err
	}

	m.log.Info("replaces an interrupted recovery by a snapshot", "id", next.ID, "rev", rev, "had", fmt.Sprint(m.j.Highest()))
	return m.supersede(ctx, own.place().Rev, next.Began, head)
}

// supersede replaces the journal's files from revision began on, which an interrupted recovery has left,
// by a snapshot of its node. kept is the revision for which the journal's newest tree stands: see
// journal.Journal.Supersede.
func (m *member) supersede(ctx context.Context, kept, began int64, head *journal.Head) error {
	m.tidying.Lock()
	err := m.runLong(func() error { return m.j.Supersede(kept, began, head, FilesAt(ctx, m.c, head.Rev)) })
	m.tidying.Unlock()
	if errors.Is(err, client.ErrLost) {
		return err
	}
	if err != nil { // the files may be of either cluster now, so the writer has to read them again
		m.baseFailed(ctx, err)
		return fmt.Errorf("%w: %w", errStopped, err)
	}

	m.who.setCluster(head.Cluster, head.Id, head.Rev)
	m.state.setCluster(head.Cluster, head.Id, head.Rev)
	m.state.addSnapshot(head)
	m.bases.Add(1)
	return nil
}

// finishSupersede removes the obsolete snapshots that remain if a power cut has interrupted
// supersedeInterrupted. The power cut may also have ended the cluster, so the node can belong to that
// cluster's successor.
func (m *member) finishSupersede(ctx context.Context) error {
	c, err := m.clusterAt(ctx, client.Local())
	if err != nil || !c.Recovered {
		return err
	}
	began := c.Began
	if _, own := m.j.Cluster(); c.ID != own {
		lost, _, err := m.c.Get(ctx, ctl.Lost, client.Local())
		began = c.ParentBegan(lost)
		if err != nil || c.From != own || began == 0 {
			return err
		}
	}
	// m.tidying is not locked, because a recovery must not wait for the compactor's snapshot.
	return m.j.FinishSupersede(began)
}
