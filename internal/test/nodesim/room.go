package nodesim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/journal"
)

// This file has the steps about the size of the tree, and the room on the disks.

const (
	largeDir  = "/sim/large"    // has the files of writeLargeFiles
	smallDisk = 2 << 20         // bytes
	roomTime  = 6 * time.Second // until the nodes know that a disk has become smaller
)

// shrinkDisks makes the disks of some hosts small.
func (w *world) shrinkDisks(hosts string) {
	for _, name := range hosts {
		w.hosts[name].disk.SetCapacity(smallDisk)
	}
}

// crowdDisk lets another program take 30 % of a small disk, or all that is free. No snapshot of the
// largest tree fits then, but many changes do.
func (h *host) crowdDisk() error {
	p := h.disk.Start()
	defer p.Kill()
	_, free, err := p.Space(journalDir)
	h.disk.Fill(max(0, free-smallDisk*3/10))
	return err
}

// holdSnapshot opens the newest snapshot of a journal in another process, as a slow reader does. The file
// keeps its space until repairDisk, also if the writer prunes it.
func (h *host) holdSnapshot() error {
	p := h.disk.Start()
	h.holders = append(h.holders, p)
	return h.world.eventually(func() error {
		return h.withJournal(func(_ journal.Disk, a *journal.Archive) error {
			if len(a.Snapshots) == 0 {
				return nil
			}
			_, err := p.OpenFile(a.Snapshots[len(a.Snapshots)-1].Path, os.O_RDONLY, 0)
			return err
		})
	})
}

// writeLargeFiles writes so many large files, and then small ones. It returns nil when they exceed
// a small disk, or the error of the first write that fails.
func (w *world) writeLargeFiles(large int) error {
	for i, sum := 0, 0; sum <= smallDisk; i++ {
		size := 2000
		if i < large {
			size = smallDisk / 25
		}
		if err := w.writeLargeFile(i, size); err != nil {
			return err
		}
		sum += size
	}
	return nil
}

// writeLargeFile writes the file with a number durably.
func (w *world) writeLargeFile(number, size int) error {
	ctx, cancel := context.WithTimeout(context.Background(), requestTime)
	defer cancel()
	_, err := w.admin.Durable().Set(ctx, fmt.Sprint(largeDir, "/", number), client.Clobber, make([]byte, size))
	return err
}

// overwriteFile overwrites one file until it has written some bytes in all.
func (w *world) overwriteFile(bytes int) error {
	for i := range bytes / (smallDisk / 40) {
		if err := w.writeLargeFile(0, smallDisk/40); err != nil {
			return fmt.Errorf("write %d of a file that does not grow fails: %w%s", i, err, w.problems())
		}
		time.Sleep(200 * time.Millisecond)
	}
	return nil
}

// growTree makes the disks of the nodes small, and writes files until a write fails. It is faster
// than the reports of the journals, so the tree can outgrow the disks. Such a cluster recovers only
// if no journal needs a new snapshot, so random scenarios do not have this step.
func (w *world) growTree() {
	w.shrinkDisks(w.layout.withJournals())
	w.log.add("operator", fmt.Sprint("the tree grows until: ", w.writeLargeFiles(9)))
}

// expectQuota expects that small disks end the growth of the tree with "over quota".
func (w *world) expectQuota() error {
	if err := w.writeLargeFiles(8); !errors.Is(err, client.ErrQuota) {
		return fmt.Errorf("a tree that grows on small disks gets %v, want over quota%s", err, w.problems())
	}
	return nil
}

// topUpTree adds small files until the tree has all the room that small disks give it. It then overwrites
// a file, so that the newest snapshots have that whole tree.
func (w *world) topUpTree() error {
	err := w.writeLargeFile(0, smallDisk/40)
	for number := 1000; err == nil; number++ {
		err = w.writeLargeFile(number, smallDisk/400)
	}
	if !errors.Is(err, client.ErrQuota) {
		return fmt.Errorf("a tree that grows on small disks gets %v, want over quota%s", err, w.problems())
	}
	return w.overwriteFile(smallDisk / 4)
}

// expectRoom expects that the tree can become larger than a small disk.
func (w *world) expectRoom() error {
	if err := w.writeLargeFiles(30); err != nil {
		return fmt.Errorf("the tree cannot grow: %w%s", err, w.problems())
	}
	return nil
}

// shrinkTree deletes the files of writeLargeFiles. When that is acknowledged, the disks are large again.
func (w *world) shrinkTree() error {
	err := w.administer(func(ctx context.Context, c *client.Client) error {
		_, err := c.Durable().Commit(ctx, new(client.Txn).DelRange(client.Range{Dir: largeDir}, client.Clobber))
		return err
	})
	if err != nil {
		return fmt.Errorf("the files cannot be deleted: %w%s", err, w.problems())
	}
	for _, name := range w.layout.withJournals() {
		w.hosts[name].disk.SetCapacity(1 << 40)
	}
	return nil
}
