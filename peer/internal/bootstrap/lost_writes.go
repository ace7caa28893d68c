package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"os"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// This file lists the writes that an operator's command gives up, for the command's plan.

// maxListedWrites limits how many lost writes a plan lists, so that it fits on the screen with the
// confirmation prompt.
const maxListedWrites = 20

// savedData is a journal or a snapshot.
type savedData struct {
	head     *journal.Head
	ancestry map[string]store.File // the files that record from which clusters the data descends, by path
	// after yields the changes above a revision. It reports errors as journal.Archive.Records does.
	after func(rev int64) iter.Seq2[*journal.Record, error]
	dir   string // the journal's directory; "" for a snapshot, which shows no deletions
}

// isAncestry reports whether package lineage may need a file.
func isAncestry(path string) bool {
	top, _ := ctl.CutTop(path)
	return ctl.Contains(path) && (top == ctl.ID || top == ctl.Origin || top == ctl.Continues || top == ctl.Recovery)
}

// openSaved opens the directory of a journal, or the file of a snapshot.
func openSaved(disk journal.Disk, path string) (*savedData, error) {
	info, err := disk.FS().Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return openSnapshot(disk, path)
	}

	a, err := disk.Read(path)
	if err != nil {
		return nil, err
	}
	rev, err := a.Latest()
	if err != nil {
		return nil, err
	}
	t, err := a.SelectAt(rev, journal.Selection{Match: isAncestry}, nil)
	if err != nil {
		return nil, err
	}
	return &savedData{t.Head, t.Files, recordsAfter(a), path}, nil
}

// recordsAfter returns the function savedData.after for a journal. It adds an error if the journal ends
// with a snapshot that is newer than the last record, as when a backup has just copied the whole tree.
// Archive.Records does not report that gap.
func recordsAfter(a *journal.Archive) func(rev int64) iter.Seq2[*journal.Record, error] {
	return func(rev int64) iter.Seq2[*journal.Record, error] {
		return func(yield func(*journal.Record, error) bool) {
			last := rev
			for r, err := range a.Records(rev+1, math.MaxInt64) {
				if last = max(last, r.GetRev()); !yield(r, err) {
					return
				}
			}
			if n := len(a.Snapshots); n > 0 && a.Snapshots[n-1].Rev > last {
				yield(nil, fmt.Errorf("the changes after revision %d are only in the snapshot of revision %d",
					last, a.Snapshots[n-1].Rev))
			}
		}
	}
}

// openSnapshot opens a snapshot without keeping all its files in memory. The result yields each file as
// a separate record.
func openSnapshot(disk journal.Disk, path string) (*savedData, error) {
	s := &savedData{ancestry: make(map[string]store.File)}
	s.after = func(rev int64) iter.Seq2[*journal.Record, error] {
		return func(yield func(*journal.Record, error) bool) {
			_, err := scanSnapshot(disk, path, func(f store.File) bool {
				change := &journal.Change{Path: f.Path, Fields: f.Fields}
				return f.Rev <= rev || yield(&journal.Record{Rev: f.Rev, Changes: []*journal.Change{change}}, nil)
			})
			if err != nil {
				yield(nil, err)
			}
		}
	}

	var err error
	s.head, err = scanSnapshot(disk, path, func(f store.File) bool {
		if isAncestry(f.Path) {
			s.ancestry[f.Path] = f
		}
		return true
	})
	return s, err
}

// scanSnapshot calls visit for the files of a snapshot, until that returns false.
func scanSnapshot(disk journal.Disk, path string, visit func(store.File) bool) (*journal.Head, error) {
	file, err := disk.FS().OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	r, err := journal.NewSnapshotReader(file, path)
	if err != nil {
		return nil, err
	}
	for f, err := range r.Files() {
		if err != nil || !visit(f) {
			return r.Head, err
		}
	}
	return r.Head, nil
}

// sharedWith returns the last revision that the saved data can have in common with a state. ok is
// false if they are of unrelated clusters, or a restore lies between them.
func (s *savedData) sharedWith(state recovery.State) (rev int64, ok bool) {
	get := func(path string) ([]byte, int64) { return s.ancestry[path].Value, s.ancestry[path].Rev }
	c := lineage.Parse(get)
	tip := lineage.Tip{Root: c.Root, Cluster: c.Place(s.head.Rev).ID, Line: lineage.ParseLine(get)}
	if tip.Cluster == state.Cluster {
		return state.Rev, true
	}
	rev, ok = lineage.Parting(state.Tip(), tip)
	return min(rev, state.Rev), ok
}

// writeList is the clients' writes above a revision.
type writeList struct {
	after   int64
	count   int
	lines   string // one line for each of the first maxListedWrites writes
	unknown error  // the first gap or damage, which may hide further writes
}

