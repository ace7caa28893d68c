package client

import (
	"bytes"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client/internal/conn"
)

// A View is the files that match a glob, as of one revision. It never changes, and any number of
// goroutines can use it. Do not modify its values.
type View struct {
	rev     int64
	readRev int64 // the revision at which all files were last read
	files   fileList
	cluster *conn.Cluster // the cluster that rev is from
	pastRev int64         // the highest revision of the mirror's views from earlier clusters, or 0

	readCount int // the value of Mirror.readCount when all files were last read

	saved time.Time // when the saved copy was last known to be current; zero if the view is from a node
	root  string    // the cluster's id before any recovery; set only with a saved copy
	value any       // the result of a CheckedMirror's check

	forbidden error // the node's refusal, if the view is empty because a rule forbids the glob

	mirror *Mirror // the mirror that has the view, or nil

	// The node was asked, and has said that all changes of the glob's files up to rev are durable.
	onDisk bool
}

// Saved reports whether the view is from the saved copy (see [Client.WithCopy]), and not from a
// node. If so, its files may be old: they were current at the time confirmed.
func (v *View) Saved() (confirmed time.Time, ok bool) { return v.saved, !v.saved.IsZero() }

// Forbidden returns an error that matches [ErrPermission] if the view is empty because a rule forbids the
// mirror's whole glob, and otherwise nil. A rule that forbids only some files just hides them.
func (v *View) Forbidden() error { return v.forbidden }

// asNextOf prepares v to follow old in a mirror, and returns v. It carries over the highest revision
// from earlier clusters, so that v counts as newer even if its cluster has lower revisions.
func (v *View) asNextOf(old *View) *View {
	if v.pastRev = old.pastRev; v.cluster != old.cluster {
		v.pastRev = max(v.pastRev, old.rev)
	}
	return v
}

// isNewer reports whether the view is newer than the one of revision rev, which may be from an
// earlier cluster.
func (v *View) isNewer(rev int64) bool { return v.rev > rev || v.rev < rev && rev <= v.pastRev }

// Rev returns the revision of the last change in the view, or the revision at which it was read.
func (v *View) Rev() int64 { return v.rev }

// ReadRev returns the revision at which the mirror last read all files, or 0 for a saved copy. A
// mirror reads them again when its user may read other files than before. So two views with the same
// ReadRev are subject to the same rules.
func (v *View) ReadRev() int64 { return v.readRev }

// readOption makes a read return the state that the view shows.
func (v *View) readOption() ReadOption { return ReadOption{rev: v.rev, at: true, from: v.cluster} }

// Len returns the number of files.
func (v *View) Len() int { return v.files.n }

// Get returns a file. ok is false if there is no such file. A path without a leading slash is relative to
// the directory of the mirror's glob: "pay" is /flags/pay in a mirror of /flags/**.
func (v *View) Get(path string) (File, bool) {
	path = v.fullPath(path)
	f, ok := v.find(path)
	if !ok {
		v.mirror.checkCovered(path)
	}
	return f, ok
}

// find is Get for a path that need not match the glob.
func (v *View) find(path string) (File, bool) {
	if f := v.files.find(path); f != nil {
		return *f, true
	}
	return File{}, false
}

// All returns the files depth first and in byte order of the names, like [Client.Walk].
func (v *View) All() iter.Seq[File] { return v.files.from("") }

// comparePaths orders paths as a walk does: the entries of a directory come before the names that
// follow the directory's.
func comparePaths(a, b string) int {
	n := 0
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	a, b = a[n:], b[n:]
	switch {
	case a != "" && b != "" && a[0] == '/':
		return -1
	case a != "" && b != "" && b[0] == '/':
		return 1
	}
	return strings.Compare(a, b)
}

// withChanges returns a view with the changes applied, in order. It shares most of its files with
// the old one.
func (v *View) withChanges(changes []Event) *View {
	sorted := make([]fileChange, 0, len(changes))
	for i := range slices.Backward(changes) { // the latest change of a path comes first, and survives CompactFunc
		sorted = append(sorted, fileChange{changes[i].Path, changes[i].newFile()})
	}
	slices.SortStableFunc(sorted, func(a, b fileChange) int { return comparePaths(a.path, b.path) })
	sorted = slices.CompactFunc(sorted, func(a, b fileChange) bool { return a.path == b.path })
	return &View{
		rev: changes[len(changes)-1].Rev, readRev: v.readRev, files: v.files.withChanges(sorted),
		cluster: v.cluster, pastRev: v.pastRev, root: v.root, readCount: v.readCount,
	}
}

// newFile returns the file after a change, or nil after a deletion.
func (ev *Event) newFile() *File {
	if ev.Del {
		return nil
	}
	return &File{Path: ev.Path, Value: ev.Value, Rev: ev.Rev, Fields: ev.Fields, Since: ev.Since, instance: ev.instance}
}

// ChangesSince returns the differences from an older view of the same files, in the order of a
// walk. All but the last have More set. Between views of one [Mirror] that takes little more time
// for many files than for few.
func (v *View) ChangesSince(old *View) (changes []Event) {
	for a, b := range pairsThatDiffer(&old.files, &v.files) {
		switch {
		case b == nil:
			changes = append(changes, Event{Path: a.Path, Rev: v.rev, Del: true})
		// Compare the values too, because different clusters may use the same revisions.
		case a == nil || a.Rev != b.Rev || !bytes.Equal(a.Value, b.Value):
			changes = append(changes, setEvent(*b))
		}
	}
	for i := range len(changes) - 1 {
		changes[i].More = true
	}
	return changes
}

func setEvent(f File) Event {
	at, author := f.Origin()
	return Event{Path: f.Path, Value: f.Value, Rev: f.Rev, Time: at, Author: author, Fields: f.Fields, Since: f.Since}
}

// namesIn returns the names in the directory at path.
func (v *View) namesIn(path string) (names []string) {
	prefix := path + "/"
	for f := range v.files.from(prefix) {
		if !strings.HasPrefix(f.Path, prefix) {
			break
		}
		name, _, _ := strings.Cut(f.Path[len(prefix):], "/")
		if n := len(names); n == 0 || names[n-1] != name {
			names = append(names, name)
		}
	}
	return names
}
