package undo

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"path"
	"slices"
	"sort"

	"github.com/ha/doozer/internal/ctl"
)

// movedFile is a selected change in a transaction that moves values between files.
type movedFile struct {
	path      string
	rev       int64
	isDeleted bool
	mark      *Mark // of the transaction
	was       *File // before the change, if readEarlierStates has read that

	goal *Goal
	run  *run
}

// isUndone reports whether the goal takes the change back. Otherwise it is before the file's run.
func (f *movedFile) isUndone() bool { return f.rev >= f.run.first }

// readEarlierStates reads the states before those changes by undos that do not begin their files' runs.
// In the transaction of an undo, only the values show which file was the source of which.
func (s *selection) readEarlierStates(ctx context.Context, src Source) error {
	var unread []*movedFile
	for _, files := range s.moved {
		for i, f := range files {
			if f.mark.Kind != Move && f.run.first != f.rev {
				unread = append(unread, &files[i])
			}
		}
	}
	return ForEach(len(unread), func(i int) error {
		f := unread[i]
		t, err := ReadTree(ctx, src, f.path, f.rev-1)
		f.was = new(t[f.path])
		return err
	})
}

// isChosen reports whether an undo without flags has chosen the move for this file.
func (f *movedFile) isChosen() bool {
	return f.goal.selected.isLast && f.mark.Kind == Move && f.goal.Is[f.path].Rev == f.rev
}

// before returns the file as it was before the change, if the goal has read that.
func (f *movedFile) before() (_ File, isKnown bool) {
	if f.was != nil {
		return *f.was, true
	}
	was, isSkipped := f.goal.selected.skipped[f.path]
	if !isSkipped {
		was = f.goal.Want[f.path]
	}
	return was, f.run.first == f.rev
}

// after returns the value that the change has written, if the file still has it.
func (f *movedFile) after() (_ []byte, isKnown bool) {
	is := f.goal.Is[f.path]
	return is.Value, is.Rev == f.rev
}

// mayBeTarget reports whether the file can have received a value from another one.
func (f *movedFile) mayBeTarget() bool {
	if f.mark.moves == back && !f.isDeleted {
		was, isKnown := f.before()
		return isKnown && !was.Exists()
	}
	return !f.isDeleted
}

// HalfMoveError says that an undo would remove a moved value, and not bring back its old path.
type HalfMoveError struct {
	Path     string
	Rev      int64 // of the move
	IsHidden bool  // the undo was for the whole tree, so the user cannot see the old path
}

func (e *HalfMoveError) Error() string {
	if e.IsHidden {
		return e.Path + " was moved there from a path that this user may not read, and this would only delete it"
	}
	return fmt.Sprintf("%s was moved there, and this would only delete it, unless you name its old path too. "+
		"To move it back: doozer undo -change %d /", e.Path, e.Rev)
}

// KeepMovesWhole completes the plan of some goals, so that it removes a moved value from a file only
// if the old path gets it back. If that path is left alone, so is the file: see Plan.Stranded. If no
// goal has that path, the error is a *HalfMoveError. The state of a revision is no undo of a move, and
// only gets Plan.MovedAway.
func (p *Plan) KeepMovesWhole(goals []*Goal) error {
	if !slices.ContainsFunc(goals, (*Goal).IsSelective) {
		p.pairByValue()
		return nil
	}
	files := movedFilesOf(goals)
	if len(files) == 0 {
		return nil
	}
	findChange, stays := changeFinder(p.Changes), make(map[string]bool)
	for _, path := range slices.Concat(p.Changed, p.Blocked, p.ReadOnly) {
		stays[path] = true
	}

	var moves []struct{ source, target *movedFile }
	for target, source := range matchAll(files) {
		c := findChange(target.path)
		keepsValue := c != nil && c.Is.Exists() && c.Want.Exists() && bytes.Equal(c.Is.Value, c.Want.Value)
		switch {
		case !target.isUndone():
		case source == nil && ((c != nil && !keepsValue) || target.isChosen()):
			return &HalfMoveError{target.path, target.rev, target.goal.selected.named == "/"}
		case keepsValue: // only its TTL goes back
		case source == nil, !source.isUndone():
			stays[target.path] = true
		default:
			moves = append(moves, struct{ source, target *movedFile }{source, target})
			if c != nil {
				c.movesBackTo = source.path
			}
			if c != nil && findChange(source.path) == nil {
				c.sourceRev = source.goal.Is[source.path].Rev
			}
		}
	}

	// A value can have moved on, so a file that stays can keep a whole chain in place.
	for before := 0; len(stays) > before; {
		before = len(stays)
		for _, m := range moves {
			if stays[m.source.path] {
				stays[m.target.path] = true
			}
		}
	}
	p.Changes = slices.DeleteFunc(p.Changes, func(c Change) bool {
		if stays[c.Path] {
			p.Stranded = append(p.Stranded, c.Path)
		}
		return stays[c.Path]
	})
	return nil
}

