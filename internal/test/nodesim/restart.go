package nodesim

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/difflog"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/store"
)

// This file has the steps that decide whether a node can start from its own journal.

// ballastBytes is the size of the files that addBallast writes. The load writes less in a script.
const ballastBytes = 200_000

// addBallast writes files in a new directory.
func (w *world) addBallast() error {
	const files = 10
	dir := fmt.Sprint("/sim/ballast/", w.now().Milliseconds())
	for i := range files {
		if _, err := w.write(fmt.Sprint(dir, "/", i), strings.Repeat("x", ballastBytes/files)); err != nil {
			return err
		}
	}
	return nil
}

// outrunHistory makes more changes than the history of a node has.
func (w *world) outrunHistory() error {
	const filesPerWrite = 100
	for range w.layout.nodeConfig('a').History/filesPerWrite + 2 {
		txn := new(client.Txn)
		for i := range filesPerWrite {
			txn.Set(fmt.Sprint("/sim/churn/", i), client.Clobber, nil)
		}
		err := w.administer(func(ctx context.Context, c *client.Client) error {
			_, err := c.Commit(ctx, txn)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// withJournal calls do with the journal of a host. To change it, the service must have ended.
func (h *host) withJournal(do func(journal.Disk, *journal.Archive) error) error {
	p := h.disk.Start()
	defer p.Kill()
	d := journal.DiskOf(fsenv.With(context.Background(), p))
	a, err := d.Read(journalDir)
	if err != nil {
		return err
	}
	return do(d, a)
}

// damageSnapshots changes a bit in each snapshot.
func damageSnapshots(d journal.Disk, a *journal.Archive) error {
	for _, snap := range a.Snapshots {
		b, err := d.FS().ReadFile(snap.Path)
		if err != nil {
			return err
		}
		b[len(b)/2] ^= 1
		if err := fsenv.ReplaceFile(d.FS(), snap.Path, b, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// forgeSnapshots adds a file to each snapshot that the cluster never had. All checksums are right.
func forgeSnapshots(d journal.Disk, a *journal.Archive) error {
	return rewriteSnapshots(d, a, func(t *journal.Tree, yield func(store.File, error) bool) {
		if yield(store.File{Path: "/a-forged-file", Rev: t.Head.Rev}, nil) {
			allFiles(t)(yield)
		}
	})
}

// rewriteSnapshots replaces the files of each snapshot by those that the function files yields for it.
func rewriteSnapshots(d journal.Disk, a *journal.Archive, files func(*journal.Tree, func(store.File, error) bool)) error {
	for _, snap := range a.Snapshots {
		t, err := a.At(snap.Rev, nil)
		if err != nil {
			return err
		}
		err = d.SaveSnapshotAs(snap.Path, 0o600, t.Head, func(yield func(store.File, error) bool) { files(t, yield) })
		if err != nil {
			return err
		}
	}
	return nil
}

func allFiles(t *journal.Tree) iter.Seq2[store.File, error] {
	return t.Match(store.MustCompileGlob("/**"))
}

// restoreFromJournal lets the next node of a host begin a new cluster, on an empty disk, with the
// files that its journal has now. The checks of the load do not expect such a cluster.
func (h *host) restoreFromJournal(_ journal.Disk, a *journal.Archive) error {
	rev, err := a.Latest()
	if err != nil {
		return err
	}
	t, err := a.At(rev, nil)
	if err != nil {
		return err
	}
	first, err := t.Head.RestoreRev(time.Now())
	h.disk.Empty()

	h.mu.Lock()
	defer h.mu.Unlock()
	h.restore = &peer.Restore{Rev: first, FromID: t.Head.Id, FromRev: rev, Files: allFiles(t)}
	return err
}

// useRestore changes the settings of the first node after restoreFromJournal.
func (h *host) useRestore(cfg *peer.Config) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.restore != nil {
		cfg.Attach, cfg.Restore, h.restore = nil, h.restore, nil
	}
}

// checkDigests returns an error if a node has reported that its journal, its tree or a log entry
// differs from that of another node. Only a forged journal may cause that.
func checkDigests(log string, steps []step) error {
	if line := difflog.Find(log); line != "" && !has(steps, forgeJournal) {
		return errors.New("a node reports a difference: " + line)
	}
	return nil
}
