package writer

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/child"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
)

// member follows the node next to it, and reports to the cluster what is on disk. It uses one
// connection at a time: a node that starts again can be of another cluster.
type member struct {
	*tailer
	dial   func(ctx context.Context) (*client.Client, error)
	met    bool      // A node of the journal's cluster has answered at least once.
	why    string    // the latest reason for which there is no connection
	when   time.Time // when the reason in why first occurred; zero once it is logged
	damage error     // the journal's damage, if the node rejects the journal because of it
	gauge  roomGauge

	own       int64 // the size of the journal's files without the reserve, in bytes
	freeAtOwn int64 // the disk's free bytes at the time when own was measured
	ownPace   idlePace
}

// dialPause is the time between two attempts to reach the node. It is short, because its cluster
// may wait for this journal.
const dialPause = 100 * time.Millisecond

// These constants limit how long the writer continues after it was asked to stop.
const (
	lingerTime = 500 * time.Millisecond // the minimum delay of the writer's exit, to find out whether the node stops too
	settleTime = 5 * time.Second        // how long a stopping writer tries to report the received changes as saved
	// the longest time that a stopping writer stays while its node shuts down, and may need this journal
	leaveTime = time.Minute
)

// newMember makes f, which has no client yet, the writer of a member's journal. id is the journal's id.
func newMember(f *tailer, cfg *Config, id string) *member {
	f.saved = newSavedReport(id)
	f.every = cfg.CommitEvery
	f.state.update(func(h *status.Journal) { h.Journal = id })
	f.state.m.addJournal(id, f.state)
	dialing := cfg.Client
	dialing.Pinned, dialing.Journal, dialing.Keepalive = true, id, client.DefaultKeepalive
	if cfg.parent != nil {
		dialing.Keepalive = -1 // No keepalive is needed: the socket closes when the node ends.
	}
	return &member{tailer: f, dial: func(ctx context.Context) (*client.Client, error) {
		ctx, cancel := context.WithTimeout(ctx, pollTimeout)
		defer cancel()
		if cfg.parent != nil {
			return cfg.parent.dial(ctx, dialing)
		}
		if conn, ok := dialSocketIfServed(ctx, cfg.Socket); ok {
			return dialThrough(ctx, dialing, func() (net.Conn, error) { return conn, nil })
		}
		if cfg.NodeCert != "" {
			return dialNodeAt(ctx, dialing, cfg.Addr, cfg.NodeCert)
		}

		c, err := dialing.Dial(ctx, cfg.Addr)
		if errors.As(err, new(x509.HostnameError)) {
			err = fmt.Errorf("%w; give -a a host that the certificate names, or the node's settings with -node", err)
		}
		return c, err
	}}
}

// run follows the node until ctx ends. Then it still writes and reports what arrived.
func (m *member) run(ctx context.Context, cfg *Config) error {
	work, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	return m.runWith(ctx, work, cfg, func(ctx context.Context) error {
		m.log.Info("opened the journal", "journal", m.saved.journal, "dir", m.dir, "after", m.j.Rev())
		if cfg.parent != nil {
			return cfg.parent.followNode(m)
		}
		return m.followNodes(ctx, work)
	})
}

// followNodes follows the node until ctx ends, over any number of connections. The context work lasts at
// least as long as ctx, and covers the final commits and reports.
func (m *member) followNodes(ctx, work context.Context) error {
	for {
		c, err := m.dial(ctx)
		if err == nil {
			m.c, m.saved.tell = c, c.ReportSaved
			err = m.admitOwnNode(ctx)
			if err == nil {
				m.why, m.met = "", true
				err = m.followNode(ctx, work)
			}
			c.Close()
		}

		switch {
		case ctx.Err() != nil, errors.Is(err, child.ErrNodeGone):
			return nil
		case errors.Is(err, errStopped), errors.Is(err, client.ErrPermission):
			return err
		case errors.Is(err, errOtherCluster):
			err = fmt.Errorf("the journal in %s belongs to another cluster than the node; give the node a new data directory: %w",
				m.dir, err)
			if !m.met {
				return err
			}
		}

		m.reportUnreachable(err)
		if !wait.Sleep(ctx, dialPause) {
			return nil
		}
	}
}