// changeFinder returns a function that finds the change of a path, or nil. The changes of each goal are
// sorted, so a binary search is far cheaper than a map of them all.
func changeFinder(changes []Change) func(path string) *Change {
	var lists [][]Change
	for begin, end := 0, 1; end <= len(changes); end++ {
		if end == len(changes) || changes[end].Path < changes[end-1].Path {
			lists, begin = append(lists, changes[begin:end]), end
		}
	}
	return func(path string) *Change {
		for _, list := range lists {
			if i, found := sort.Find(len(list), func(i int) int { return cmp.Compare(path, list[i].Path) }); found {
				return &list[i]
			}
		}
		return nil
	}
}

// movedFilesOf returns the moved files of some goals, by revision.
func movedFilesOf(goals []*Goal) map[int64][]*movedFile {
	byRev := make(map[int64][]*movedFile)
	for _, g := range goals {
		if !g.IsSelective() {
			continue
		}
		for _, files := range g.selected.moved {
			all := slices.Grow(byRev[files[0].rev], len(files))
			for i := range slices.Backward(files) { // in the order of the steps, which is nearly sorted
				files[i].goal = g
				all = append(all, &files[i])
			}
			byRev[files[0].rev] = all
		}
	}
	return byRev
}

// matchAll is matchHalves for several transactions, in the order of revisions and paths.
func matchAll(byRev map[int64][]*movedFile) iter.Seq2[*movedFile, *movedFile] {
	return func(yield func(target, source *movedFile) bool) {
		for _, rev := range slices.Sorted(maps.Keys(byRev)) {
			slices.SortFunc(byRev[rev], func(a, b *movedFile) int { return cmp.Compare(a.path, b.path) })
			for target, source := range matchHalves(byRev[rev]) {
				if !yield(target, source) {
					return
				}
			}
		}
	}
}

// matchHalves yields each target among the selected files of one transaction, with its source or nil.
//
// In a move, each written file is a target, and has the last name of its source, unless it is the only
// one. An undo can also have other changes, so there a target has the former value of its source.
// Without one, a file counts as a target unless all other files of the transaction are selected too.
func matchHalves(files []*movedFile) iter.Seq2[*movedFile, *movedFile] {
	mark := files[0].mark
	isMove, isWhole := mark.Kind == Move, len(files) >= mark.files
	keyOf := func(f *movedFile, value []byte, isKnown bool) (string, bool) {
		switch {
		case !isMove:
			return string(value), isKnown && (isWhole || !mark.isAmbiguous)
		case len(files) == 2:
			return "", true
		}
		return path.Base(f.path), true
	}

	sources := make(map[string][]*movedFile, len(files)/2)
	for _, f := range files {
		if isMove && !f.isDeleted {
			continue
		}
		was, isKnown := f.before()
		if key, ok := keyOf(f, was.Value, isKnown && was.Exists()); ok {
			sources[key] = append(sources[key], f)
		}
	}

	return func(yield func(target, source *movedFile) bool) {
		for _, target := range files {
			if !target.mayBeTarget() {
				continue
			}
			var source *movedFile
			value, isKnown := target.after()
			if key, ok := keyOf(target, value, isKnown); ok {
				source = takeSource(sources[key], target)
			}
			isOtherChange := source == nil && !isMove && isWhole
			if !isOtherChange && !yield(target, source) {
				return
			}
		}
	}
}

// takeSource removes and returns the candidate whose path ends most like that of a target, or nil. It
// passes over those that are known to have had another value.
func takeSource(candidates []*movedFile, target *movedFile) (source *movedFile) {
	best, longest := -1, -1
	for i, f := range candidates {
		if f == nil || f == target {
			continue
		}
		n := commonEnding(f.path, target.path)
		if n <= longest {
			continue
		}
		was, knowsBefore := f.before()
		value, knowsAfter := target.after()
		if !knowsBefore || !was.Exists() || !knowsAfter || bytes.Equal(was.Value, value) {
			best, longest = i, n
		}
	}
	if best >= 0 {
		source, candidates[best] = candidates[best], nil
	}
	return source
}

