package past

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/store"
)

// LastChange returns the revision of the latest change of the files at or below a path that a user
// may read. That can be a deletion, which only the history or the journal still has. Errors: those
// of Parts, rights.ErrDenied, and store.ErrNoEnt if there are no such files, and no deletion is
// known.
func (r *Reader) LastChange(ctx context.Context, path string, who *rights.User) (int64, error) {
	v := r.store.View()
	s, err := newSubtree(path, who)
	if err == nil {
		err = visible.New(ctx, v, who).CheckPath(path)
	}
	if err != nil {
		return 0, err
	}

	files, last := s.count(ctx, Part{View: v})
	last = max(last, s.lastInHistory(ctx, v, last))
	if last > firstRev(v) || ctx.Err() != nil {
		return last, ctx.Err()
	}

	search := deletionSearch{reader: r, subtree: s, path: path, files: files, lost: lineage.LostIn(v)}
	last, err = search.lastInJournal(ctx, last, firstRev(v))
	if err != nil {
		return 0, err
	}
	if last == 0 {
		return 0, store.ErrNoEnt
	}

	missed, err := search.hadOtherFiles(ctx, last)
	if missed {
		err = r.tooLate(search.moment(), "the journal lacks changes of that time")
	}
	return last, err
}

// deletionSearch looks for deletions in a subtree that are older than the history.
type deletionSearch struct {
	reader  *Reader
	subtree subtree
	path    string
	files   int // the number of files that the subtree has now
	lost    ctl.LostRevs
}

// moment returns the phrase by which error messages name the revision that the search looks for.
func (s deletionSearch) moment() string { return "the last change of " + s.path }

// lastInJournal returns the revision of the latest change in (after, upTo] that the user can see. If
// there is none, it returns the argument after.
func (s deletionSearch) lastInJournal(ctx context.Context, after, upTo int64) (int64, error) {
	for s.reader.journal != nil && upTo > after {
		var changed int64
		err := s.reader.askJournal(ctx, s.moment(), func(ctx context.Context) (err error) {
			changed, err = s.reader.journal.LastChange(ctx, AreaOf(s.path), after, upTo)
			return err
		})
		if err != nil || changed == 0 {
			return after, err
		}
		if s.lost.Has(changed) {
			upTo = s.lost.LastKept(changed)
			continue
		}

		// The journal's change is a deletion, a change of hidden files, or a write whose deletion the
		// journal lacks. It is the result only if a visible file has been deleted at or after its
		// revision.
		had, err := s.hadOtherFiles(ctx, changed-1)
		if err == nil && !had {
			had, err = s.hadOtherFiles(ctx, changed)
		}
		if err != nil || had {
			return changed, err
		}
		upTo = changed - 1
	}
	return after, nil
}

// hadOtherFiles reports whether the subtree at rev had files that were deleted later. The caller ensures
// that no present file is newer than rev, so comparing the numbers of files is enough.
func (s deletionSearch) hadOtherFiles(ctx context.Context, rev int64) (bool, error) {
	had := 0
	for then, err := range s.reader.Parts(ctx, s.lost.LastKept(rev), s.path) {
		if err != nil {
			return false, err
		}
		n, _ := s.subtree.count(ctx, then)
		had += n
		if had > s.files {
			break
		}
	}
	return had != s.files, ctx.Err()
}

// subtree is the files at or below a path that a user may read.
type subtree struct {
	globs [2]store.Glob
	who   *rights.User
}

func newSubtree(path string, who *rights.User) (subtree, error) {
	if err := store.CheckPath(path); err != nil {
		return subtree{}, err
	}
	at, err := store.CompileGlob(path)
	below, belowErr := store.CompileGlob(strings.TrimSuffix(path, "/") + "/**")
	if err = errors.Join(err, belowErr); err != nil {
		return subtree{}, fmt.Errorf("%s: %w", path, err)
	}
	return subtree{[2]store.Glob{at, below}, who}, nil
}

// count returns the number of the files in a part, and their highest revision.
func (s subtree) count(ctx context.Context, p Part) (files int, last int64) {
	for _, g := range s.globs {
		p.Search(ctx, s.who, g, func(f *store.File) bool {
			files, last = files+1, max(last, f.Rev)
			return ctx.Err() == nil
		})
	}
	return files, last
}

// scanBatch is how many changes of the history are examined between two checks for cancellation.
const scanBatch = 4096

// lastInHistory returns the revision of the subtree's latest change in the history of v. If no change is
// newer than the revision after, the result is an older change's revision, or 0.
func (s subtree) lastInHistory(ctx context.Context, v store.View, after int64) (last int64) {
	for _, g := range s.globs {
		if _, isFile := g.Path(); !isFile {
			if rev, ok := s.lastOfFew(v, g); ok {
				last = max(last, rev)
				continue
			}
		}
		for before := v.Applied() + 1; before > max(after, last)+1 && ctx.Err() == nil; {
			log := visible.New(ctx, v, s.who).Log(g, store.Glob{}, before, 1, scanBatch)
			if len(log.Events) > 0 {
				last = max(last, log.Events[0].Seqn)
			}
			before = log.Next
		}
	}
	return last
}

// lastOfFew returns the revision of the latest visible change of a match of g in the history of v, or 0. ok
// is false unless the glob has few changes: see store.View.FewChanges.
func (s subtree) lastOfFew(v store.View, g store.Glob) (rev int64, ok bool) {
	events, ok := v.FewChanges(g, v.Applied()+1)
	for _, ev := range events {
		if s.who.Lists(ev.Path) {
			return ev.Seqn, true
		}
	}
	return 0, ok
}