// listWrites collects the clients' writes above a revision from journal records.
func listWrites(ctx context.Context, records iter.Seq2[*journal.Record, error], after int64) (writeList, error) {
	l := writeList{after: after}
	for r, err := range records {
		if ctx.Err() != nil {
			return l, context.Cause(ctx)
		}
		if damage, ok := errors.AsType[*journal.Damage](err); !ok || !damage.Cut {
			l.unknown = cmp.Or(l.unknown, err)
		}
		for _, c := range r.GetChanges() {
			// Skip the older files that the first record of a recovered cluster repeats. Also skip the
			// member slots, which the nodes write themselves.
			if cmp.Or(c.Rev, r.Rev) > after && ctl.IsClientsFile(c.Path) && !strings.HasPrefix(c.Path, ctl.Slots+"/") {
				l.add(r, c)
			}
		}
	}
	return l, nil
}

func (l *writeList) add(r *journal.Record, c *journal.Change) {
	if l.count++; l.count > maxListedWrites {
		return
	}
	op := "set"
	if c.Del {
		op = "del"
	}
	l.lines += fmt.Sprintf("  %d %s %s %s", r.Rev, formatTime(r.ChangeTime()), op, c.Path)
	if author := origin.Of(c.Fields).Author; author != "" {
		l.lines += " by " + author
	}
	l.lines += "\n"
}

// describe returns the lines of the list. dir is the journal that has all writes, or "".
func (l writeList) describe(dir string) string {
	text := l.lines
	if more := l.count - maxListedWrites; more > 0 {
		text += fmt.Sprintf("  and %d more\n", more)
	}
	if l.unknown != nil {
		text += fmt.Sprintf("  The list may lack writes: %v\n", l.unknown)
	}
	if l.count > maxListedWrites && dir != "" {
		text += fmt.Sprintf("To list all: doozer-backup log -d %s -clients -from %d\n", dir, l.after+1)
	}
	return text
}

func (l writeList) isEmpty() bool { return l.count == 0 && l.unknown == nil }

// formatTime formats nanoseconds since 1970, or 0 for an unknown time.
func formatTime(at int64) string {
	if at == 0 {
		return "(no time)"
	}
	return time.Unix(0, at).UTC().Format(time.RFC3339)
}

// compareWithBackup returns a text that lists the writes which are in the backup at path, but not in
// state.
func compareWithBackup(ctx context.Context, path string, state recovery.State) (string, error) {
	s, err := openSaved(journal.DiskOf(ctx), path)
	if err != nil {
		return "", fmt.Errorf("cannot read the backup %s: %w", path, err)
	}
	shared, ok := s.sharedWith(state)
	if !ok {
		return "", fmt.Errorf("the backup %s belongs to another cluster, or a restore separates it from the surviving nodes' data", path)
	}
	l, err := listWrites(ctx, s.after(shared), shared)
	if err != nil {
		return "", err
	}

	text := fmt.Sprintf("The backup %s ends at revision %d, from %s.\n", path, s.head.Rev, formatTime(s.head.ChangeTime()))
	switch {
	case !l.isEmpty():
		text += "Warning: it has later writes, which this command gives up:\n" + l.describe(s.dir) +
			"To keep them, restore it instead: doozer help doc/recover.md#restore-from-a-backup\n"
	case s.head.Rev < shared:
		text += "It is older than the survivors, so it does not show what is lost.\n"
	default:
		text += "It has no write that the survivors lack.\n"
	}
	if s.dir == "" && s.head.Rev > shared {
		text += "A snapshot shows no deletions.\n"
	}
	return text, nil
}

// describeBackup returns the part of a forced quorum's plan about the backup.
func (op Operator) describeBackup(ctx context.Context, state recovery.State) (string, error) {
	if op.Backup != "" {
		return compareWithBackup(ctx, op.Backup, state)
	}
	const advice = "No backup was compared. To see which writes it has beyond the survivors, copy it here, and give -backup.\n"
	if _, err := journal.DiskOf(ctx).FS().Stat(op.UsualBackup); op.UsualBackup == "" || err != nil {
		return advice, nil
	}
	text, err := compareWithBackup(ctx, op.UsualBackup, state)
	if err != nil {
		return fmt.Sprintf("Warning: %v.\n%s", err, advice), ctx.Err()
	}
	return text, nil
}

// describeGivenUp returns a text that lists the writes which the node loses by joining another cluster.
// A journal that cannot be read is no reason to refuse, since the node may have to follow for that very
// reason.
func (op Operator) describeGivenUp(ctx context.Context, own, other recovery.State) (string, error) {
	shared, related := lineage.Parting(own.Tip(), other.Tip())
	if !related {
		return "The clusters have no history in common, so the node gives up all its files.\n", nil
	}
	dir := op.Config.Recover
	a, err := journal.DiskOf(ctx).Read(dir)
	if err != nil {
		return fmt.Sprintf("Its writes after revision %d cannot be listed: %v\n", shared, err), nil
	}
	l, err := listWrites(ctx, recordsAfter(a)(shared), shared)
	if err != nil {
		return "", err
	}

	text := fmt.Sprintf("Both clusters have the changes up to revision %d. ", shared)
	if l.isEmpty() {
		text += "Its journal has no later write of a client.\n"
	} else {
		text += "The node gives up these writes:\n" + l.describe("")
	}
	return text + fmt.Sprintf("Afterwards, this lists all, with any that come meanwhile: "+
		"doozer-backup log -d %s -clients -from %d\n", journal.DiscardedFolderPattern(dir, a.LatestID()), shared+1), nil
}
