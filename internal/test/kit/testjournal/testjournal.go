// Package testjournal writes small journals with known content, for tests.
package testjournal

import (
	"log/slog"
	"path/filepath"
	"time"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// noon is when revision 100 of the tests' journals was heard of; the others as many seconds later
// as their numbers are above that.
var noon = time.Date(2026, 10, 1, 12, 0, 0, 0, time.UTC)

// HeardOf returns the time of a revision in these journals, in nanoseconds since 1970.
func HeardOf(rev int64) int64 { return noon.Add(time.Duration(rev-100) * time.Second).UnixNano() }

// MakeAll makes three journals in dir. good and gap begin with a snapshot of revision 100, and have
// changes up to 120 in two segments. In gap, the changes up to 200 are missing, and there are
// changes up to 220. who has a change whose author is known.
func MakeAll(dir string) error {
	if err := makeJournalOfAuthor(filepath.Join(dir, "who")); err != nil {
		return err
	}
	if err := Make(filepath.Join(dir, "good"), false); err != nil {
		return err
	}
	return Make(filepath.Join(dir, "gap"), true)
}

func makeJournalOfAuthor(dir string) error {
	w, err := NewMaker(dir)
	if err != nil {
		return err
	}
	defer w.Close()
	w.BeginWith(100)
	w.put(105, &journal.Change{Path: "/new", Value: nil})
	from := origin.Origin{Time: noon.Add(9500 * time.Millisecond), Author: "web@10.0.0.7"}
	w.put(110, &journal.Change{Path: "/new", Value: []byte("two"), Fields: from.AppendFields(nil)})
	return w.Err
}

// Make writes the journal good of MakeAll to a folder, or the journal gap.
func Make(dir string, gap bool) error {
	w, err := NewMaker(dir)
	if err != nil {
		return err
	}
	defer w.Close()

	w.BeginWith(100, file("/a/x", "in a directory", 70), file("/a-b", "next to it", 60), file("/bin", "\xff\x00", 50),
		file("/config/host", "localhost", 21), file("/config/port", "5432", 22), file("/ctl/name", "local", 1))
	w.put(105, &journal.Change{Path: "/config/host", Value: []byte("<example>")})
	w.put(108, &journal.Change{Path: "/config/port", Del: true})
	w.Rotate()
	w.put(110, &journal.Change{Path: "/new", Value: nil})
	w.put(120, &journal.Change{Path: "/new", Value: []byte("two\nlines")})
	if gap {
		w.BeginWith(200, file("/after", "the gap", 190))
		w.put(220, &journal.Change{Path: "/after", Value: []byte("more")})
	}
	return w.Err
}

func file(path, value string, rev int64) store.File {
	return store.File{Path: path, Value: []byte(value), Rev: rev}
}

// Maker writes a journal up to the first error.
type Maker struct {
	*journal.Journal
	dir string
	Err error // the first one
}

// NewMaker opens the journal in a folder.
func NewMaker(dir string) (*Maker, error) {
	j, err := journal.Open(dir, journal.Config{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, err
	}
	return &Maker{Journal: j, dir: dir}, nil
}

func (w *Maker) do(act func() error) {
	if w.Err == nil {
		w.Err = act()
	}
}

// BeginWith begins a part of the journal with a snapshot of these files.
func (w *Maker) BeginWith(rev int64, fs ...store.File) {
	w.do(func() error { return w.Begin("local", "ID", rev) })
	h := &journal.Head{Cluster: "local", Id: "ID", Rev: rev, Time: HeardOf(rev)}
	w.do(func() error {
		return journal.SaveSnapshot(journal.SnapshotPath(w.dir, rev), h, func(yield func(store.File, error) bool) {
			for _, f := range fs {
				if !yield(f, nil) {
					return
				}
			}
		})
	})
	w.Keep()
}

func (w *Maker) put(rev int64, c *journal.Change) {
	w.do(func() error {
		return w.Append(&journal.Record{Rev: rev, Time: HeardOf(rev), Changes: []*journal.Change{c}})
	})
	w.do(w.Commit)
}
