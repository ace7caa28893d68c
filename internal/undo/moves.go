package undo

// This file has rule 4. Ann moves a directory, and Bob takes one of the old paths:
//
//	revision  changes                       mark
//	11        /a/x, /a/y to /b/c/x, /b/c/y  mv, roots of 1 and 2 names
//	12        /a/x is set                   none
//
// The undo of 11 cuts the paths to the roots /a and /b/c, so /b/c/y pairs with /a/y. It restores /a/y
// and deletes /b/c/y in one transaction, whose own mark has the same roots in reverse. /a/x is skipped
// by rule 3, so /b/c/x stays. An undo of /b alone is refused, unless /a has the values again.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
)

// moveRoots are the two paths of a move.
type moveRoots struct{ from, to string }

// rootDepths is how a tag records the roots, for which it has no room. Each file of the transaction is at
// or below one of them. So in the order of compareRoots, its first path begins with the first root, and
// its last path with the other. The zero value is no record.
type rootDepths struct {
	first, last int  // the number of names
	isToFirst   bool // the first root receives the values
}

// compareRoots orders paths so that the files below a path follow it directly.
func compareRoots(a, b string) int { return cmp.Compare(a+"/", b+"/") }

func (r moveRoots) depths() rootDepths {
	if compareRoots(r.to, r.from) < 0 {
		return rootDepths{depthOf(r.to), depthOf(r.from), true}
	}
	return rootDepths{depthOf(r.from), depthOf(r.to), false}
}

// movingTxn is a transaction whose mark says that it has moved values between files.
type movingTxn struct {
	Command
	all, written []string // its files, and those that it has not deleted
}

func (t *movingTxn) addFile(path string, isDeleted bool) {
	t.all = append(t.all, path)
	if !isDeleted {
		t.written = append(t.written, path)
	}
}

// isWhole reports whether the transaction of an undo is known with all its files.
func (t *movingTxn) isWhole() bool { return t.Kind == Undo && len(t.all) >= t.files }

// readWhole returns the transaction with all files that the user may see.
func (t *movingTxn) readWhole(ctx context.Context, src Source) (*movingTxn, error) {
	if t.isWhole() {
		return t, nil
	}
	whole := &movingTxn{Command: t.Command}
	for e, err := range readLog(ctx, src, "/", proto.LogFilter{From: t.Rev, To: t.Rev}) {
		if err != nil {
			return nil, err
		}
		whole.addFile(e.Path, e.Op == "del")
	}
	return whole, nil
}

