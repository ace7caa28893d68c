package writer

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
)

const (
	// statusEvery is how often the status file is written, even at rest: it is the writer's sign of life.
	statusEvery = time.Second
	pollTimeout = 5 * time.Second
)

// publishStatus writes the status file and informs the service manager. It does so every second
// until ctx ends, and once more at the end.
func (f *tailer) publishStatus(ctx context.Context, manager ServiceManager) {
	service := &serviceReporter{manager: manager, log: f.log}
	for more := true; more; more = awaitTick(ctx, statusEvery) {
		f.saveStatus()
		service.reportStatus(f.state.get(time.Now()))
	}

	service.reportStopping()
	f.state.update(func(h *status.Journal) { h.PID = 0 })
	f.saveStatus()
}

// keepPolling measures a backup's lag by asking the cluster for its revision each second, until ctx
// ends. Each poll makes the node hold a read lease, which keeps the heartbeats of an idle cluster
// frequent. So keepPolling asks less often while only routine changes arrive.
func (f *tailer) keepPolling(ctx context.Context) {
	var pace idlePace
	for before := int64(0); awaitTick(ctx, statusEvery); {
		received := f.received.Load()
		if pace.isDue(f.receivedWrite.Load()) || received == before || f.state.isInDoubt() {
			f.pollRev(ctx)
		} else {
			f.state.noteContact(time.Now())
		}
		before = received
	}
}

// backupMayWait returns how long a backup may delay the commit of records. Routine changes are delayed
// until keepPolling next asks the cluster for its revision, and finds the backup behind. So an idle
// backup syncs once for each poll, and shows no lag.
func (f *tailer) backupMayWait(recs []*journal.Record) time.Duration {
	if !isRoutine(recs) || f.state.isInDoubt() {
		return 0
	}
	return status.IdleSyncEvery + statusEvery // This limit matters only if the poll hangs.
}

// pollRev asks the cluster for its revision.
func (f *tailer) pollRev(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	begun := time.Now()
	switch rev, err := f.clusterRev(limited); {
	case err == nil:
		f.state.setClusterRev(rev, f.c.Addr(), begun)
	case ctx.Err() == nil:
		f.state.markFailing(status.Cluster, err)
	}
}

// clusterRev returns the cluster's revision. The journal of a member asks only its node: the
// cluster may wait for this journal, and a linearizable read would make the node hold a read lease,
// for which each write waits.
func (f *tailer) clusterRev(ctx context.Context) (int64, error) {
	if f.saved != nil {
		return f.c.Rev(ctx, client.Local())
	}
	return f.c.Rev(ctx)
}

func (f *tailer) saveStatus() {
	now := f.state.get(time.Now())
	if err := now.Save(f.storage.FS(), f.dir); err != nil {
		f.log.Debug("cannot write the status", "err", err)
	}
}

// These are the shortest times between two reports of a backup's durable revision. Each report is itself
// a write to the tree.
const (
	reportPause = 100 * time.Millisecond
	// the shortest time between a backup's reports while only files in /ctl change
	quietReport = 2*status.IdleSyncEvery - statusEvery
)

// sendReports writes the durable revision to the store after each change of it, until ctx ends.
func (f *tailer) sendReports(ctx context.Context) {
	var last time.Time
	for {
		select {
		case <-f.state.changed:
		case <-ctx.Done():
			return
		}

		if !wait.Sleep(ctx, reportPause-time.Since(last)) {
			return
		}
		rev, wanted := f.state.toReport()
		if rev == 0 || !wanted && time.Since(last) < quietReport {
			continue
		}

		last = time.Now()
		if err := f.writeReport(ctx, f.state.report, strconv.AppendInt(nil, rev, 10)); err == nil {
			f.state.markWorking(status.Report)
		} else if ctx.Err() == nil {
			if f.state.markFailing(status.Report, err) {
				f.log.Warn("cannot report the durable revision; trying again", "path", f.state.report, "err", err)
			}
			f.state.requestReport()
		}
	}
}

// writeReport sets the file of a report.
func (f *tailer) writeReport(ctx context.Context, path string, value []byte) error {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	_, err := f.c.Set(ctx, path, client.Clobber, value)
	return err
}

// serviceReporter reports to the service manager that started the writer, if there is one.
type serviceReporter struct {
	manager ServiceManager // nil without a service manager
	log     *slog.Logger
	ready   bool // The manager was told that the writer is ready.
}

// reportStatus reports the state of the writer. It is ready as soon as the first snapshot is durable.
func (m *serviceReporter) reportStatus(h status.Journal) {
	if m.manager == nil {
		return
	}
	if h.Durable == 0 {
		m.logError(m.manager.Status("the first snapshot of the cluster is on its way"))
		return
	}
	if !m.ready {
		err := m.manager.Ready()
		m.logError(err)
		m.ready = err == nil
	}
	m.logError(m.manager.Status(fmt.Sprintf("cluster %s is on disk up to revision %d of %d",
		h.Cluster, h.Durable, max(h.Durable, h.ClusterRev))))
}

// reportStopping reports that the writer ends.
func (m *serviceReporter) reportStopping() {
	if m.manager != nil {
		m.logError(m.manager.Stopping())
	}
}

// logError logs the error of a message to the manager, if there is one.
func (m *serviceReporter) logError(err error) {
	if err != nil {
		m.log.Debug("cannot notify the service manager", "err", err)
	}
}

// lastContact estimates, from the status file of the previous run, when the cluster last answered this
// backup. Without that file it returns the present time.
func lastContact(cfg *Config) time.Time {
	before, err := status.Read(cfg.storage.FS(), cfg.Dir)
	if err != nil {
		return time.Now()
	}
	return cmp.Or(before.LastContact, before.Updated, time.Now())
}
