package writer

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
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
	origin, _, err := m.c.Get(ctx, ctl.Origin, client.Local())
	if err != nil {
		return 0, err
	}
	if has := fmt.Sprintf("%s %d", cluster, rev); rev == 0 || string(origin) != has {
		return 0, fmt.Errorf("%w: it continues from %q, and the journal has %q", errNewSnapshot, origin, has)
	}

	heard := m.wall.Time()
	if after, err = m.c.Rev(ctx, client.Local()); err != nil {
		return 0, err
	}

	rec := &journal.Record{Rev: after, Time: heard.UnixNano(), Id: id}
	now := make(map[string]string)
	for f, err := range m.c.Walk(ctx, ctl.Dir+"/**", client.At(after)) {
		if err != nil {
			return 0, err
		}
		now[f.Path] = string(f.Value)
		rec.Changes = append(rec.Changes, &journal.Change{
			Path:    f.Path,
			Value:   f.Value,
			Rev:     f.Rev,
			Fields:  f.Fields,
			Created: f.Created,
			Writes:  f.Writes,
		})
	}

	if now[ctl.ID] != id || now[ctl.Origin] != string(origin) || servesClients(now[ctl.Begun], id) {
		return 0, fmt.Errorf("%w: it serves clients already", errNewSnapshot)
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

// servesClients reports whether a successor with this content of ctl.Begun may have taken writes
// from clients.
func servesClients(begun, id string) bool {
	f := strings.Fields(begun) // the first cluster, the marked one, its first revision, and "serving" once it does
	return len(f) < 3 || f[1] == id && (f[0] == id || len(f) > 3)
}
