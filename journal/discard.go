package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"path/filepath"
	"strings"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/store"
)

// This file lets a journal leave its cluster for one with another past, and any revisions.

const (
	// discardedPrefix begins the names of snapshots and folders that are no longer part of the
	// journal. Only an operator deletes them.
	discardedPrefix = "discarded-"

	// replacesInfix marks a snapshot that replaces all other files, which readers then ignore. It
	// stands between the snapshot's usual name and the folder for these files, if they are kept.
	replacesInfix = ".replaces-"

	disputedName = "disputed" // see MarkDisputed
)

// discardedName returns the name for the data of a cluster up to a revision.
func discardedName(id string, rev int64) string {
	return fmt.Sprintf("%s%.64s-%d", discardedPrefix, filepath.Base(id), rev)
}

// DiscardedPattern returns the glob for the snapshots that SaveDiscarded has written to a folder.
func DiscardedPattern(dir string) string { return filepath.Join(dir, discardedPrefix+"*-*.snap") }

// DiscardedFolderPattern returns the glob for the folder in which SetAside has put the files of the
// cluster with an id. It ends with a slash, so that a shell leaves out the snapshot.
func DiscardedFolderPattern(dir, id string) string {
	return filepath.Join(dir, strings.TrimSuffix(discardedName(id, 0), "0")) + "*/"
}

// SaveDiscarded saves the journal's newest tree in its folder, before the tree of another cluster
// replaces it. It returns the path of that snapshot.
func (j *Journal) SaveDiscarded() (path string, err error) {
	latest, err := j.disk.LoadLatest(j.dir)
	if err != nil {
		return "", err
	}
	path = filepath.Join(j.dir, discardedName(latest.Head.Id, latest.Head.Rev)+".snap")
	return path, j.disk.SaveSnapshotAs(path, j.cfg.Mode, latest.Head, func(yield func(store.File, error) bool) {
		for f := range latest.Files() {
			if !yield(f, nil) {
				return
			}
		}
	})
}

// MarkDisputed durably notes that the newest tree in a folder differs from the one with which its
// node continues. The writer has to call SaveDistrusted before it changes the journal.
func (d Disk) MarkDisputed(dir string) error {
	return fsenv.ReplaceFile(d.FS(), filepath.Join(dir, disputedName), nil, 0o600)
}

// IsDisputed reports whether the folder has the note of MarkDisputed.
func (j *Journal) IsDisputed() (bool, error) {
	_, err := j.disk.FS().Stat(filepath.Join(j.dir, disputedName))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// EndDispute removes the note of MarkDisputed.
func (j *Journal) EndDispute() error { return j.disk.FS().Remove(filepath.Join(j.dir, disputedName)) }

// SaveDistrusted is SaveDiscarded for a journal that may no longer count because of ExpectRev. It does
// nothing if that snapshot exists.
func (j *Journal) SaveDistrusted() (path string, err error) {
	_, id := j.Cluster()
	path = filepath.Join(j.dir, discardedName(id, j.Rev())+".snap")
	if _, err := j.disk.FS().Stat(path); err == nil {
		return path, j.disk.syncDir(j.dir) // an earlier call may have ended before that
	}

	a, err := j.disk.Read(j.dir)
	if err != nil {
		return "", err
	}
	tree, err := a.At(j.Rev(), nil)
	if err != nil {
		return "", err
	}
	return path, j.disk.SaveSnapshotAs(path, j.cfg.Mode, tree.Head, tree.Match(store.MustCompileGlob("/**")))
}

// Replace begins the journal again with a snapshot of any revision, and removes its other files.
// After a power cut or an error, the journal has either all old files or only that snapshot.
func (j *Journal) Replace(h *Head, files iter.Seq2[store.File, error]) error {
	return j.replaceAll("", h, files)
}

// SetAside is like Replace, but moves the old files to a new folder inside the journal's, and
// returns its path. That folder can be read as a journal.
func (j *Journal) SetAside(h *Head, files iter.Seq2[store.File, error]) (path string, err error) {
	a, err := j.disk.Read(j.dir)
	if errors.Is(err, ErrNotJournal) {
		return "", j.Replace(h, files)
	}
	if err != nil {
		return "", err
	}

	for name := discardedName(a.LatestID(), j.Highest()); ; name += "+" {
		path = filepath.Join(j.dir, name)
		_, err := j.disk.FS().Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			return path, j.replaceAll(name, h, files)
		}
		if err != nil {
			return "", err
		}
	}
}

// replaceAll saves a snapshot that replaces all files. aside names the folder for these, or is "".
func (j *Journal) replaceAll(aside string, h *Head, files iter.Seq2[store.File, error]) error {
	j.closeSegment()
	j.clearPending()
	err := j.finishReplace() // of an attempt that has failed
	if err == nil {
		err = j.disk.SaveSnapshotAs(SnapshotPath(j.dir, h.Rev)+replacesInfix+aside, j.cfg.Mode, h, files)
	}
	return errors.Join(err, j.findStateAgain())
}

// parseReplacement parses the name of a snapshot that replaces all other files.
func parseReplacement(name string) (rev int64, aside string, ok bool) {
	name, aside, found := strings.Cut(name, replacesInfix)
	rev, ok = parseSnapshot(name)
	return rev, aside, ok && found && (aside == "" || strings.HasPrefix(aside, discardedPrefix))
}

// isReplacement reports whether the snapshot replaces all other files.
func (s Snapshot) isReplacement() bool {
	_, _, ok := parseReplacement(filepath.Base(s.Path))
	return ok
}

// finishReplace clears away the files that a snapshot has replaced, if there is such a snapshot, and
// then gives that its usual name.
func (j *Journal) finishReplace() error {
	entries, err := j.disk.FS().ReadDir(j.dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		rev, aside, ok := parseReplacement(e.Name())
		if !ok {
			continue
		}
		j.mark.rev, j.mark.dirty = 0, false
		err = j.clearAway(entries, aside)
		if err == nil {
			err = j.disk.FS().Rename(filepath.Join(j.dir, e.Name()), SnapshotPath(j.dir, rev))
		}
		if err != nil {
			return err
		}
		return j.disk.syncDir(j.dir)
	}
	return nil
}

// clearAway durably moves the journal's files among some entries to the folder aside. If that is "",
// it removes them.
func (j *Journal) clearAway(entries []fs.DirEntry, aside string) error {
	fsys, to := j.disk.FS(), filepath.Join(j.dir, aside)
	err := errors.Join(j.disk.makeDir(to, j.cfg.Mode), j.disk.syncDir(j.dir)) // the snapshot has to be durable
	if err != nil {
		return err
	}

	for _, e := range entries {
		name := e.Name()
		_, isSegment := parseSegment(name)
		_, isSnapshot := parseSnapshot(name)
		switch {
		case !isSegment && !isSnapshot && name != markName:
		case aside == "":
			err = fsys.Remove(filepath.Join(j.dir, name))
		default:
			err = fsys.Rename(filepath.Join(j.dir, name), filepath.Join(to, name))
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(j.disk.syncDir(to), j.disk.syncDir(j.dir))
}