// commonEnding returns how many bytes at the ends of two paths are equal.
func commonEnding(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[len(a)-1-n] == b[len(b)-1-n] {
		n++
	}
	return n
}

// joinHalves makes each change that removes a moved value the MovesFrom of the one that restores it.
// Halves that one transaction cannot have stay apart, and Split then orders them.
func joinHalves(changes []Change, swapped map[string]bool, limits Size) []Change {
	var all []*Change
	for i := range changes {
		if c := &changes[i]; c.givesUp() && !swapped[c.Path] {
			all = append(all, c)
		}
	}
	if len(all) == 0 {
		return changes
	}
	targets := make(map[string][]*Change, len(all)) // by their sources, which can have given up several values
	for _, c := range all {
		targets[c.movesBackTo] = append(targets[c.movesBackTo], c)
	}

	// A file that gives up one value can get another one back, so the pairs form chains.
	joined := make([]Change, 0, len(changes)-len(targets))
	for i := range changes {
		if changes[i].givesUp() {
			continue
		}
		joined = append(joined, changes[i])
		head := &joined[len(joined)-1]
		for c := head; c.Want.Exists() && !swapped[c.Path] && len(targets[c.Path]) == 1; {
			c.MovesFrom = targets[c.Path][0]
			if targets[c.MovesFrom.Path] != nil { // a copy, since the chain continues there
				c.MovesFrom = new(*c.MovesFrom)
			}
			delete(targets, c.Path)
			if head.size(true).Within(limits) {
				c = c.MovesFrom
				continue
			}
			rest := *c.MovesFrom
			c.MovesFrom = nil
			joined = append(joined, rest)
			head = &joined[len(joined)-1]
			c = head
		}
	}
	for i := range changes {
		if c := &changes[i]; c.givesUp() && (swapped[c.Path] || targets[c.movesBackTo] != nil) {
			joined = append(joined, *c)
		}
	}
	for i := range joined {
		joined[i].isCounted = true
	}
	return joined
}

// pairByValue finds, for each change that removes a moved value, one that restores that value.
func (p *Plan) pairByValue() {
	var moved []*Change
	for i := range p.Changes {
		c := &p.Changes[i]
		if c.Is.Exists() && !bytes.Equal(c.Is.Value, c.Want.Value) && MarkIn(c.Is.Fields, c.Is.Rev).moves != 0 {
			moved = append(moved, c)
		}
	}
	if len(moved) == 0 {
		return
	}

	restored := make(map[string][]string) // the paths for each value
	for i := range p.Changes {
		if c := &p.Changes[i]; c.Want.Exists() {
			restored[string(c.Want.Value)] = append(restored[string(c.Want.Value)], c.Path)
		}
	}
	for _, c := range moved {
		if paths := restored[string(c.Is.Value)]; len(paths) > 0 {
			c.movesBackTo, restored[string(c.Is.Value)] = paths[0], paths[1:]
		} else if MarkIn(c.Is.Fields, c.Is.Rev).Kind == Move {
			p.MovedAway = append(p.MovedAway, c.Path)
		}
	}
}

// movesIn returns Mark.moves, Mark.files and Mark.isAmbiguous for a transaction of an undo.
func movesIn(part []Change) (moves direction, files int, isAmbiguous bool) {
	var all []*Change
	removed := make(map[string]bool) // the moved values
	for i := range part {
		for c := &part[i]; c != nil; c = c.MovesFrom {
			all = append(all, c)
			if c.givesUp() && c.Is.Exists() {
				removed[string(c.Is.Value)] = true
			}
		}
	}

	for _, c := range all {
		if !ctl.Contains(c.Path) {
			files++
		}
		if c.Is.Exists() && !c.givesUp() && removed[string(c.Is.Value)] {
			isAmbiguous = true
		}
		if c.Want.Exists() && removed[string(c.Want.Value)] && moves != forth {
			moves = back
			if c.Is.Exists() {
				moves = forth
			}
		}
	}
	if moves == 0 {
		return 0, 0, false
	}
	return moves, files, isAmbiguous
}
