package journal

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/ha/doozer/store"
)

// Tree is all files of one revision.
type Tree struct {
	Head  *Head
	Files map[string]store.File // keyed by path
}

// LoadSnapshot reads a whole snapshot. Errors: ErrNotWhole if it is damaged, ErrNotJournal if its
// head is.
func LoadSnapshot(path string) (*Tree, error) {
	t, err := Disk{}.loadSnapshot(path, partOfTree{}, nil)
	if err != nil {
		return nil, err
	}
	return t.tree(), nil
}

// loadSnapshot reads the snapshot at path. t is a template without files, which says what to load.
func (d Disk) loadSnapshot(path string, t partOfTree, p Progress) (*partOfTree, error) {
	f, err := d.openFile(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	s, err := NewSnapshotReader(p.Reader(&blockSkipper{src: f}), path)
	if err != nil {
		return nil, err
	}

	t.Head, t.Files, t.places = s.Head, make(map[string]store.File), make(map[string]valuePlace)
	s.borrows, t.from = t.isIndex, &s.sc.last
	for f, err := range s.Files() {
		if err == nil && s.borrows {
			if why := checkFile(f.Path, f.Value, f.Fields); why != nil {
				err = s.sc.frameDamage(s.sc.last.msg, why)
			}
		}
		if isDamage(err) {
			err = notWhole(err)
		}
		if err != nil {
			return nil, err
		}
		if t.selects(f.Path) {
			t.setFile(f)
		}
		if t.isTooLarge() {
			return nil, ErrTooLarge
		}
	}
	return &t, nil
}

// loadTree reads a snapshot in a directory.
func (s *Snapshot) loadTree(empty partOfTree, p Progress) (*partOfTree, error) {
	t, err := s.disk.loadSnapshot(s.Path, empty, p)
	if err != nil {
		return nil, asMissing(err)
	}
	return t, s.checkName(t.Head)
}

func (s *Snapshot) checkName(h *Head) error {
	if h.Rev != s.Rev {
		return fmt.Errorf("%s: %w: it shows revision %d", s.Path, ErrNotJournal, h.Rev)
	}
	return nil
}

// checkWhole returns an error if a snapshot is damaged, incomplete, or has the wrong name.
func (s *Snapshot) checkWhole(p Progress) error {
	_, err := s.loadTree(partOfTree{Selection: Selection{Match: func(string) bool { return false }}}, p)
	return err
}

// fileOf returns the file that a change of the record has set.
func (r *Record) fileOf(c *Change) store.File {
	return store.File{
		Path:    c.Path,
		Value:   c.Value,
		Rev:     cmp.Or(c.Rev, r.Rev),
		Fields:  c.Fields,
		Created: c.Created,
		Writes:  c.Writes,
	}
}

// Match yields the files whose paths match a glob. The order is that of a walk: depth first, and
// names in byte order.
func (t *Tree) Match(g store.Glob) iter.Seq2[store.File, error] {
	paths := make([]string, 0, len(t.Files))
	for path := range t.Files {
		if g.Match(path) {
			paths = append(paths, path)
		}
	}

	slices.SortFunc(paths, ComparePaths)
	return func(yield func(store.File, error) bool) {
		for _, path := range paths {
			if !yield(t.Files[path], nil) {
				return
			}
		}
	}
}

// ComparePaths orders paths as a walk does: "/a/x" before "/a-b".
func ComparePaths(a, b string) int {
	n := min(len(a), len(b))
	for i := range n {
		switch {
		case a[i] == b[i]:
		case a[i] == '/':
			return -1
		case b[i] == '/':
			return 1
		default:
			return int(a[i]) - int(b[i])
		}
	}
	return strings.Compare(a, b)
}

// At returns the tree of a revision. It starts with the newest complete snapshot up to rev, and
// applies the records after it. If something is missing for that, the error is ErrMissing and names
// the nearest available revisions.
func (a *Archive) At(rev int64, p Progress) (*Tree, error) { return a.SelectAt(rev, Selection{}, p) }

// SelectAt returns the selected files of the tree at rev, and keeps no other files in memory. It fails
// as At does, or with ErrTooLarge.
func (a *Archive) SelectAt(rev int64, selection Selection, p Progress) (*Tree, error) {
	t, err := a.loadAt(rev, partOfTree{Selection: selection}, p)
	if err != nil {
		return nil, err
	}
	return t.tree(), nil
}

// loadAt builds the tree of a revision from a snapshot and the records after it. The argument empty is a
// template without files, which says what to load.
func (a *Archive) loadAt(rev int64, empty partOfTree, p Progress) (*partOfTree, error) {
	var failure error
	for _, snap := range slices.Backward(a.Snapshots) {
		if snap.Rev > rev {
			continue
		}
		t, err := snap.loadTree(empty, p)
		if err == nil {
			return a.applyUntil(t, rev, failure, p)
		}
		if !isContentError(err) {
			return nil, err
		}
		failure = errors.Join(failure, err)
	}
	return nil, a.missingError(rev, errors.Join(failure, fmt.Errorf("%w up to it", ErrNoSnapshot)), p)
}

// applyUntil moves t forward to revision rev. lost is the reason why later snapshots could not be
// used.
func (a *Archive) applyUntil(t *partOfTree, rev int64, lost error, p Progress) (*partOfTree, error) {
	if t.Head.Rev == rev {
		return t, nil
	}
	c := &cursor{from: t.Head.Rev + 1, to: rev, progress: p, borrows: t.isIndex}
	t.from = &c.source
	after, touched := t.Head.Rev, touchedPaths{}
	c.yield = func(r *Record, err error) bool {
		if err != nil {
			lost = errors.Join(lost, err)
			return isDamage(err)
		}
		t.applyRecord(r)
		if t.isIndex {
			touched.addRecord(r)
		}
		return !t.isTooLarge()
	}

	switch covered, err := a.readRecords(c); {
	case err != nil && !isContentError(err):
		return nil, err
	case t.isTooLarge():
		return nil, ErrTooLarge
	case covered < rev:
		return nil, a.missingError(rev, errors.Join(lost, err), p)
	}
	t.Head.Rev = rev
	if t.isIndex {
		t.Head.Touched = touched.message(after, rev)
	}
	return t, nil
}

// missingError returns the error for a revision that is not available. why is the cause.
func (a *Archive) missingError(rev int64, why error, p Progress) error {
	spans, err := a.Spans(p)
	if err != nil {
		return err
	}
	err = fmt.Errorf("%s: revision %d is %w%s", a.Dir, rev, ErrMissing, nearestText(spans, rev))
	if why != nil {
		err = fmt.Errorf("%w: %w", err, why)
	}
	return err
}

// nearestText names the available revisions before and after rev.
func nearestText(spans []Span, rev int64) string {
	i := slices.IndexFunc(spans, func(s Span) bool { return s.First > rev })
	switch {
	case len(spans) == 0:
		return ", nor is any other"
	case i < 0:
		return fmt.Sprintf(", the nearest is %d", spans[len(spans)-1].Last)
	case i == 0:
		return fmt.Sprintf(", the nearest is %d", spans[0].First)
	}
	return fmt.Sprintf(", the nearest are %d and %d", spans[i-1].Last, spans[i].First)
}

// Difference is a file that differs between two trees. A missing file has revision 0.
type Difference struct {
	Path   string
	Before store.File
	After  store.File
}

// Differences yields the files that only one tree has, or whose revisions or values differ, in the order
// of a walk.
func Differences(before, after *Tree) iter.Seq[Difference] {
	var paths []string
	for path, f := range before.Files {
		if g, ok := after.Files[path]; !ok || g.Rev != f.Rev || !bytes.Equal(g.Value, f.Value) {
			paths = append(paths, path)
		}
	}

	for path := range after.Files {
		if _, ok := before.Files[path]; !ok {
			paths = append(paths, path)
		}
	}

	slices.SortFunc(paths, ComparePaths)
	return func(yield func(Difference) bool) {
		for _, path := range paths {
			if !yield(Difference{path, before.Files[path], after.Files[path]}) {
				return
			}
		}
	}
}
