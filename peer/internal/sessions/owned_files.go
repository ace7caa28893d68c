package sessions

import (
	"cmp"
	"errors"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// ownerIndex finds the files that name a session as their owner. The first update reads all files
// that match its glob, and each later one only the changes since then. So the end of a session
// costs nothing for the files of the others.
type ownerIndex struct {
	glob    string
	watch   *store.Watch // watches glob; nil until the files are read
	readTo  int64        // the revision at which all files were read
	byOwner map[string][]ownedFile
	kept    int // files in byOwner after it was last compacted
	changes int // changes seen since the last compaction
}

// ownedFile is a file as of one revision. It is outdated once the file has another revision or is
// deleted.
type ownedFile struct {
	path string
	rev  int64
}

func (f ownedFile) isOutdated(v store.View) bool {
	_, rev := v.Get(f.path)
	return rev != f.rev
}

// update applies the pending changes to the index. It reads all files on the first call, and if the
// watch has fallen too far behind.
func (x *ownerIndex) update(st *store.Store) error {
	for x.watch != nil {
		events, err := x.watch.Next(nil, maxEnding)
		if errors.Is(err, store.ErrTooLate) {
			x.close()
			break
		}
		if err != nil || len(events) == 0 {
			return err
		}
		for _, ev := range events {
			if ev.Seqn > x.readTo {
				x.noteChange(ev.Path, ev.Value, ev.Rev)
			}
		}
		if x.changes > x.kept+maxOutdated {
			x.compact(st.View())
		}
	}
	return x.readAll(st)
}

// readAll begins to watch the files, and reads them.
func (x *ownerIndex) readAll(st *store.Store) (err error) {
	g := store.MustCompileGlob(x.glob)
	if x.watch, err = st.Watch(g, 0); err != nil {
		return err
	}

	v := st.View()
	x.readTo, x.byOwner = v.Applied(), make(map[string][]ownedFile)
	v.Walk(g, func(path string, owner []byte, rev int64) bool {
		x.noteChange(path, owner, rev)
		return true
	})

	for _, files := range x.byOwner {
		slices.SortStableFunc(files, func(a, b ownedFile) int { return cmp.Compare(a.rev, b.rev) })
	}
	x.kept, x.changes = x.changes, 0
	return nil
}

func (x *ownerIndex) close() {
	if x.watch != nil {
		x.watch.Close()
	}
	*x = ownerIndex{glob: x.glob}
}

// noteChange notes the content of a file; rev is store.Missing if it was deleted. A content that cannot
// be the name of a session is not indexed.
func (x *ownerIndex) noteChange(path string, owner []byte, rev int64) {
	x.changes++
	if rev == store.Missing || len(owner) > store.MaxPath {
		return
	}
	if _, limited := ctl.ParseLifetime(string(owner)); !limited {
		x.byOwner[string(owner)] = append(x.byOwner[string(owner)], ownedFile{path, rev})
	}
}

// compact drops the outdated entries. It runs once the number of changes exceeds the number of files
// plus maxOutdated. So memory is proportional to the number of files, and time to the number of changes.
func (x *ownerIndex) compact(v store.View) {
	all := x.byOwner
	x.byOwner, x.kept, x.changes = make(map[string][]ownedFile), 0, 0
	for owner, files := range all {
		var now []ownedFile
		for _, f := range files {
			if !f.isOutdated(v) {
				now = append(now, f)
			}
		}
		if now != nil {
			x.byOwner[owner] = now
			x.kept += len(now)
		}
	}
}

// filesOf returns the files of the session owner, the oldest first. The first file is current in v, but
// later ones may have been changed or deleted. v must not be older than the index's last update.
func (x *ownerIndex) filesOf(v store.View, owner string) []ownedFile {
	files := x.byOwner[owner]
	for len(files) > 0 && files[0].isOutdated(v) {
		files = files[1:]
	}
	if len(files) == 0 {
		delete(x.byOwner, owner)
		return nil
	}
	x.byOwner[owner] = files
	return files
}
