package undo

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// selection is the changes that a goal takes back: those of one command, or of one author. It needs
// the log, and not only two trees, because other clients can write between these changes.
type selection struct {
	named   string             // the root as the user has named it, before narrowRoot
	streaks map[string]*streak // the changes to revert for each selected file, by path
	moving  []movingTxn        // the selected transactions that have moved values, newest first
	begin   int64              // the oldest selected revision
	end     int64              // the newest selected revision

	// compareStates leaves its results in the next two lists, which are then sorted.
	paths   []string // the files to restore
	changed []string // the files to skip, because later changes are in the way
}

// span is a series of selected changes to one file, with no other change between them.
type span struct {
	first, last int64
	isDeleted   bool // the span's last change has deleted the file

	// began is the time of the first change. It is zero if that is unknown, or the change is an expiry.
	began time.Time
}

// streak holds the changes to one file that an undo reverts. It begins as the file's newest span. An
// earlier span joins if the file was still as that span had left it when the streak began. So if another
// client has corrected the file between two spans, the undo restores the correction, whereas a write of
// the same value does not matter.
type streak struct {
	span
	path    string
	goal    *Goal
	author  string // the author of the newest change to revert
	earlier []span // older runs of selected changes to the file, newest first
	older   int64  // older is the revision of the file's newest unselected change before its oldest selected one, or 0.

	// hasLapsed says that the changes to revert have deleted a value that would have expired by now: see
	// dropLapsed.
	hasLapsed bool

	// KeepMovesWhole records in the next two fields what the plan does with the file.
	change *Change
	stays  bool // the file differs, but is not restored
}

func (st *streak) has(rev int64) bool { return st.first <= rev && rev <= st.last }

// findStreak returns the changes that one of the goals reverts in the file at path, or nil. The goals
// must be selective: see Goal.IsSelective.
func findStreak(goals []*Goal, path string) *streak {
	for _, g := range goals {
		if st := g.selected.streaks[path]; st != nil {
			return st
		}
	}
	return nil
}

// takeBack makes g a selective goal that reverts the changes in the revisions [from, upTo] for which
// selects returns true. Revision upTo must have a change of the root. Unless g.Is has been read already,
// takeBack narrows the root first.
func (g *Goal) takeBack(ctx context.Context, src Source, from, upTo int64, selects func(Event) bool) error {
	s := &selection{named: g.Root, streaks: make(map[string]*streak)}
	var txn Command // the command of revision s.begin
	var txnTime time.Time
	for ev, err := range readEvents(ctx, src, g.Root, from, upTo) {
		if errors.Is(err, store.ErrTooLate) && s.streaks[g.Root] != nil && g.Change > 0 {
			break // the root is one file whose change was found, so older changes are not needed
		}
		if err != nil {
			return err
		}
		if selects(ev) && g.covers(ev.Path) {
			if ev.Rev != s.begin {
				s.begin, s.end = ev.Rev, max(s.end, ev.Rev)
				txn = CommandOf(ev.Fields, ev.Rev)
				txnTime = ev.timeOfCommand()
			}
			s.addChange(g, ev, &txn, txnTime)
		} else if st := s.streaks[ev.Path]; st != nil {
			st.older = max(st.older, ev.Rev)
		}
	}
	if len(s.streaks) == 0 {
		return ErrNoMatch
	}

	g.selected = s
	if g.Is == nil {
		if err := g.narrowTo(ctx, src, s.paths); err != nil {
			return err
		}
		if err := g.ReadPresent(ctx, src, g.Now); err != nil {
			return err
		}
	}
	if err := g.readBefore(ctx, src); err != nil {
		return err
	}
	return g.compareStates(ctx, src)
}

