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

// This file lets a journal switch to a cluster with a different history, whose revisions may be higher
// or lower.

const (
	// discardedPrefix begins the names of snapshots and directories that are no longer part of the
	// journal. Only an operator deletes them.
	discardedPrefix = "discarded-"

	// replacesInfix marks a snapshot that replaces all other files, which readers then ignore. It follows
	// the snapshot's usual name. If the replaced files are kept, the name of their directory comes last.
	replacesInfix = ".replaces-"

	disputedName = "disputed" // a marker file: the journal's newest tree differs from its node's (see MarkDisputed)
)

// discardedName returns the file name under which the discarded data of cluster id, up to rev, is kept.
func discardedName(id string, rev int64) string {
	return fmt.Sprintf("%s%.64s-%d", discardedPrefix, filepath.Base(id), rev)
}

// DiscardedPattern returns the glob for the snapshots that SaveDiscarded has written to a directory.
func DiscardedPattern(dir string) string { return filepath.Join(dir, discardedPrefix+"*-*.snap") }

// DiscardedFolderPattern returns the glob for the directory in which SetAside has put the files of the
// cluster with an id. It ends with a slash, so that a shell leaves out the snapshot.
func DiscardedFolderPattern(dir, id string) string {
	return filepath.Join(dir, strings.TrimSuffix(discardedName(id, 0), "0")) + "*/"
}

// SaveDiscarded saves the journal's newest tree in its directory, before the tree of another cluster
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

// MarkDisputed creates a durable marker file, which says that the newest tree in a directory differs
// from the one with which its node continues. The writer has to call SaveDistrusted before it changes
// the journal.
func (d Disk) MarkDisputed(dir string) error {
	return fsenv.ReplaceFile(d.FS(), filepath.Join(dir, disputedName), nil, 0o600)
}

// IsDisputed reports whether MarkDisputed has flagged the journal's newest tree as differing from the
// tree with which its node continues.
func (j *Journal) IsDisputed() (bool, error) {
	_, err := j.disk.FS().Stat(filepath.Join(j.dir, disputedName))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// EndDispute removes the marker file which says that the journal's newest tree differs from its node's:
// see MarkDisputed.
func (j *Journal) EndDispute() error { return j.disk.FS().Remove(filepath.Join(j.dir, disputedName)) }

// SaveDistrusted saves the journal's newest tree as discarded-*.snap, unless that file exists already,
// and returns the path. Unlike SaveDiscarded, it also works if the journal ends before the revision
// given to ExpectRev.
func (j *Journal) SaveDistrusted() (path string, err error) {
	_, id := j.Cluster()
	path = filepath.Join(j.dir, discardedName(id, j.Rev())+".snap")
	if _, err := j.disk.FS().Stat(path); err == nil {
		return path, j.disk.syncDir(j.dir) // an earlier call may have been interrupted before this sync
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

// Replace begins the journal again with a snapshot of any revision, and removes its other snapshots, its
// segments and its durable mark. After a power cut or an error, the journal has either all old files or
// only that snapshot.
func (j *Journal) Replace(h *Head, files iter.Seq2[store.File, error]) error {
	return j.replaceAll("", h, files)
}

// SetAside is like Replace, but moves the old files to a new directory inside the journal's, and returns
// its path. That directory can be read as a journal.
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

// replaceAll saves a snapshot that replaces all files. The old files move to the subdirectory aside, or
// are removed if aside is "".
func (j *Journal) replaceAll(aside string, h *Head, files iter.Seq2[store.File, error]) error {
	j.closeSegment()
	j.clearPending()
	err := j.finishReplace() // complete an earlier replacement that failed halfway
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

// finishReplace completes a replacement, if the directory has a snapshot with replacesInfix in its name.
// It removes or sets aside the replaced files, and then gives the snapshot its usual name.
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

// clearAway durably moves the segments, the snapshots and the durable mark among entries to the
// subdirectory aside. If aside is "", it removes them.
func (j *Journal) clearAway(entries []fs.DirEntry, aside string) error {
	fsys, to := j.disk.FS(), filepath.Join(j.dir, aside)
	// The new snapshot must be durable before the old files go.
	err := errors.Join(j.disk.makeDir(to, j.cfg.Mode), j.disk.syncDir(j.dir))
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
