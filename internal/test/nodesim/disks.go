package nodesim

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"strings"
	"time"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/journal"
)

// This file has what people and time do to disks, and the check that no program destroys a last copy.

// replaceDisk cuts the power, and gives the disk the files of an image.
func (h *host) replaceDisk(image memdisk.Image) {
	h.cutPower()
	h.disk.Restore(image)
	h.held = nil
}

// emptyDisk cuts the power, and removes all files.
func (h *host) emptyDisk() {
	h.cutPower()
	h.disk.Empty()
	h.held = nil
}

// latestTree returns the newest state of the journal in an image.
func latestTree(image memdisk.Image) (*journal.Tree, error) {
	disk := memdisk.New(0)
	disk.Restore(image)
	a, err := journal.DiskOf(fsenv.With(context.Background(), disk.Start())).Read(journalDir)
	if err != nil {
		return nil, err
	}
	rev, err := a.Latest()
	if err != nil {
		return nil, err
	}
	return a.At(rev, nil)
}

// flipBit changes a bit in the newest snapshot or segment on a host. It spares the end of the file:
// nothing can tell damage in the last batch from a write that a power cut has torn.
func (w *world) flipBit(h *host) error {
	return h.withJournal(func(d journal.Disk, a *journal.Archive) error {
		name := a.Segments[len(a.Segments)-1].Path
		if w.rand.IntN(4) == 0 {
			name = a.Snapshots[len(a.Snapshots)-1].Path
		}
		content, err := d.FS().ReadFile(name)
		if err != nil {
			return err
		}
		used := len(strings.TrimRight(string(content), "\x00"))
		at := w.rand.IntN(1 + used*9/10)
		content[at] ^= 1 << w.rand.IntN(8)
		w.log.add("operator", fmt.Sprintf("byte %d of %d in %s on %c is damaged", at, used, name, h.name))

		f, err := d.FS().OpenFile(name, os.O_WRONLY, 0) // in place, since the writer may have it open
		if err != nil {
			return err
		}
		_, err = f.Write(content[:at+1])
		return cmp.Or(err, f.Sync(), f.Close())
	})
}

// noteHeldFiles notes the ledger's files in the journal on a host. Only a person may remove them
// from that disk.
func (h *host) noteHeldFiles() error {
	t, err := latestTree(h.disk.Image())
	if err != nil {
		return fmt.Errorf("the journal on %c: %w", h.name, err)
	}
	for file := range t.Files {
		if path.Dir(file) == ledgerDir {
			h.held = append(h.held, file)
		}
	}
	return nil
}

// expectHeldFiles returns an error if a file of noteHeldFiles is neither in a snapshot in the
// journal's folder, nor in a state that the journal can restore.
func (h *host) expectHeldFiles() error {
	if len(h.held) == 0 {
		return nil
	}
	found := make(map[string]bool)
	err := h.withJournal(func(d journal.Disk, a *journal.Archive) error {
		return cmp.Or(findInSpans(a, found), findInSnapshots(d.FS(), found))
	})
	if err != nil {
		return fmt.Errorf("the journal on %c: %w", h.name, err)
	}
	for _, file := range h.held {
		if !found[file] {
			return fmt.Errorf("%c has destroyed its copy of %s", h.name, file)
		}
	}
	return nil
}

// findInSpans adds the paths that a journal has before each gap, and at its end.
func findInSpans(a *journal.Archive, found map[string]bool) error {
	spans, err := a.Spans(nil)
	for _, span := range spans {
		t, err := a.At(span.Last, nil)
		if err != nil {
			return err
		}
		for file := range t.Files {
			found[file] = true
		}
	}
	return err
}

// findInSnapshots adds the paths that can be read from the snapshots in the journal's folder.
func findInSnapshots(disk fsenv.FS, found map[string]bool) error {
	entries, err := disk.ReadDir(journalDir)
	for _, entry := range entries {
		if path.Ext(entry.Name()) != ".snap" {
			continue
		}
		content, err := disk.ReadFile(path.Join(journalDir, entry.Name()))
		if err != nil {
			return err
		}
		s, err := journal.NewSnapshotReader(strings.NewReader(string(content)), entry.Name())
		if err != nil {
			return err
		}
		for f, err := range s.Files() {
			if err != nil {
				return err
			}
			found[f.Path] = true
		}
	}
	return err
}

// expectBackupOf waits until the newest state of the backup is of the cluster in the journal on a host.
// It has to stay there during its next survey.
func (w *world) expectBackupOf(h *host) error {
	check := func() error {
		want, err := latestTree(h.disk.Image())
		if err != nil {
			return err
		}
		got, err := latestTree(w.hosts[rune(backupHost[0])].disk.Image())
		if err == nil && got.Head.Id != want.Head.Id {
			return fmt.Errorf("the backup follows the cluster %s; want %s of %c", got.Head.Id, want.Head.Id, h.name)
		}
		return err
	}
	err := w.eventually(check)
	for end := w.now() + meetingTime; err == nil && w.now() < end; err = check() {
		time.Sleep(reportTime)
	}
	return err
}