// findRoots returns the roots of the transaction, or nil unless its files show both. It sorts them.
func (t *movingTxn) findRoots() *moveRoots {
	slices.Sort(t.all)
	if t.roots.last == 0 || len(t.all) == 0 {
		return t.inferRoots()
	}
	ends := []string{t.all[0], t.all[len(t.all)-1]}
	slices.SortFunc(ends, compareRoots) // the orders differ only if the roots are files
	r := &moveRoots{cutToDepth(ends[0], t.roots.first), cutToDepth(ends[1], t.roots.last)}
	if CheckApart(r.from, r.to) != nil {
		return nil
	}
	if t.roots.isToFirst {
		r.from, r.to = r.to, r.from
	}
	return r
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

// tie says that the target of a move has to stay as it is if the undo cannot restore the source.
type tie struct{ target, source *streak }

// moveCheck is one call of KeepMovesWhole.
type moveCheck struct {
	src   Source
	goals []*Goal
	ties  []tie

	move     Command // the latest one
	roots    *moveRoots
	oldFiles Tree // the present ones at roots.from, once read
}

// KeepMovesWhole completes the plan of some goals, so that it removes a moved value from a file only
// if the old path has it afterwards. If that path is left alone, so is the file: see Plan.Stranded. If
// no goal has that path, the error is a *HalfMoveError. The state of a revision is no undo of a move,
// and only gets Plan.MovedAway. Once the moves are known, it also calls dropLapsed.
func (p *Plan) KeepMovesWhole(ctx context.Context, src Source, goals []*Goal) error {
	m := moveCheck{src: src}
	m.goals = slices.DeleteFunc(slices.Clone(goals), func(g *Goal) bool { return !g.IsSelective() })
	if len(m.goals) == 0 {
		p.MovedAway = p.orderMovedValues()
		return nil
	}
	txns := make(map[int64]*movingTxn)
	for _, g := range m.goals {
		for _, st := range g.selected.streaks { // a goal can be planned again
			st.change, st.stays = nil, false
		}
		for _, t := range g.selected.moving {
			if other := txns[t.Rev]; other != nil {
				t.all, t.written = slices.Concat(other.all, t.all), slices.Concat(other.written, t.written)
			}
			txns[t.Rev] = &t
		}
	}
	if len(txns) == 0 {
		m.dropLapsed(p)
		return nil
	}

	for _, path := range slices.Concat(p.Changed, p.Blocked, p.ReadOnly) {
		if st := findStreak(m.goals, path); st != nil {
			st.stays = true
		}
	}
	for i := range p.Changes {
		if c := &p.Changes[i]; c.streak != nil {
			c.streak.change = c
		}
	}
	for _, rev := range slices.Sorted(maps.Keys(txns)) {
		if err := m.tieHalves(ctx, txns[rev]); err != nil {
			return err
		}
	}
	m.spreadStays()
	m.dropLapsed(p)
	p.Changes = slices.DeleteFunc(p.Changes, func(c Change) bool {
		isStranded := c.streak != nil && c.streak.stays && c.Is.Exists()
		if isStranded {
			p.Stranded = append(p.Stranded, c.Path)
		}
		return isStranded
	})
	p.orderMovedValues()
	return nil
}

// spreadStays sets streak.stays for each target whose source stays. That can take several passes: after
// "mv /prod /old" and "mv /staging /prod", a new /staging keeps /prod in place, which in turn keeps /old.
func (m *moveCheck) spreadStays() {
	for spreads := true; spreads; {
		spreads = false
		for _, tie := range m.ties {
			if tie.source.stays && !tie.target.stays {
				tie.target.stays = true
				spreads = true
			}
		}
	}
}

// tieHalves ties each file that has received a value in a transaction to the source of that value. t has
// the selected files.
func (m *moveCheck) tieHalves(ctx context.Context, t *movingTxn) (err error) {
	var targets []*streak
	for _, path := range slices.Sorted(slices.Values(t.written)) {
		st := findStreak(m.goals, path)
		if c := st.change; st.has(t.Rev) && (c == nil || !c.Is.Exists() || c.removesValue()) { // not only a TTL
			targets = append(targets, st)
		}
	}
	if len(targets) == 0 {
		return nil
	}

	whole := t
	if t.Kind == Undo || m.roots == nil || !m.move.Is(t.Command) {
		if whole, err = t.readWhole(ctx, m.src); err != nil {
			return err
		}
		m.move = t.Command
		m.roots = whole.findRoots()
		m.oldFiles = nil
	}
	if m.roots == nil {
		return m.tieByValue(ctx, whole, targets)
	}

	back := &moveRoots{m.roots.to, m.roots.from}
	for _, target := range targets {
		source := Rebase(target.path, m.roots.to, m.roots.from)
		isCopy := whole.isWhole() && !isAmong(whole.all, source) // an undo writes a source also if its target stays
		if t.Kind == Undo && !Contains(m.roots.to, target.path) || isCopy {
			continue
		}
		if err := m.tieToSource(ctx, target, source, back, t.Rev); err != nil {
			return err
		}
	}
	return nil
}

// tieToSource ensures that target loses the value that was moved to it at revision rev only if oldPath
// has that value afterwards. For the undo of "mv /a /b":
//
//	the old path now                     result for the target
//	/a/x is missing, and is restored     /b/x is deleted, paired with the write of /a/x
//	/a/y has the moved value again       /b/y is deleted, with a check that /a/y is unchanged
//	/a/z has another value, and stays    /b/z stays too, because it is tied to /a/z
//	/a/x is missing, and is in no goal   a *HalfMoveError, as for "undo /b"
func (m *moveCheck) tieToSource(ctx context.Context, target *streak, oldPath string, back *moveRoots, rev int64) error {
	c, source := target.change, findStreak(m.goals, oldPath)
	losesValue := c != nil && c.Is.Exists()
	needsSource := losesValue || source == nil && m.isMoveOntoEqual(target, rev)
	writesBoth := c != nil && source != nil && source.change != nil

	if writesBoth {
		c.movesBackTo, c.roots = source.path, back
	} else if needsSource {
		old, err := m.readOldFile(ctx, source, oldPath, target.goal.Now)
		if err != nil {
			return err
		}
		isBackAlready := old.isOrdinary() && bytes.Equal(old.Value, target.goal.Is[target.path].Value)
		if isBackAlready {
			if c != nil {
				c.movesBackTo, c.sourceRev = oldPath, old.Rev
			}
			return nil
		}
	}

	switch {
	case source != nil && source.has(rev):
		m.ties = append(m.ties, tie{target, source})
	case source == nil && needsSource:
		return &HalfMoveError{target.path, rev, target.goal.selected.named == "/"}
	default:
		target.stays = true
	}
	return nil
}

// isMoveOntoEqual reports whether rule 2 has chosen a move that has replaced target by an equal file.
// Without the old path, its undo would write nothing, and report success while that path is missing.
func (m *moveCheck) isMoveOntoEqual(target *streak, rev int64) bool {
	isAsBefore := target.change == nil && !target.stays
	return isAsBefore && target.goal.isLast && m.move.Kind == Move && target.goal.Is[target.path].Rev == rev
}

// readOldFile returns the present file at an old path of m.move. source is the streak of that path, or
// nil if no goal has one. A file that the user may not read counts as missing.
func (m *moveCheck) readOldFile(ctx context.Context, source *streak, path string, now int64) (File, error) {
	if source != nil {
		return source.goal.Is[path], nil
	}
	if m.oldFiles == nil {
		files, err := ReadTree(ctx, m.src, m.roots.from, now)
		if err != nil && !errors.Is(err, rights.ErrDenied) {
			return File{}, err
		}
		m.oldFiles = files
	}
	return m.oldFiles[path], nil
}

// tieByValue is tieHalves for a transaction without roots, such as one of "undo -at", which can take back
// several moves at once. Each of its files that had a value before counts as the source of that value.
func (m *moveCheck) tieByValue(ctx context.Context, t *movingTxn, targets []*streak) (err error) {
	sources := make(map[string]*streak) // each stands for all sources of a value
	isOutside := make(map[string]bool)  // one of these is not selected
	for _, path := range t.all {
		var before File
		st := findStreak(m.goals, path)
		if st != nil && st.first == t.Rev {
			before = st.goal.Want[path]
		} else if before, err = readFile(ctx, m.src, path, t.Rev-1); err != nil {
			return err
		}
		if value := string(before.Value); before.Exists() {
			if sources[value] == nil {
				sources[value] = new(streak)
			}
			if st == nil {
				isOutside[value] = true
			}
			if st == nil || !st.has(t.Rev) {
				st = &streak{stays: true}
			}
			m.ties = append(m.ties, tie{sources[value], st})
		}
	}

	for _, target := range targets {
		after, c := target.goal.Is[target.path], target.change
		if after.Rev != t.Rev {
			if after, err = readFile(ctx, m.src, target.path, t.Rev); err != nil {
				return err
			}
		}
		switch all := sources[string(after.Value)]; {
		case t.moves == toNewFiles && target.first == t.Rev && target.goal.Want[target.path].Exists():
		case (isOutside[string(after.Value)] || !t.isWhole()) && c != nil && c.Is.Exists():
			return &HalfMoveError{target.path, t.Rev, target.goal.selected.named == "/"}
		case !t.isWhole():
			target.stays = true
		case all != nil:
			m.ties = append(m.ties, tie{target, all})
		}
	}
	return nil
}

// orderMovedValues lets each change that removes a moved value, and has no source yet, wait for one that
// restores that value. It returns the files whose values of a move no change restores.
func (p *Plan) orderMovedValues() (movedAway []string) {
	var moved []*Change
	for i := range p.Changes {
		if c := &p.Changes[i]; !c.removesMovedValue() && c.removesValue() && MarkIn(c.Is.Fields, c.Is.Rev).moves != 0 {
			moved = append(moved, c)
		}
	}
	if len(moved) == 0 {
		return nil
	}

	restored := make(map[string][]string) // the paths for each value
	for i := range p.Changes {
		if c := &p.Changes[i]; c.Want.Exists() {
			restored[string(c.Want.Value)] = append(restored[string(c.Want.Value)], c.Path)
		}
	}
	for _, c := range moved {
		if paths := restored[string(c.Is.Value)]; len(paths) > 0 {
			c.movesBackTo = paths[0]
			restored[string(c.Is.Value)] = paths[1:]
		} else if MarkIn(c.Is.Fields, c.Is.Rev).Kind == Move {
			movedAway = append(movedAway, c.Path)
		}
	}
	return movedAway
}
