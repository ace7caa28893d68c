package undo

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Mistake selects the changes to take back: that of a revision, or else those of an author.
type Mistake struct {
	Rev int64

	Author string    // as in proto.LogFilter
	Since  time.Time // of the author's first change
	From   int64     // no earlier revision has that time; 0: unknown
}

// ErrNoMistake says that a Mistake selects no change of a root.
var ErrNoMistake = errors.New("no such change")

// MissingLogError says that the node lacks changes, without which a goal could overwrite good writes.
type MissingLogError string

func (e MissingLogError) Error() string { return string(e) }

// selection is the changes of a Mistake.
type selection struct {
	first map[string]int64 // the first revision for each path
	revs  map[int64]string // the author of each
}

// WithoutMistake returns the state of a root without some of its changes. All other changes stay,
// so a file that has one after the mistake is left alone: see Plan.Changed. now is the present
// revision.
func WithoutMistake(ctx context.Context, src Source, root string, now int64, m Mistake) (*Goal, error) {
	g := &Goal{Root: root, Now: now}
	filter := proto.LogFilter{User: m.Author, Since: m.Since, From: m.From, To: now}
	if m.Rev > 0 {
		filter = proto.LogFilter{From: m.Rev, To: min(m.Rev, now)}
	}
	s, err := g.selectChanges(ctx, src, filter, nil)
	if err == nil && m.Rev > 0 {
		s, err = g.selectWholeCommand(ctx, src, s, m.Rev)
	}
	if err == nil {
		err = g.narrowRoot(ctx, src, s)
	}
	if err == nil {
		err = g.ReadPresent(ctx, src, now)
	}
	if err != nil {
		return nil, err
	}

	overwritten, err := g.readBefore(ctx, src, s)
	if err != nil {
		return nil, err
	}
	g.selected = s.first
	g.leaveAlone(overwritten)
	g.leaveAlone(g.findConflicts())
	return g, nil
}

// selectChanges returns the changes that pass a filter, and are of one of some revisions, unless
// those are nil.
func (g *Goal) selectChanges(
	ctx context.Context, src Source, f proto.LogFilter, revs map[int64]bool,
) (selection, error) {
	s := selection{make(map[string]int64), make(map[int64]string)}
	for e, err := range readLog(ctx, src, g.Root, f) {
		if err != nil {
			return s, err
		}
		if revs == nil || revs[e.Rev] {
			s.first[e.Path], s.revs[e.Rev] = e.Rev, e.By
		}
	}
	if len(s.first) == 0 {
		return s, fmt.Errorf("%s: %w", g.Root, ErrNoMistake)
	}
	return s, nil
}

// selectWholeCommand adds to the changes of a revision the other transactions of its import or
// undo.
func (g *Goal) selectWholeCommand(ctx context.Context, src Source, one selection, rev int64) (selection, error) {
	m, err := g.markAt(ctx, src, slices.Min(slices.Collect(maps.Keys(one.first))), rev)
	if err != nil || m.Begun == 0 {
		return one, err
	}

	// Any client can write a mark, so it counts only for the same author.
	filter := proto.LogFilter{User: one.revs[rev], From: m.Begun + 1, To: g.Now}
	all, err := g.selectChanges(ctx, src, filter, nil)
	marked := map[int64]bool{rev: true}
	if err == nil {
		upTo := slices.Max(slices.Collect(maps.Keys(all.revs)))
		for ev, failure := range g.readEvents(ctx, src, g.historyGlob(), m.Begun+1, upTo) {
			if err = failure; MarkIn(ev.Fields, ev.Rev).Begun == m.Begun && origin.Of(ev.Fields).Author == filter.User {
				marked[ev.Rev] = true
			}
		}
	}

	switch {
	case errors.Is(err, store.ErrTooLate), errors.As(err, new(MissingLogError)):
		g.remark("revision %d is a part of an import or undo that has left the history: its other parts stay", rev)
		return one, nil
	case err != nil || len(marked) == 1:
		return one, err
	}
	g.remark("%s: taking back the whole import or undo that began after revision %d", g.Root, m.Begun)
	filter.To = slices.Max(slices.Collect(maps.Keys(marked)))
	return g.selectChanges(ctx, src, filter, marked)
}