// addChange adds a change to revert. The caller adds changes newest first. at is the time of the change,
// or zero if that is unknown or the change is an expiry.
func (s *selection) addChange(g *Goal, ev Event, txn *Command, at time.Time) {
	alone := span{first: ev.Rev, last: ev.Rev, isDeleted: ev.Del, began: at}
	switch st := s.streaks[ev.Path]; {
	case st == nil:
		s.streaks[ev.Path] = &streak{span: alone, path: ev.Path, goal: g, author: txn.Author}
		s.paths = append(s.paths, ev.Path)
	case st.older > 0:
		st.earlier = append(st.earlier, alone)
		st.older = 0
	case len(st.earlier) > 0:
		oldest := &st.earlier[len(st.earlier)-1]
		oldest.first, oldest.began = ev.Rev, at
	default:
		st.first, st.began = ev.Rev, at
	}

	if txn.moves != 0 && !ctl.Contains(ev.Path) {
		if n := len(s.moving); n == 0 || s.moving[n-1].Rev != ev.Rev {
			s.moving = append(s.moving, movingTxn{Command: *txn})
		}
		s.moving[len(s.moving)-1].addFile(ev.Path, ev.Del)
	}
}

// readBefore reads into g.Want the state of each file before the changes that the undo reverts. If other
// changes lie between a file's selected changes, joinEarlier decides how far back the undo goes.
func (g *Goal) readBefore(ctx context.Context, src Source) error {
	s := g.selected
	if err := g.GoBackTo(ctx, src, s.begin-1); err != nil {
		return err
	}
	maps.DeleteFunc(g.Want, func(path string, _ File) bool { return s.streaks[path] == nil })

	// paths lists the files that also have unselected changes since s.begin, before their last selected
	// change. Their wanted state needs a separate read.
	var paths []string
	for path, st := range s.streaks {
		if st.older >= s.begin || len(st.earlier) > 0 {
			paths = append(paths, path)
		}
	}
	var mu sync.Mutex // guards g.Want
	return ForEach(len(paths), func(i int) error {
		before, err := s.streaks[paths[i]].joinEarlier(ctx, src)
		mu.Lock()
		defer mu.Unlock()
		g.Want[paths[i]] = before
		return err
	})
}

// joinEarlier extends the changes to revert backwards over the file's earlier selected changes, as long
// as the other writes in between have left the file as it was. It returns the file's state before all
// changes to revert.
func (st *streak) joinEarlier(ctx context.Context, src Source) (File, error) {
	for rest := st.earlier; ; rest = rest[1:] {
		before, err := readFile(ctx, src, st.path, st.first-1)
		var expired map[string]int64
		if err == nil && len(rest) > 0 && !before.Exists() && !rest[0].isDeleted {
			expired, err = findExpired(ctx, src, st.path, []string{st.path}, rest[0].last, st.first-1)
		}
		if err != nil || len(rest) == 0 {
			return before, err
		}
		if isAsAfter, err := rest[0].isResult(ctx, src, st.path, before, expired, nil); !isAsAfter {
			return before, err
		}
		st.first, st.began = rest[0].first, rest[0].began
	}
}

// isResult reports whether the file is still as the changes in sp have left it, or has expired from that
// state. The map expired has the revision of the last write of each expired file. known is an optional
// cache, which saves a read if it has the file as of sp.last.
func (sp span) isResult(
	ctx context.Context, src Source, path string, is File, expired map[string]int64, known Tree,
) (_ bool, err error) {
	written, after := max(is.Rev, expired[path]), known[path]
	switch {
	case sp.isDeleted:
		return !is.Exists(), nil
	case written == 0, written == sp.last:
		return written > 0, nil
	case after.Rev != sp.last:
		after, err = readFile(ctx, src, path, sp.last)
	}
	if err == nil && !is.Exists() {
		is, err = readFile(ctx, src, path, written)
	}
	return err == nil && is.Equals(after), err
}

// filesPerRead is about how many files a read of a whole tree returns for the cost of one separate read.
const filesPerRead = 50

