package writer

import (
	"context"
	"errors"
	"fmt"
	"time"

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
	_, cluster := m.j.Cluster()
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
	return after, m.commitSuccessor(ctx, id, after, heard)
}

// commitSuccessor commits the record with which the journal continues with the cluster id: the
// files below /ctl at a revision. Error: errNewSnapshot if the journal does not take it.
func (f *follower) commitSuccessor(ctx context.Context, id string, rev int64, heard time.Time) error {
	rec := &journal.Record{Rev: rev, Time: heard.UnixNano(), Id: id}
	for file, err := range f.c.Walk(ctx, ctl.Dir+"/**", client.At(rev)) {
		if err != nil {
			return err
		}
		rec.Changes = append(rec.Changes, &journal.Change{
			Path:    file.Path,
			Value:   file.Value,
			Rev:     file.Rev,
			Fields:  file.Fields,
			Created: file.Created,
			Writes:  file.Writes,
		})
	}

	err := f.j.Append(rec)
	if err == nil {
		err = f.j.Commit()
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errNewSnapshot, err)
	}

	name, _ := f.j.Cluster()
	f.who.setCluster(name, id, rev)
	f.state.setCluster(name, id, rev)
	f.log.Info("continues with the successor of its cluster", "id", id, "rev", rev, "files", len(rec.Changes))
	return nil
}

// clusterAt asks the connected node for its cluster.
func (f *follower) clusterAt(ctx context.Context, when client.ReadOption) (lineage.Cluster, error) {
	return readCluster(func(path string) ([]byte, int64, error) { return f.c.Get(ctx, path, when) })
}
