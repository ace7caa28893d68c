package main

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/ha/doozer/journal"
)

func listVerb() verb {
	return verb{
		name: "list", args: "-d DIR",
		brief:   "print the files of a journal",
		journal: true, json: true,
		help: `Prints each snapshot and segment of a journal: its revisions, the time of the
last one (- if unknown), its size in bytes, and its name.

    $ doozer-backup list -d /var/lib/doozer
    snapshot  20      2026-10-01T12:00:00Z  512  0000000000000020.snap
    segment   20..80  2026-10-01T18:30:00Z  921  00000001-0000000000000020.seg
    gap       80..95  -                     -    -

- "gap" is a recorded range of missing changes. "doozer-backup verify" finds
  damage.
- "id" identifies a node's journal.
`,
		run: listJournal,
	}
}

func listJournal(_ context.Context, e *env, _ []string) error {
	a, err := e.openArchive()
	if err != nil {
		return err
	}
	entries, err := listEntries(a)
	if err != nil {
		return err
	}
	if id, err := journal.ReadID(e.dir); err == nil {
		entries = slices.Insert(entries, 0, entry{Kind: "id", Journal: id})
	}

	table := tabwriter.NewWriter(e.out, 0, 0, 2, ' ', 0)
	for _, n := range entries {
		if e.json {
			e.printItem(n, "")
			continue
		}
		revs, size := cmp.Or(n.Journal, fmt.Sprint(n.Rev)), "-"
		if n.After != nil {
			revs = fmt.Sprintf("%d..%d", *n.After, n.Rev)
		}
		if n.File != "" {
			size = fmt.Sprint(n.Bytes)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", n.Kind, revs, cmp.Or(n.Time, "-"), size, cmp.Or(n.File, "-"))
	}
	return table.Flush()
}

// entry is one line in the output of the verb list: a snapshot, a segment, a gap, or the journal's ID.
type entry struct {
	Kind string `json:"kind"`
	// After is the revision after which a segment or gap begins. It is nil for other kinds.
	After   *int64 `json:"after,omitempty"`
	Rev     int64  `json:"rev,omitzero"`
	Time    string `json:"time,omitempty"`
	Bytes   int64  `json:"bytes,omitempty"`
	File    string `json:"file,omitempty"`
	Journal string `json:"journal,omitempty"` // the journal's ID; set only if Kind is "id"
	Cluster string `json:"cluster,omitempty"`
	ID      string `json:"id,omitempty"`
}

// listEntries returns the files and gaps of a journal, sorted by revision.
func listEntries(a *journal.Archive) ([]entry, error) {
	entries, err := listSegments(a)
	for _, s := range a.Snapshots {
		n := entry{Kind: "snapshot", Rev: s.Rev, Bytes: s.Size, File: filepath.Base(s.Path)}
		if h, err := s.Head(); err == nil {
			n.Time, n.Cluster, n.ID = listTime(recordTime(h.ChangeTime())), h.Cluster, h.Id
		}
		entries = append(entries, n)
	}

	begin := func(n entry) int64 { return *cmp.Or(n.After, &n.Rev) }
	kinds := []string{"snapshot", "gap", "segment"} // the order of entries that begin at the same revision
	slices.SortStableFunc(entries, func(n, m entry) int {
		return cmp.Or(cmp.Compare(begin(n), begin(m)), slices.Index(kinds, n.Kind)-slices.Index(kinds, m.Kind))
	})
	return entries, err
}

func listSegments(a *journal.Archive) (entries []entry, err error) {
	known := make([]*journal.Head, len(a.Segments)+1) // each segment's header, or nil if unreadable
	for i := range a.Segments {
		if h, err := a.Segments[i].Head(); err == nil {
			known[i] = h
		}
	}

	for i, s := range a.Segments {
		if n := len(entries); n > 0 && known[i].GetGap() && s.After > entries[n-1].Rev {
			entries = append(entries, entry{Kind: "gap", After: new(entries[n-1].Rev), Rev: s.After})
		}

		// The header of the next segment usually says where this segment ends, which saves reading its
		// changes.
		next := known[i+1]
		rev, at := next.GetRev(), recordTime(next.ChangeTime())
		if next == nil || next.Gap || rev != s.UpTo {
			if rev, at, err = s.End(); err != nil {
				return nil, err
			}
		}
		entries = append(entries, entry{Kind: "segment", After: new(s.After), Rev: rev, Time: listTime(at),
			Bytes: s.Size, File: filepath.Base(s.Path), Cluster: known[i].GetCluster(), ID: known[i].GetId()})
	}
	return entries, nil
}

// listTime formats a time, and returns "" for an unknown one.
func listTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return showTime(t)
}