// compareStates decides which of the selected files the undo restores (rule 3 in the package comment).
// It skips a file whose value or TTL has changed since the selected changes, that has expired and whose
// earlier value would have expired too, or whose path is obstructed.
func (g *Goal) compareStates(ctx context.Context, src Source) (err error) {
	s := g.selected
	slices.Sort(s.paths)
	now := sync.OnceValue(func() time.Time { return src.Now(ctx) })
	// unclear lists the files that have changed since the changes to revert, and differ from the wanted
	// state. missing lists those among them that no longer exist.
	var unclear, missing []string
	for _, path := range s.paths {
		is, st := g.Is[path], s.streaks[path]
		st.hasLapsed = st.isDeleted && !is.Exists() && st.wouldHaveExpired(g.Want[path], now)
		if is.Rev == st.last || st.isDeleted && !is.Exists() || !hasEffect(path, is, g.Want[path]) {
			continue
		}
		unclear = append(unclear, path)
		if !is.Exists() {
			missing = append(missing, path)
		}
	}

	var after Tree
	expired, err := findExpired(ctx, src, g.Root, missing, s.begin, g.Now)
	if err == nil && (len(unclear)-len(missing))*filesPerRead > max(len(g.Is), filesPerRead) {
		after, err = g.readTree(ctx, src, s.end)
	}
	isAsAfter := make([]bool, len(unclear))
	if err == nil {
		err = ForEach(len(unclear), func(i int) (err error) {
			path := unclear[i]
			isAsAfter[i], err = s.streaks[path].isResult(ctx, src, path, g.Is[path], expired, after)
			return err
		})
	}
	if err != nil {
		return err
	}

	var lapsed []string
	for i, path := range unclear {
		switch {
		case !isAsAfter[i]:
			s.changed = append(s.changed, path)
		case expired[path] > 0 && s.streaks[path].wouldHaveExpired(g.Want[path], now):
			lapsed = append(lapsed, path)
		}
	}
	g.remarkLapsed(lapsed)
	s.paths = without(without(s.paths, lapsed), s.changed)

	obstructed := g.findObstructed()
	s.paths = without(s.paths, obstructed)
	s.changed = append(s.changed, obstructed...)
	slices.Sort(s.changed)
	return nil
}

// without removes the entries of sorted from paths, in place.
func without(paths, sorted []string) []string {
	return slices.DeleteFunc(paths, func(path string) bool { return isAmong(sorted, path) })
}

func isAmong(sorted []string, path string) bool {
	_, found := slices.BinarySearch(sorted, path)
	return found
}

// hasEffect reports whether an undo would have to write a file.
func hasEffect(path string, is, want File) bool {
	if is.Session == "" && want.Session == "" {
		return !is.Equals(want)
	}
	p := compare(nil, []string{path}, Tree{path: is}, Tree{path: want}, LeaveSessions)
	return p.differs()
}

// findObstructed returns the files that cannot come back, because the result would have a file in the
// place of their directory, or a directory in their place. It ignores obstacles that belong to sessions,
// which the function compare reports.
func (g *Goal) findObstructed() []string {
	paths := g.selected.paths
	var restored []string
	for _, path := range paths {
		if !g.Is[path].Exists() && g.Want[path].isOrdinary() {
			restored = append(restored, path)
		}
	}
	if len(restored) == 0 {
		return nil
	}

	remains := func(path string) bool {
		if isAmong(paths, path) {
			return g.Want[path].isOrdinary()
		}
		return g.Is[path].isOrdinary()
	}
	dirs := make(dirSet)
	for path := range g.Is {
		if dir := path[:strings.LastIndexByte(path, '/')]; !dirs[dir] && remains(path) {
			dirs.addAbove(path)
		}
	}
	for _, path := range restored {
		dirs.addAbove(path)
	}
	taken := maps.Clone(dirs) // the paths that would be both a directory and a file
	maps.DeleteFunc(taken, func(dir string, _ bool) bool { return !remains(dir) })
	isTaken := func(dir string) bool { return taken[dir] }
	return slices.DeleteFunc(restored, func(path string) bool { return !dirs[path] && !anyDirAbove(path, isTaken) })
}
