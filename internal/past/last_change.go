package past

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ha/doozer/internal/lineage"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/sight"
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
		err = sight.New(ctx, v, who).CheckPath(path)
	}
	if err != nil {
		return 0, err
	}

	files, last := s.count(ctx, Part{View: v})
	last = max(last, s.lastInHistory(ctx, v, last))
	if last > firstRev(v) || ctx.Err() != nil {
		return last, ctx.Err()
	}

	lost := lineage.LostIn(v)

	// hadOthers reports whether files of a revision were deleted later. No file is newer than it.
	hadOthers := func(rev int64) (bool, error) {
		had := 0
		for then, err := range r.Parts(ctx, lost.LastKept(rev), path) {
			if err != nil {
				return false, err
			}
			n, _ := s.count(ctx, then)
			if had += n; had > files {
				break
			}
		}
		return had != files, ctx.Err()
	}

	moment := "the last change of " + path
	for upTo := firstRev(v); r.journal != nil && upTo > last; {
		var changed int64
		err := r.askJournal(ctx, moment, func(ctx context.Context) (err error) {
			changed, err = r.journal.LastChange(ctx, AreaOf(path), last, upTo)
			return err
		})
		if err != nil {
			return 0, err
		}
		if changed == 0 {
			break
		}
		if lost.Has(changed) {
			upTo = lost.LastKept(changed)
			continue
		}

		// It is a deletion, a change of hidden files, or a write whose deletion the journal lacks.
		visible, err := hadOthers(changed - 1)
		if err == nil && !visible {
			visible, err = hadOthers(changed)
		}
		if err != nil {
			return 0, err
		}
		if visible {
			last = changed
		}
		upTo = changed - 1
	}
	if last == 0 {
		return 0, store.ErrNoEnt
	}

	missed, err := hadOthers(last)
	if missed {
		err = r.tooLate(moment, "the journal lacks changes of that time")
	}
	return last, err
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

// scanBatch is how many changes of the history are examined between two looks at the context.
const scanBatch = 4096

// lastInHistory returns the latest change after a revision that the history of a view has, or 0.
func (s subtree) lastInHistory(ctx context.Context, v store.View, after int64) (last int64) {
	for _, g := range s.globs {
		for before := v.Applied() + 1; before > max(after, last)+1 && ctx.Err() == nil; {
			log := sight.New(ctx, v, s.who).Log(g, store.Glob{}, before, 1, scanBatch)
			if len(log.Events) > 0 {
				last = max(last, log.Events[0].Seqn)
			}
			before = log.Next
		}
	}
	return last
}
