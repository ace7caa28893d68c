package undo

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// selection is the changes that a goal takes back.
type selection struct {
	from, upTo int64 // the revisions that can have some. upTo has a change of the root
	isCommand  bool  // they are those of one command

	// isLast says that they end with the root's last change that has an effect. Then upTo is its last
	// change at all, and those after revision effective have none.
	isLast    bool
	effective int64

	named string           // the root before narrowRoot
	runs  map[string]*run  // by path
	revs  map[int64]string // the author of each selected revision
	moved [][]movedFile    // the selected changes of each transaction that moves values
	mark  *Mark            // of the latest transaction that was added

	// The files with other changes after their runs.
	later   map[string]bool
	expired map[string]bool

	// The result, after leaveOthersAlone. The lists are sorted.
	paths   []string // of the files to bring back
	changed []string // see Plan.Changed
	skipped Tree     // the states of the changed files before their runs
}

// run is the last unbroken run of selected changes of a file. Another client's write before it is a
// correction, and comes back.
type run struct {
	first, last int64
	author      string // of last

	older    int64 // the newest other change before first; 0: none was seen
	isClosed bool  // that is no expiry, so older selected changes do not count
}

// takeBack sets the goal of each file with selected changes to its state before their run. Unless the
// present files were read, it narrows the root first.
func (g *Goal) takeBack(ctx context.Context, src Source, s *selection, selects func(Event) bool) error {
	s.named, s.runs, s.revs = g.Root, make(map[string]*run), make(map[int64]string)
	s.later, s.expired = make(map[string]bool), make(map[string]bool)
	for ev, err := range readEvents(ctx, src, g.Root, s.from, s.upTo) {
		if errors.Is(err, store.ErrTooLate) && s.runs[g.Root] != nil && s.isCommand {
			break // the command's change of the named file is known, although its beginning is not
		}
		if err != nil {
			return err
		}
		if selects(ev) {
			s.addSelected(ev)
		} else {
			s.addOther(ev)
		}
	}
	if len(s.runs) == 0 {
		return ErrNoMistake
	}

	var err error
	if g.Is == nil {
		if err = g.narrowRoot(ctx, src, slices.Values(s.paths)); err == nil {
			err = g.ReadPresent(ctx, src, g.Now)
		}
	}
	if err == nil {
		err = g.readBefore(ctx, src, s)
	}
	if err == nil {
		err = s.readEarlierStates(ctx, src)
	}
	if err == nil && !s.isLast {
		err = g.findLaterChanges(ctx, src, s)
	}
	if err != nil {
		return err
	}
	g.selected = s
	g.leaveOthersAlone()
	return nil
}

// addSelected adds a change to take back. All newer changes were added before.
func (s *selection) addSelected(ev Event) {
	author, isKnown := s.revs[ev.Rev]
	if !isKnown {
		author = origin.Of(ev.Fields).Author
		s.revs[ev.Rev], s.mark = author, new(MarkIn(ev.Fields, ev.Rev))
	}
	r := s.runs[ev.Path]
	switch {
	case r == nil:
		r = &run{first: ev.Rev, last: ev.Rev, author: author}
		s.runs[ev.Path], s.paths = r, append(s.paths, ev.Path)
	case !r.isClosed:
		r.first, r.older = ev.Rev, 0
	}
	if s.mark.moves == 0 {
		return
	}

	if !isKnown {
		size := 0
		if len(s.moved) > 0 { // the transactions of a command have similar sizes
			size = len(s.moved[len(s.moved)-1])
		}
		s.moved = append(s.moved, make([]movedFile, 0, size))
	}
	files := &s.moved[len(s.moved)-1]
	*files = append(*files, movedFile{path: ev.Path, rev: ev.Rev, isDeleted: ev.Del, mark: s.mark, run: r})
}

// addOther adds a change that is to stay. All newer changes were added before.
func (s *selection) addOther(ev Event) {
	if r := s.runs[ev.Path]; r != nil {
		r.older, r.isClosed = max(r.older, ev.Rev), r.isClosed || !ev.isExpiry()
	} else {
		s.addLater(ev)
	}
}

// addLater adds a change that is newer than the run of its file.
func (s *selection) addLater(ev Event) {
	if ev.isExpiry() {
		s.expired[ev.Path] = true
	} else if !s.isLast || ev.Rev <= s.effective {
		s.later[ev.Path] = true
	}
}