// markAt returns the mark of the change of a file at a revision, if it is still known.
func (g *Goal) markAt(ctx context.Context, src Source, path string, rev int64) (Mark, error) {
	for ev, err := range g.readEvents(ctx, src, path, rev, rev) {
		if !errors.Is(err, store.ErrTooLate) {
			return MarkIn(ev.Fields, rev), err
		}
	}
	t, err := src.Files(ctx, path, rev)
	return MarkIn(t[path].Fields, rev), err
}

// narrowRoot moves the root down to the path that has all selected files, so that the rest of the
// tree is not read. It stops at a file, which is in their way.
func (g *Goal) narrowRoot(ctx context.Context, src Source, s selection) error {
	if IsGlob(g.Root) {
		return nil
	}
	common := ""
	for path := range s.first {
		if common == "" {
			common = path
		}
		for !Contains(common, path) {
			common = common[:max(1, strings.LastIndexByte(common, '/'))]
		}
	}

	for depth := depthOf(g.Root); depth <= depthOf(common); depth++ {
		g.Root = cutToDepth(common, depth)
		if rev, err := src.RevOf(ctx, g.Root, g.Now); rev > 0 || err != nil && !errors.Is(err, rights.ErrDenied) {
			return err
		}
	}
	return nil
}

// readBefore sets the goal of each selected file to its state before its last unbroken run of
// selected changes, and moves s.first there: another client's write in between is a correction. It
// returns the files that have another change after that.
func (g *Goal) readBefore(ctx context.Context, src Source, s selection) (overwritten []string, err error) {
	begin := slices.Min(slices.Collect(maps.Keys(s.revs)))
	earlier, later := make(map[string]bool), make(map[string]bool) // the files with other changes
	runs := make(map[string]int64)                                 // the oldest revision so far of each file's last run
	for e, err := range readLog(ctx, src, g.Root, proto.LogFilter{From: begin + 1, To: g.boundChanges(s)}) {
		_, isSelected := s.revs[e.Rev]
		switch first := s.first[e.Path]; {
		case err != nil:
			return nil, err
		case first == 0 || earlier[e.Path]:
		case isSelected:
			runs[e.Path] = e.Rev
		case runs[e.Path] > 0:
			earlier[e.Path], s.first[e.Path] = true, runs[e.Path]
		default:
			later[e.Path] = true
		}
	}

	if err := g.GoBackTo(ctx, src, begin-1); err != nil {
		return nil, err
	}
	maps.DeleteFunc(g.Was, func(path string, _ File) bool { return s.first[path] == 0 })

	paths := slices.Collect(maps.Keys(earlier))
	var mu sync.Mutex // for g.Was
	return slices.Collect(maps.Keys(later)), ForEach(len(paths), func(i int) error {
		t, err := ReadTree(ctx, src, paths[i], s.first[paths[i]]-1)
		mu.Lock()
		defer mu.Unlock()
		g.Was[paths[i]] = t[paths[i]]
		return err
	})
}

// boundChanges returns a revision after which no selected file has changed. A missing file needs
// the log up to the present. So does one that is older than its change, as after a restore.
func (g *Goal) boundChanges(s selection) (last int64) {
	for path, first := range s.first {
		if !g.Is[path].Exists() || g.Is[path].Rev < first {
			return g.Now
		}
		last = max(last, g.Is[path].Rev)
	}
	return last
}

// leaveAlone takes files out of the goal. Those that differ from it count as changed by others.
func (g *Goal) leaveAlone(paths []string) {
	for _, path := range paths {
		effect := Compare(Tree{path: g.Is[path]}, Tree{path: g.Was[path]})
		if effect.differs() {
			g.changed = append(g.changed, path)
			delete(g.selected, path)
			delete(g.Was, path)
		}
	}
	slices.Sort(g.changed)
}

// findConflicts returns the files that cannot come back, because the goal has a file in the place
// of their directory, or a directory in their place. Compare knows about files of sessions.
func (g *Goal) findConflicts() (paths []string) {
	files, dirs := make(map[string]bool), make(map[string]bool)
	add := func(path string, f File) {
		if f.Exists() && f.Session == "" {
			files[path] = true
			for dir := range DirsAbove(path) {
				dirs[dir] = true
			}
		}
	}
	for path, f := range g.Is {
		if g.selected[path] == 0 {
			add(path, f)
		}
	}
	for path, f := range g.Was {
		add(path, f)
	}

	for path := range g.Was {
		conflicts := dirs[path]
		for dir := range DirsAbove(path) {
			conflicts = conflicts || files[dir]
		}
		if conflicts && files[path] && !g.Is[path].Exists() {
			paths = append(paths, path)
		}
	}
	return paths
}
