package writer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
)

// After a rollback of all machines, only a backup knows that acknowledged writes are gone. It reports
// that, in its status and to the cluster, until an operator takes the discarded tree out of the backup's
// directory.

// lossesFile lists the losses in the directory of a backup, as JSON, so that they survive a restart.
const lossesFile = "losses.json"

// loss records that the discarded tree of Cluster has acknowledged writes, up to Rev, that the next
// cluster lacks.
type loss struct {
	Cluster string `json:"cluster"`
	Rev     int64  `json:"rev"`
}

// losesWritesTo reports whether the given cluster lacks durable writes of clients that this tree has. It
// returns false if a restore has dropped the writes: an operator has chosen that state, and the cluster
// reports the restore itself.
func (t savedTree) losesWritesTo(next nodeCluster) bool {
	own := append(slices.Clone(t.line), ctl.Fork{From: t.cluster.ID, Last: t.rev})
	for _, ours := range slices.Backward(own) {
		if ours.From == next.ID {
			return t.written > ours.Last
		}
		if theirs, ok := next.line.ForkFrom(ours.From); ok {
			return theirs.Kind != ctl.ForkRestored && t.written > min(ours.Last, theirs.Last)
		}
	}
	return false
}

// noteLoss is called before the backup moves to another cluster. If that cluster lacks acknowledged
// writes that the backup has, noteLoss records this in lossesFile.
func (b *backup) noteLoss(next nodeCluster) error {
	own := b.who.load()
	if !own.losesWritesTo(next) {
		return nil
	}
	b.log.Warn("the next cluster lacks acknowledged writes", "id", next.ID, "up_to_rev", own.written)
	losses := slices.DeleteFunc(b.readLosses(), func(l loss) bool { return l.Cluster == own.cluster.ID })
	text, err := json.Marshal(append(losses, loss{own.cluster.ID, own.written}))
	if err == nil {
		err = fsenv.ReplaceFile(b.storage.FS(), filepath.Join(b.dir, lossesFile), text, 0o644)
	}
	if err != nil {
		return fmt.Errorf("record the loss of writes: %w", err)
	}
	return nil
}

// readLosses returns the recorded losses, the oldest first. A damaged file must not stop the backup.
func (b *backup) readLosses() (losses []loss) {
	text, err := b.storage.FS().ReadFile(filepath.Join(b.dir, lossesFile))
	if err == nil {
		err = json.Unmarshal(text, &losses)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		b.log.Warn("cannot read the list of lost writes", "file", lossesFile, "err", err)
	}
	return losses
}

// findOpenLoss returns the newest loss whose discarded tree is still in the backup's directory, or the
// zero Loss.
func (b *backup) findOpenLoss(losses []loss) (proto.Loss, error) {
	entries, err := b.storage.FS().ReadDir(b.dir)
	if err != nil {
		return proto.Loss{}, err
	}
	for _, l := range slices.Backward(losses) {
		for _, e := range slices.Backward(entries) {
			if strings.HasPrefix(e.Name(), discardedPrefix+l.Cluster+"-") {
				path, err := filepath.Abs(filepath.Join(b.dir, e.Name()))
				return proto.Loss{Backup: b.cfg.Report, Rev: l.Rev, Snapshot: path}, err
			}
		}
	}
	return proto.Loss{}, nil
}

// reportLosses publishes lost writes in the status and in the tree, until an operator has moved all
// their discarded trees away, or ctx ends.
func (b *backup) reportLosses(ctx context.Context) {
	losses := b.readLosses()
	for more := len(losses) > 0; more; more = wait.Sleep(ctx, statusEvery) {
		open, err := b.findOpenLoss(losses)
		if err == nil {
			b.state.update(func(h *status.Journal) { h.Loss = open })
			err = b.publishLoss(ctx, open)
		}
		if err != nil {
			b.log.Debug("cannot report the lost writes; trying again", "err", err)
		} else if open == (proto.Loss{}) {
			_ = b.storage.FS().Remove(filepath.Join(b.dir, lossesFile)) // If this fails, the next start removes the file.
			return
		}
	}
}

// publishLoss writes the report about lost acknowledged writes to the tree, or removes the report for
// the zero Loss.
func (b *backup) publishLoss(ctx context.Context, open proto.Loss) error {
	if b.cfg.Report == "" {
		return nil
	}
	path := b.cfg.Report + ctl.LossSuffix
	if open == (proto.Loss{}) {
		return b.publish(ctx, path, nil)
	}
	text, err := json.Marshal(open)
	if err != nil {
		return err
	}
	return b.publish(ctx, path, text)
}

// publish ensures that a file of the tree has a text, or does not exist if that is empty.
func (b *backup) publish(ctx context.Context, path string, text []byte) error {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	has, rev, err := b.c.Get(ctx, path)
	switch {
	case err != nil, slices.Equal(text, has):
		return err
	case len(text) == 0:
		return b.c.Del(ctx, path, rev)
	}
	return b.writeReport(ctx, path, text)
}