// narrowRoot moves the root down to the path that has all selected files, so that the rest of the
// tree is not read. It stops at a file, which is in their way.
func (g *Goal) narrowRoot(ctx context.Context, src Source, paths iter.Seq[string]) error {
	if IsGlob(g.Root) {
		return nil
	}
	common := ""
	for path := range paths {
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

// readBefore reads the state of each selected file before its run.
func (g *Goal) readBefore(ctx context.Context, src Source, s *selection) error {
	begin := slices.Min(slices.Collect(maps.Keys(s.revs)))
	if err := g.GoBackTo(ctx, src, begin-1); err != nil {
		return err
	}
	maps.DeleteFunc(g.Want, func(path string, _ File) bool { return s.runs[path] == nil })

	var paths []string // of the files that have changed between begin and their runs
	for path, r := range s.runs {
		if r.older >= begin {
			paths = append(paths, path)
		}
	}
	var mu sync.Mutex // for g.Want
	return ForEach(len(paths), func(i int) error {
		t, err := ReadTree(ctx, src, paths[i], s.runs[paths[i]].first-1)
		mu.Lock()
		defer mu.Unlock()
		g.Want[paths[i]] = t[paths[i]]
		return err
	})
}

// findLaterChanges adds the changes after s.upTo. The revision of a present file shows whether it has
// one. The log is needed only for a file that is to come back, or is older than its run, as after a
// restore.
func (g *Goal) findLaterChanges(ctx context.Context, src Source, s *selection) error {
	needsLog := false
	for path, r := range s.runs {
		if is := g.Is[path]; is.Rev > r.last {
			s.later[path] = true
		} else if !needsLog && is.Rev < r.last && (is.Exists() || g.Want[path].Exists()) {
			needsLog = true
		}
	}
	if !needsLog {
		return nil
	}

	for e, err := range readLog(ctx, src, g.Root, proto.LogFilter{From: s.upTo + 1, To: g.Now}) {
		if err != nil {
			return err
		}
		if s.runs[e.Path] != nil {
			s.addLater(eventOf(e))
		}
	}
	return nil
}

// leaveOthersAlone sets the result of the selection: it leaves out the files that other commands have
// changed since, or whose place they have taken.
func (g *Goal) leaveOthersAlone() {
	s := g.selected
	s.skipped = make(Tree)
	leave := func(path string) bool {
		if !hasEffect(path, g.Is[path], g.Want[path]) {
			return false
		}
		s.changed, s.skipped[path] = append(s.changed, path), g.Want[path]
		delete(g.Want, path)
		return true
	}

	slices.Sort(s.paths)
	s.paths = slices.DeleteFunc(s.paths, func(path string) bool {
		if s.expired[path] && !g.Is[path].Exists() && g.Want[path].Lifetime > 0 { // the old state would be gone too
			delete(g.Want, path)
		}
		return s.later[path] && leave(path)
	})
	if conflicts := g.findConflicts(); len(conflicts) > 0 {
		s.paths = slices.DeleteFunc(s.paths, func(path string) bool { return conflicts[path] && leave(path) })
		slices.Sort(s.changed)
	}
}

// hasEffect reports whether an undo would have to write a file.
func hasEffect(path string, is, was File) bool {
	p := compare(nil, []string{path}, Tree{path: is}, Tree{path: was}, LeaveSessions)
	return p.differs()
}

// findConflicts returns the files that cannot come back, because the goal has a file in the place
// of their directory, or a directory in their place. compare knows about files of sessions.
func (g *Goal) findConflicts() map[string]bool {
	var restored []string
	for path, f := range g.Want {
		if f.isOrdinary() && !g.Is[path].Exists() {
			restored = append(restored, path)
		}
	}
	if len(restored) == 0 {
		return nil
	}

	staying, dirs := make(map[string]bool), make(map[string]bool)
	add := func(path string, f File) {
		if !f.isOrdinary() {
			return
		}
		for dir := range DirsAbove(path) {
			if dirs[dir] {
				break // and so are those above it
			}
			dirs[dir] = true
		}
	}
	for path, f := range g.Is {
		if _, isSelected := slices.BinarySearch(g.selected.paths, path); !isSelected {
			staying[path] = f.isOrdinary()
			add(path, f)
		}
	}
	for path, f := range g.Want {
		add(path, f)
	}

	conflicts := make(map[string]bool)
	for _, path := range restored {
		isTaken := dirs[path]
		for dir := range DirsAbove(path) {
			isTaken = isTaken || staying[dir] || g.Want[dir].isOrdinary()
		}
		if isTaken {
			conflicts[path] = true
		}
	}
	return conflicts
}
