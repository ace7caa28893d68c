package writer

import (
	"context"
	"errors"
	"fmt"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/journal"
)

// A node can join a cluster that lacks the data of its journal: on an operator's command, or in the
// few cases that package recovery allows. The node decides that, and tells its writer. A backup
// decides by itself: see backup.go.

// discardedPrefix begins the names of the snapshots and directories that a journal has set aside.
const discardedPrefix = "discarded-"

// admitOwnNode returns errOtherCluster unless the journal can follow the connected node. If the node has
// given up the journal's tree, admitOwnNode saves that tree as a snapshot, and begins the journal again.
// The old files move to a subdirectory, because only they show which changes the other cluster lacks.
func (m *member) admitOwnNode(ctx context.Context) error {
	read := func(path string) ([]byte, int64, error) { return m.c.Get(ctx, path, client.Local()) }
	began := m.c.JournalDiscards()
	if began == 0 {
		return m.who.admitNode(ctx, read)
	}
	next, err := m.clusterAt(ctx, client.Local())
	if err != nil {
		return err
	}
	own := m.who.load()
	if own.cluster.ID == next.ID || own.cluster.Began > began {
		return m.who.admitNode(ctx, read) // The journal has already replaced the tree that the node gave up.
	}

	digest, _, err := read(ctl.Digest)
	if err != nil {
		return err
	}
	sameRestore := !own.cluster.Recovered && own.digest != "" && own.digest == string(digest)
	hasOwnData := own.isWhole && !sameRestore
	if hasOwnData {
		err = m.saveDiscarded()
	}
	var head *journal.Head
	if err == nil {
		head, err = m.currentHead(ctx)
	}
	if err == nil {
		m.who.addRoot(next.Root)
		err = m.replaceJournal(ctx, head, hasOwnData || own.isDamaged())
	}
	if err == nil || isOutage(err) || errors.Is(err, errStopped) {
		return err
	}
	if own.isWhole { // Prune only if the tree is intact. Otherwise the history may have the last readable copy of a file.
		m.baseFailed(ctx, err)
	}
	return fmt.Errorf("%w: %w", errStopped, err)
}

// currentHead returns the head for a snapshot of the cluster's present revision.
func (f *tailer) currentHead(ctx context.Context) (*journal.Head, error) {
	heard := f.wall.Time()
	rev, err := f.clusterRev(ctx)
	if err != nil {
		return nil, err
	}
	return HeadOf(ctx, f.c, rev, heard)
}

// saveDiscarded saves the journal's newest tree, if it has one, as a snapshot that retention spares.
func (f *tailer) saveDiscarded() error {
	var path string
	err := f.runLong(func() (err error) {
		path, err = f.j.SaveDiscarded()
		return err
	})
	switch {
	case err == nil:
		f.log.Warn("saved the tree of the cluster that it leaves; delete the file when you no longer need it", "file", path)
	case !errors.Is(err, journal.ErrNoSnapshot) || errors.Is(err, journal.ErrLost):
		return fmt.Errorf("save the tree of the cluster that the journal leaves: %w", err)
	}
	return nil
}

// saveIfDisputed saves a copy of the journal's tree if the node, in this run or an earlier one, has
// abandoned that tree because it differs from the cluster's. It can still be the last correct copy, so
// the journal must not change after an error.
func (m *member) saveIfDisputed() error {
	isMarked, err := m.j.IsDisputed()
	if err != nil || (!isMarked && !m.isWrong()) {
		return err
	}
	var path string
	err = m.runLong(func() (err error) {
		path, err = m.j.SaveDistrusted()
		return err
	})
	switch {
	case err == nil:
		m.log.Warn("saved its differing tree; delete the file when you no longer need it", "file", path)
	case isJournalDefect(err), m.j.Rev() == 0:
		m.log.Warn("the journal has no complete tree to save", "err", err)
	default:
		if m.isWrong() {
			// Exclude the journal from recoveries, as distrustJournal does.
			err = errors.Join(err, m.j.ExpectRev(m.j.Rev()+1))
		}
		return fmt.Errorf("%w: save the journal's tree, which differs from the cluster's: %w", errStopped, err)
	}
	if !isMarked {
		return nil
	}
	return m.j.EndDispute()
}

// replaceJournal begins the journal again with a snapshot of another cluster, which may have lower
// revisions. If keep is true, the old files move to a subdirectory.
func (f *tailer) replaceJournal(ctx context.Context, head *journal.Head, keep bool) error {
	f.tidying.Lock()
	defer f.tidying.Unlock()
	var folder string
	before := f.j.Highest()
	_, own := f.j.Cluster()
	err := f.runLong(func() (err error) {
		files := FilesAt(ctx, f.c, head.Rev)
		if !keep {
			return f.j.Replace(head, files)
		}
		folder, err = f.j.SetAside(head, files)
		return err
	})
	_, now := f.j.Cluster()
	// The journal has partly changed, so the writer has to stop, and open it again.
	if err != nil && (now != own || f.j.Highest() != before) {
		return fmt.Errorf("%w: %w", errStopped, err)
	}
	if err != nil {
		return err
	}

	if folder != "" {
		f.log.Warn("moved the earlier files to a folder; delete it when you no longer need it", "folder", folder)
	}
	f.who.setCluster(head.Cluster, head.Id, head.Rev)
	f.state.beginAgain(head)
	f.bases.Add(1)
	return nil
}
