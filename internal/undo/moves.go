package undo

// This file keeps the undo of a move from losing values (rule 4 in the package comment). Ann moves a
// directory, and Bob takes one of the old paths:
//
//	revision  changes                       mark
//	11        /a/x, /a/y to /b/c/x, /b/c/y  mv, roots of 1 and 2 names
//	12        /a/x is set                   none
//
// The undo of 11 cuts the paths to the roots /a and /b/c, so /b/c/y pairs with /a/y. It restores /a/y
// and deletes /b/c/y in one transaction, whose own mark has the same roots in reverse. /a/x is skipped
// because it has changed since, so /b/c/x stays. An undo of /b alone is refused, unless /a has the
// values again.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
)

// moveRoots are the source and the target path of a move.
type moveRoots struct{ from, to string }

// rootDepths records the two roots of a move in a tag, which has no room for paths. Each file of the
// transaction is at or below one of the roots. So, in the order of compareRoots, the first path cut to
// the depth first gives one root, and the last path cut to the depth last gives the other. The zero
// value means that no roots are recorded.
type rootDepths struct {
	first, last int  // the number of path components in each root
	isToFirst   bool // the first root is the target of the move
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
	all, written []string // all changed paths, and those that were written and not deleted
}

func (t *movingTxn) addFile(path string, isDeleted bool) {
	t.all = append(t.all, path)
	if !isDeleted {
		t.written = append(t.written, path)
	}
}

// isWhole reports whether t.all is known to list all files of the transaction. That can be known only
// for an undo, which records the number of its files.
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

// findRoots returns the source and the target path of the move, or nil if the known files do not show
// both. It sorts t.all.
func (t *movingTxn) findRoots() *moveRoots {
	slices.Sort(t.all)
	if t.roots.last == 0 || len(t.all) == 0 {
		return t.inferRoots()
	}
	ends := []string{t.all[0], t.all[len(t.all)-1]}
	slices.SortFunc(ends, compareRoots) // this differs from the plain order only if the roots are files
	r := &moveRoots{cutToDepth(ends[0], t.roots.first), cutToDepth(ends[1], t.roots.last)}
	if CheckApart(r.from, r.to) != nil {
		return nil
	}
	if t.roots.isToFirst {
		r.from, r.to = r.to, r.from
	}
	return r
}

// IsMove reports whether the command is a move, or the undo of one.
func (c Command) IsMove() bool { return c.Kind == Move || c.Kind == Undo && c.roots.last != 0 }

// RootsOfMove returns the source and the target path of a move, from the changes of one of its transactions. The
// undo of a move is a move in the other direction. ok is false if the changes are of another command, or do not
// show both paths.
func RootsOfMove(changes []Event) (from, to string, ok bool) {
	t := movingTxn{Command: CommandOf(changes[0].Fields, changes[0].Rev)}
	if !t.IsMove() {
		return "", "", false
	}
	for _, c := range changes {
		if !ctl.Contains(c.Path) {
			t.addFile(c.Path, c.Del)
		}
	}
	if len(t.written) == 0 || len(t.written) == len(t.all) {
		return "", "", false
	}
	r := t.findRoots()
	if r == nil {
		return "", "", false
	}
	return r.from, r.to, true
}

