package history

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"path"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
)

// Patch is a change with the states of its file before and after. Only Value and Rev are set in these
// states.
type Patch struct {
	Entry         proto.LogEntry
	Before, After undo.File
}

// plannedPatch is a Patch with the revisions at which its two states still have to be read. A revision
// of 0 means that the state is known already.
type plannedPatch struct {
	Patch
	beforeAt, afterAt int64
	err               error
}

// planPatches decides which file states have to be read. It takes them from the log entries where it
// can, because each revision that is read from a journal costs a pass over a snapshot. isUnbroken says
// that the files had no other changes between the entries. Then all files' initial states can be read at
// one revision, just before the oldest entry.
func planPatches(entries []proto.LogEntry, isUnbroken bool) []plannedPatch {
	plans := make([]plannedPatch, len(entries))
	latest := make(map[string]*plannedPatch)
	for i, e := range slices.Backward(entries) {
		p := &plans[i]
		p.Entry = e
		switch {
		case e.Op == "del":
		case e.Detail != nil && len(e.Detail.Value) == e.Len:
			p.After = undo.File{Value: e.Detail.Value, Rev: e.Rev}
		default:
			p.afterAt = e.Rev
		}

		switch older := latest[e.Path]; {
		case !isUnbroken:
			p.beforeAt = e.Rev - 1
		case older != nil:
			p.Before, p.beforeAt = older.After, older.afterAt
		default:
			p.beforeAt = entries[len(entries)-1].Rev - 1
		}
		latest[e.Path] = p
	}
	return plans
}

// readTogether is how many patches are read at once. It leaves room for other clients in the queue
// of a node's journal.
const readTogether = 8

// Patches yields a Patch for each wanted entry. wanted must be a subsequence of page.Changes, and f the
// filter with which the page was read. An error concerns only its own patch, and is client.ErrTooLate if
// no node has one of the states.
func (n *Nodes) Patches(
	ctx context.Context, page *proto.LogPage, f proto.LogFilter, wanted []proto.LogEntry,
) iter.Seq2[Patch, error] {
	return func(yield func(Patch, error) bool) {
		all := planPatches(page.Changes, f.User == "" && page.Missing == nil)
		plans := all[:0]
		for _, p := range all {
			if i := len(plans); i < len(wanted) && p.Entry == wanted[i] {
				plans = append(plans, p)
			}
		}
		dirs := findSharedDirs(plans)
		for lot := range slices.Chunk(plans, readTogether) {
			for _, p := range lot {
				if dir, ok := dirs[p.beforeAt]; ok {
					// Reading the directory makes the node cache it from its journal, which speeds up the
					// reads of its files. An error is ignored here, because those reads report it.
					_, _ = n.readFile(ctx, dir, p.beforeAt)
					delete(dirs, p.beforeAt)
				}
			}
			_ = undo.ForEach(len(lot), func(i int) error {
				lot[i].err = n.readStates(ctx, &lot[i])
				return nil
			})

			for _, p := range lot {
				if !yield(p.Patch, p.err) {
					return
				}
			}
			clear(lot) // frees the values
		}
	}
}

// findSharedDirs returns, for each revision at which the earlier states of several files have to be
// read, the deepest directory that contains all these files.
func findSharedDirs(plans []plannedPatch) map[int64]string {
	first, dirs := make(map[int64]string), make(map[int64]string)
	for _, p := range plans {
		first[p.beforeAt] = cmp.Or(first[p.beforeAt], p.Entry.Path)
		dir := cmp.Or(dirs[p.beforeAt], first[p.beforeAt])
		for len(dir) > 1 && !undo.Contains(dir, p.Entry.Path) {
			dir = path.Dir(dir)
			dirs[p.beforeAt] = dir
		}
	}
	delete(dirs, 0)
	return dirs
}

// readStates reads a file's states before and after a change, as far as p does not have them yet.
func (n *Nodes) readStates(ctx context.Context, p *plannedPatch) (err error) {
	if p.beforeAt > 0 {
		p.Before, err = n.readFile(ctx, p.Entry.Path, p.beforeAt)
	}
	if errors.Is(err, client.ErrTooLate) && p.beforeAt < p.Entry.Rev-1 { // a log can begin before its first snapshot
		p.Before, err = n.readFile(ctx, p.Entry.Path, p.Entry.Rev-1)
	}
	if err == nil && p.afterAt > 0 {
		p.After, err = n.readFile(ctx, p.Entry.Path, p.afterAt)
	}
	return err
}

// readFile returns the state of a file at a revision. A directory counts as no file.
func (n *Nodes) readFile(ctx context.Context, path string, at int64) (undo.File, error) {
	return Ask(ctx, n, func(c *client.Client) (undo.File, error) {
		value, rev, err := c.Get(ctx, path, append(slices.Clip(n.Options), client.Past(at))...)
		if errors.Is(err, client.ErrIsDir) || errors.Is(err, client.ErrNotDir) {
			return undo.File{}, nil
		}
		return undo.File{Value: value, Rev: rev}, err
	})
}
