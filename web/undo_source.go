package web

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"net/http"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// maxPlanned limits the files in an undo plan's present state, and in its target state. Larger plans
// need the CLI. A plan shares its values with the store, so this bounds its memory: see ofPlan.
const maxPlanned = 100_000

// undoSource lets the planner read this node's store as the sender of a request sees it.
type undoSource struct {
	rq   *request
	last int64 // last caches the result of LastChange. One value is enough, since the planner asks about a single path.
}

// view returns the state of a revision for reads of a path or a glob, if check allows them.
func (s *undoSource) view(path string, at int64, check func(visible.View) error) (visible.View, error) {
	all := s.rq.cfg.Store.View()
	err := cmp.Or(s.rq.ctx.Err(), check(s.rq.visible(all)))
	if err == nil {
		all, err = s.rq.pastView(path, at, time.Time{}, false)
	}
	return s.rq.visible(all).EndingWith(s.rq.ctx), err
}

// RevOf implements undo.Source.
func (s *undoSource) RevOf(_ context.Context, path string, at int64) (int64, error) {
	if at == 0 { // No file exists at revision 0.
		return store.Missing, nil
	}
	v, err := s.view(path, at, func(v visible.View) error { return v.CheckPath(path) })
	if err != nil {
		return 0, err
	}
	_, rev := v.Get(path)
	return rev, searchError(v, nil)
}

// ListsSessions implements undo.Source. It returns false, since reading sessions one by one from the
// local store is cheap.
func (s *undoSource) ListsSessions(context.Context) bool { return false }

// Files implements undo.Source.
func (s *undoSource) Files(_ context.Context, glob string, at int64) (undo.Tree, error) {
	g, err := store.CompileGlob(glob)
	if err != nil {
		return nil, err
	}
	v, err := s.view(glob, at, func(v visible.View) error { return v.CheckGlob(g) })
	if err != nil {
		return nil, err
	}

	t := make(undo.Tree)
	v.Search(store.Search{Glob: g}, func(f *store.File) bool {
		t[f.Path] = undo.File{Value: f.Value, Rev: f.Rev, Created: f.Created, Fields: f.Fields}
		return len(t) <= maxPlanned
	})
	if len(t) > maxPlanned {
		return nil, tooManyFiles()
	}
	return t, searchError(v, nil)
}

func tooManyFiles() error {
	return otherError(http.StatusRequestEntityTooLarge,
		fmt.Sprintf("there are more than %d files: choose a smaller directory, or use doozer undo, cp, mv or export", maxPlanned))
}

// Log implements undo.Source. It need not wait until the changes are durable, because the planner reads
// the current files afterwards, and that read waits.
func (s *undoSource) Log(ctx context.Context, root string, f proto.LogFilter) (*proto.LogPage, error) {
	if f.Skip > maxPlanned { // A single revision has more changes than a plan may have.
		return nil, tooManyFiles()
	}
	return s.rq.cfg.Past.Log(ctx, past.LogQuery{Path: root, LogFilter: f}, s.rq.who.User())
}

// LastChange implements undo.Source.
func (s *undoSource) LastChange(ctx context.Context, path string) (_ int64, err error) {
	if s.last == 0 {
		s.last, err = api.LastChange(ctx, s.rq.cfg.Past, s.rq.durable, s.rq.cfg.Store, path, s.rq.who.User())
	}
	return s.last, err
}

// FirstKept implements undo.Source.
func (s *undoSource) FirstKept(context.Context) int64 { return s.rq.cfg.Store.FirstKept() + 1 }

// Now implements undo.Source.
func (s *undoSource) Now(context.Context) time.Time { return s.rq.cfg.Node.Now() }

// scanBatch is how many changes History takes from the store at a time.
const scanBatch = 1000

// History implements undo.Source.
func (s *undoSource) History(ctx context.Context, glob string, from, upTo int64) iter.Seq2[undo.Event, error] {
	return func(yield func(undo.Event, error) bool) {
		now := s.rq.cfg.Store.View()
		g, err := store.CompileGlob(glob)
		for before := upTo + 1; before > from && err == nil; {
			log := api.TrimLog(now, g, store.Glob{}, s.readLog(now, g, before, before > upTo))
			for _, ev := range log.Events {
				if ev.Seqn < from || !yield(undo.Event{Path: ev.Path, Rev: ev.Seqn, Fields: ev.Fields, Del: ev.Del}, nil) {
					return
				}
			}
			before, err = log.Next, ctx.Err()
			if err == nil && before == 0 && log.First > from {
				err = store.ErrTooLate
			}
		}
		if err != nil {
			yield(undo.Event{}, err)
		}
	}
}

// readLog returns the next part of the visible changes below a revision. The first part has all of them if
// they are few, so that the plan for a file does not read the whole history.
func (s *undoSource) readLog(now store.View, g store.Glob, before int64, isFirst bool) store.Log {
	if _, isFile := g.Path(); isFirst && !isFile {
		if events, ok := now.FewChanges(g, before); ok {
			log := now.Log(g, store.Glob{}, 0, 1, 1) // an empty log, which has the field First
			log.Events = visible.Events(s.rq.who.User(), g, events)
			return log
		}
	}
	return s.rq.visible(now).Log(g, store.Glob{}, before, scanBatch, scanBatch)
}