// quietTime is how long the node has to be unreachable for the same reason before that is logged. This
// avoids warnings about a node that is just starting.
const quietTime = 3 * time.Second

// reportUnreachable reports why the node cannot be followed. It logs each reason once.
func (m *member) reportUnreachable(err error) {
	if text := err.Error(); text != m.why {
		m.why, m.when, m.damage = text, time.Now(), nil
	}
	lasting := !m.when.IsZero() && time.Since(m.when) >= quietTime
	if lasting && errors.Is(err, client.ErrOtherJournal) {
		m.damage = findDamage(m.storage, m.dir)
	}
	if m.damage != nil {
		err = m.damage
	}

	m.state.markFailing(status.Watch, err)
	if lasting {
		m.when = time.Time{}
		m.log.Warn("cannot follow the node; trying again", "err", err)
	}
}

// findDamage returns an error if a journal lacks revisions that were durable. A node does not use
// it then.
func findDamage(d journal.Disk, dir string) error {
	_, err := d.LoadLatest(dir)
	if !errors.Is(err, journal.ErrLost) {
		return nil
	}
	return fmt.Errorf("this journal is damaged, so the node does not use it; stop the node and its journal writer, move the files out of the data directory, and start both again: %w",
		err)
}

// followNode follows the connected node until the connection is lost. After ctx has ended it
// continues until everything that arrived is reported.
func (m *member) followNode(ctx, work context.Context) error {
	work, cancel := context.WithCancel(work)
	defer cancel()
	if err := mayRead(work, m.c); err != nil {
		return err
	}

	node, err := m.c.Self(work)
	if err != nil {
		return err
	}

	// During the following steps, the end of ctx cancels the work at once: they can wait for the disk,
	// and there is nothing to report yet.
	stop := context.AfterFunc(ctx, cancel)
	defer stop()
	if err := m.prepareDisk(work); err != nil {
		return err
	}
	if err := m.saveIfDisputed(); err != nil {
		return err
	}

	if err := m.finishSupersede(work); err != nil && !isOutage(err) && work.Err() == nil {
		m.log.Warn("cannot look for snapshots of an interrupted recovery; the newest tree is right", "err", err)
	}
	if err := m.supersedeInterrupted(work, node); err != nil {
		return err
	}
	after, err := m.nextStretch(work)
	if stop(); err != nil {
		return err
	}

	if after == 0 {
		// The journal begins with a new snapshot. If that fails, the retry must not continue from the old
		// revision.
		m.state.update(func(h *status.Journal) { h.Durable = 0 })
	}
	m.log.Info("the journal is connected to its node", "node", m.c.Addr(), "after", after)
	var beside sync.WaitGroup
	defer m.saved.connected.Store(false)
	defer beside.Wait()
	defer cancel()

	beside.Go(func() { m.reportSaved(work) })
	beside.Go(func() { m.tendDisk(work) })
	beside.Go(func() { m.keepPollingNode(work) })

	beside.Go(func() {
		if wait.ForChange(work, ctx.Done(), 0) {
			m.settle(work, node)
			cancel()
		}
	})
	return m.followStretches(work, after)
}

// keepPollingNode measures the lag each second, until ctx ends. It asks less often while no change
// arrives, and all is well.
func (m *member) keepPollingNode(ctx context.Context) {
	var pace idlePace
	for more := true; more; more = awaitTick(ctx, statusEvery) {
		if pace.isDue(m.received.Load()) || m.state.isInDoubt() {
			m.pollRev(ctx)
		}
	}
}