// HalfMoveError says that an undo would remove a moved value, and not bring back its old path.
type HalfMoveError struct {
	Path     string
	Rev      int64 // the revision of the move
	IsHidden bool  // the old path is hidden from the user: even an undo of "/" has not found it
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

// moveCheck holds the state of one call of KeepMovesWhole.
type moveCheck struct {
	src   Source
	goals []*Goal
	ties  []tie

	move     Command // the move that tieHalves has examined last
	roots    *moveRoots
	oldFiles Tree // a cache of the present files at roots.from
}

// KeepMovesWhole ensures that the plan removes a moved value from its new path only if the old path has
// the value afterwards (rule 4 in the package comment). If the old path is skipped, so is the new one:
// see Plan.Stranded. If no goal covers the old path, the error is a *HalfMoveError. KeepMovesWhole also
// drops the changes that would restore expired values.
//
// A rollback to a revision is exempt from the rule. Plan.MovedAway then lists the moved values that are
// lost.
func (p *Plan) KeepMovesWhole(ctx context.Context, src Source, goals []*Goal) error {
	m := moveCheck{src: src}
	m.goals = slices.DeleteFunc(slices.Clone(goals), func(g *Goal) bool { return !g.IsSelective() })
	if len(m.goals) == 0 {
		p.MovedAway = p.orderMovedValues()
		return nil
	}
	txns := make(map[int64]*movingTxn)
	for _, g := range m.goals {
		for _, st := range g.selected.streaks { // reset the results of an earlier plan for this goal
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

// spreadStays keeps each moved file at its new path if the undo cannot restore its old path. That can
// take several passes: after "mv /prod /old" and "mv /staging /prod", a new /staging keeps /prod in
// place, which in turn keeps /old.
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

// tieHalves pairs each file to which transaction t has moved a value with the source of that value. t
// lists only the files that the undo has selected.
func (m *moveCheck) tieHalves(ctx context.Context, t *movingTxn) (err error) {
	var targets []*streak
	for _, path := range slices.Sorted(slices.Values(t.written)) {
		st := findStreak(m.goals, path)
		// Skip a file of which the undo changes only the TTL.
		if c := st.change; st.has(t.Rev) && (c == nil || !c.Is.Exists() || c.removesValue()) {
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
		// If an earlier undo has restored a file without changing its counterpart, no value has moved.
		isCopy := whole.isWhole() && !isAmong(whole.all, source)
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

// isMoveOntoEqual reports whether the undo is of the last command at a path, and that command is a move
// that has replaced target by an equal file. Unless the undo also covers the move's old path, it would
// write nothing, and report success while the old path is still missing.
func (m *moveCheck) isMoveOntoEqual(target *streak, rev int64) bool {
	isAsBefore := target.change == nil && !target.stays
	return isAsBefore && target.goal.isLast && m.move.Kind == Move && target.goal.Is[target.path].Rev == rev
}

// readOldFile returns the present file at a path from which m.move has moved a value. source holds the
// changes that the undo reverts at that path, or is nil. A file that the user may not read is returned
// as missing.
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

// tieByValue pairs targets and sources by equal values, for a transaction whose roots are unknown. An
// example is "undo -at", which can revert several moves at once. Each file of the transaction that had a
// value before counts as a source of that value.
func (m *moveCheck) tieByValue(ctx context.Context, t *movingTxn, targets []*streak) (err error) {
	// sources has one placeholder for all files that had the same value before t. If any of these files
	// cannot be restored, spreadStays sets the placeholder's field stays.
	sources := make(map[string]*streak)
	isOutside := make(map[string]bool) // the values that came from a file which the undo does not cover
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

// orderMovedValues pairs each unpaired change that removes a moved value with a change that restores the
// same value, so that Split never writes the removal first. It returns the files whose values came from
// an mv, and are restored nowhere.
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

	restored := make(map[string][]string) // for each value, the paths to which the plan writes it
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

// inferRoots derives the two roots of a move from the paths in its transaction, if the stored mark lacks
// them: it has no tag, or one from before tags had roots. It returns nil if the paths do not pair up. A
// move keeps the order of its files, so the first source belongs to the first target.
func (t *movingTxn) inferRoots() *moveRoots {
	targets := slices.Sorted(slices.Values(t.written))
	sources := without(slices.Clone(t.all), targets)
	if t.Kind != Move || len(sources) == 0 || len(sources) != len(targets) {
		return nil
	}
	r := &moveRoots{sources[0], targets[0]}
	for path.Base(r.from) == path.Base(r.to) && CheckApart(path.Dir(r.from), path.Dir(r.to)) == nil {
		r.from, r.to = path.Dir(r.from), path.Dir(r.to)
	}
	if !slices.EqualFunc(sources, targets, func(from, to string) bool { return Rebase(from, r.from, r.to) == to }) {
		return nil
	}
	return r
}
