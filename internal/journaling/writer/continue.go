package writer

import (
	"context"
	"errors"
	"fmt"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/lineage"
	"github.com/ha/doozer/journal"
)

// After a power cut, the cluster usually continues from the state that all journals have. Then a
// journal needs no new snapshot: it continues with one record, which has all files below /ctl. The
// others do not differ, because a successor takes no writes from clients until it serves them.

var errNewSnapshot = errors.New("the successor needs a new snapshot")

// continueJournal lets the journal continue with the successor id of its cluster, and returns the
// revision after that. Error: errNewSnapshot if the journal cannot continue without one.
func (m *member) continueJournal(ctx context.Context, id string) (after int64, err error) {
	rev := m.j.Rev()
	name, cluster := m.j.Cluster()
	heard := m.wall.Time()
	if after, err = m.c.Rev(ctx, client.Local()); err != nil {
		return 0, err
	}

	next, err := m.clusterAt(ctx, client.At(after))
	switch {
	case err != nil:
		return 0, err
	case rev == 0 || !next.StartsFrom(cluster, rev):
		return 0, fmt.Errorf("%w: it did not recover revision %d of %q", errNewSnapshot, rev, cluster)
	case next.ID != id || next.Serves:
		return 0, fmt.Errorf("%w: it serves clients already", errNewSnapshot)
	}

	rec := &journal.Record{Rev: after, Time: heard.UnixNano(), Id: id}
	for f, err := range m.c.Walk(ctx, ctl.Dir+"/**", client.At(after)) {
		if err != nil {
			return 0, err
		}
		rec.Changes = append(rec.Changes, &journal.Change{
			Path:    f.Path,
			Value:   f.Value,
			Rev:     f.Rev,
			Fields:  f.Fields,
			Created: f.Created,
			Writes:  f.Writes,
		})
	}

	if err = m.j.Append(rec); err == nil {
		err = m.j.Commit()
	}
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errNewSnapshot, err)
	}

	m.who.setCluster(name, id, after)
	m.state.setCluster(name, id, after)
	m.log.Info("continues with the successor of its cluster", "id", id, "rev", after, "files", len(rec.Changes))
	return after, nil
}

// clusterAt asks the connected node for its cluster.
func (f *follower) clusterAt(ctx context.Context, when client.ReadOption) (lineage.Cluster, error) {
	return readCluster(func(path string) ([]byte, int64, error) { return f.c.Get(ctx, path, when) })
}