// nextStretch returns the revision after which the journal continues. It returns 0 if the journal
// is empty or wrong, or cannot reach the node's cluster by crossRecoveries: then the journal
// continues with a snapshot.
func (m *member) nextStretch(ctx context.Context) (after int64, err error) {
	id, _, err := m.c.Get(ctx, ctl.ID, client.Local())
	if err != nil {
		return 0, err
	}

	rev := m.j.Rev()
	if m.isWrong() {
		return 0, m.distrustJournal(ctx)
	}
	_, cluster := m.j.Cluster()
	known, err := m.reportedBefore(ctx, string(id))
	if err != nil {
		return 0, err
	}
	if known > 0 && (cluster != string(id) || rev < known) {
		if had, of, _ := m.saved.next(); had < known || of != string(id) {
			// The tree says that this journal once had a later revision. That is no rollback if this
			// process has reported the revision itself: then the connection was merely lost before a new
			// snapshot was saved.
			m.log.Error(
				"the journal was rolled back, as after restoring a disk snapshot; it begins again with a snapshot",
				"reported", known, "has", rev, "of", cluster)
		}
		// No recovery may use the journal until it has the reported revision again.
		return 0, m.j.ExpectRev(known)
	}

	if rev == 0 {
		return 0, nil
	}
	if string(id) != cluster {
		switch err := m.crossRecoveries(ctx); {
		case isOutage(err), ctx.Err() != nil:
			return 0, cmp.Or(err, ctx.Err())
		case err != nil:
			m.log.Info("begins again with a snapshot", "why", err)
			return 0, nil
		}
		rev = m.j.Rev()
	}
	m.state.setDurable(rev, nil)
	m.saved.setRev(rev, string(id), true)
	return rev, nil
}

// isWrong reports whether the connected node has found that the journal's tree differs from the
// cluster's.
func (m *member) isWrong() bool { return 0 < m.j.Rev() && m.j.Rev() <= m.c.JournalWrongUpTo() }

// distrustJournal excludes the journal from recoveries until it has a newer snapshot, because its tree
// differs from the cluster's. It returns an error while the node has no revision beyond the journal's.
func (m *member) distrustJournal(ctx context.Context) error {
	end := m.j.Rev()
	if err := m.j.ExpectRev(end + 1); err != nil {
		return err
	}
	rev, err := m.clusterRev(ctx)
	if err != nil {
		return err
	}
	if rev <= end {
		return fmt.Errorf("the journal differs from the cluster, and waits for a revision after %d", end)
	}
	m.log.Warn("the node has found another tree in the journal than the cluster has; it begins again with a snapshot",
		"has", end)
	return nil
}

// reportedBefore returns the revision of a cluster up to which this journal has reported to be on
// disk, as the node's tree says. It is 0 if the journal is new there.
func (m *member) reportedBefore(ctx context.Context, cluster string) (rev int64, err error) {
	text, _, err := m.c.Get(ctx, ctl.Saved+"/"+m.saved.journal, client.Local())
	if err != nil {
		return 0, err
	}
	return ctl.ParseSavedReport(string(text)).RevOf(cluster), nil
}

// settle waits, before the writer exits, until the journal has reported all of the node's changes as
// saved. If the node is shutting down too, settle waits until the connection is lost, because the node
// waits for the journals. Both waits are limited.
func (m *member) settle(ctx context.Context, node string) {
	begun := time.Now()
	m.saved.hurry()
	rev, err := m.c.Rev(ctx, client.Local())
	if err != nil {
		return
	}

	for wait.Sleep(ctx, 20*time.Millisecond) {
		took := time.Since(begun)
		leaving, _, err := m.c.Get(ctx, ctl.NodeFile(node, ctl.Leaving), client.Local())
		switch {
		case err == nil && string(leaving) == "true" && took < leaveTime:
		case took < lingerTime:
		case m.saved.reportedRev() >= rev:
			return
		case took >= settleTime:
			m.log.Warn("exiting without having reported everything that is on disk",
				"reported", m.saved.reportedRev(), "rev", rev)
			return
		}
	}
}
