//go:build !race

package main

import (
	"fmt"
	"path"
	"slices"
	"time"
)

// This file is the reference model of undo: what it has to write, by the log alone.

// The exit statuses of undo.
const (
	statusTooLate  = 4
	statusChanged  = 5
	statusNoFile   = 22
	statusRefused  = 64
	statusReadOnly = 127
)

// undoRequest is an undo. Without change, to and author, it is of the last change of each path.
type undoRequest struct {
	user   modelUser
	paths  []string
	change int64
	to     int64 // -r
	author modelUser
	since  time.Time

	chosen map[string]*fileWrite // by path: a write of the command to take back, or an expiry
	spared writeLog              // the writes of others during the rollback that it continues, whose files stay

	rewritesBlock bool // a write of the same value, or one that has expired, counts as a later change
	trustsTwins   bool // a moved value is safe if the same undo has written it to another file too
}

// resolve returns the request with the command that it takes back at each path. If it continues an
// interrupted undo, that is the result.
func (q undoRequest) resolve(log writeLog) undoRequest {
	if q.to > 0 || q.author != "" {
		return q
	}
	q.chosen = make(map[string]*fileWrite)
	for _, root := range q.paths {
		if q.change > 0 {
			q.chosen[root] = log.upTo(q.change).last()
			continue
		}
		w := lastChangeAt(log, q.user, root)
		if w == nil {
			continue
		}
		if c := w.by; c != nil && c.unfinished && c.undo != nil && c.user == q.user {
			switch rest := *w.undo; {
			case rest.to > 0 && isAtOrBelow(root, rest.paths...): // anyUndo then names one path
				rest.paths = q.paths
				rest.spared = log.upTo(w.rev)[c.begun:].filter(func(other *fileWrite) bool { return other.by != c })
				for _, g := range rest.goals(log) {
					if g.differs() { // otherwise the rollback is complete at this path, and is taken back
						return rest
					}
				}
			case rest.chosen != nil && isAtOrBelow(w.path, rest.paths...):
				w = rest.chosen[rest.paths[slices.IndexFunc(rest.paths, func(p string) bool { return isAtOrBelow(w.path, p) })]]
			}
		}
		q.chosen[root] = w
	}
	return q
}

// key is the same for the repetition of a resolved request, which may name other paths.
func (q undoRequest) key() string {
	var commands []string
	for _, root := range q.paths {
		if w := q.chosen[root]; w != nil {
			commands = append(commands, fmt.Sprintf("%p", w.by))
		}
	}
	return fmt.Sprintln("undo", q.to, q.author, q.since, slices.Compact(commands))
}

// selects reports whether a resolved request takes back a write.
func (q undoRequest) selects(w *fileWrite) bool {
	for _, root := range q.paths {
		switch chosen := q.chosen[root]; {
		case !isAtOrBelow(w.path, root):
		case q.author != "":
			return w.by != nil && w.by.user == q.author && !w.at.Before(q.since)
		case chosen != nil:
			return w == chosen || w.by != nil && w.by == chosen.by
		}
	}
	return false
}

// lastChangeAt returns the newest write at a path whose effect a user still sees, or nil. The expiry
// of a file counts only for its own path.
func lastChangeAt(log writeLog, user modelUser, root string) *fileWrite {
	if w := log.of(root).last(); w != nil && w.by == nil && user.mayRead(root) {
		return w
	}
	for _, w := range slices.Backward(log) {
		isMove := w.movedFrom != "" && log.of(w.path).last().after.exists() // also onto an equal value
		if !w.hasEffect() && !isMove || !isAtOrBelow(w.path, root) || !user.mayRead(w.path) {
			continue
		}
		g := goalOf(log.of(w.path), func(other *fileWrite) bool { return other.by == w.by }, false)
		if (g.differs() || isMove) && !g.changedSince {
			return w
		}
	}
	return nil
}

// fileGoal is what an undo means for one file.
type fileGoal struct {
	run          writeLog // the last unbroken run of selected writes
	is, was      fileState
	changedSince bool // by another command
}

func (g fileGoal) differs() bool { return g.is != g.was }

// takesBack reports whether the goal of a source has its half of a move. An undo writes that half later
// if one transaction has no room for both.
func (g fileGoal) takesBack(move *fileWrite) bool {
	return slices.ContainsFunc(g.run, func(w *fileWrite) bool {
		return w.rev <= move.rev || (w.by == move.by && w.before.size == move.after.size)
	})
}

// goalOf returns the goal for the writes of one file.
func goalOf(log writeLog, selects func(*fileWrite) bool, rewritesBlock bool) (g fileGoal) {
	for _, w := range log {
		switch {
		case selects(w) && g.changedSince:
			g.run, g.changedSince = writeLog{w}, false
		case selects(w):
			g.run = append(g.run, w)
		case len(g.run) > 0 && (w.hasEffect() || rewritesBlock && w.by != nil):
			g.changedSince = true
		}
	}
	if len(g.run) == 0 {
		return g
	}

	last := log.last()
	g.is, g.was = last.after, g.run[0].before
	isLaterExpiry := func(w *fileWrite) bool { return w.by == nil && w.rev > g.run.last().rev }
	if !g.is.exists() && g.was.ttl > 0 && slices.ContainsFunc(log, isLaterExpiry) { // the old state would be gone too
		g.was = fileState{}
	}
	g.changedSince = g.changedSince && (!isLaterExpiry(last) || rewritesBlock)
	return g
}

// undoGoals has the goal of each file that an undo concerns.
type undoGoals map[string]fileGoal

// goals returns the goals of a resolved request.
func (q undoRequest) goals(log writeLog) undoGoals {
	goals, then := make(undoGoals), log.upTo(q.to).tree()
	for file, state := range log.tree() {
		switch {
		case !isAtOrBelow(file, q.paths...) || !q.user.mayRead(file) || path.Base(file) == sessionName:
		case q.to == 0:
			if g := goalOf(log.of(file), q.selects, q.rewritesBlock); len(g.run) > 0 {
				goals[file] = g
			}
		case len(q.spared.of(file)) == 0:
			goals[file] = fileGoal{is: state, was: then[file]}
		}
	}
	return goals
}

// movesOf returns the selected moves that have brought the present value to a file, newest first.
func (goals undoGoals) movesOf(file string) (moves writeLog) {
	if !goals[file].is.exists() {
		return nil
	}
	for run := goals[file].run; ; {
		w := run.filter((*fileWrite).hasEffect).last()
		if w == nil || w.movedFrom == "" {
			return moves
		}
		moves, run = append(moves, w), goals[w.movedFrom].run.upTo(w.rev-1)
	}
}

// undoOutcome is what an undo has to do.
type undoOutcome struct {
	changes  fileStates
	statuses []int    // any of them
	left     []string // the files that differ, and stay
}

// outcomes returns what a resolved request may do. There are two if a refusal is optional.
func (q undoRequest) outcomes(log writeLog) []undoOutcome {
	noChange := []int{statusNoFile, statusTooLate, statusRefused}
	if q.chosen != nil && len(q.chosen) < len(q.paths) {
		return []undoOutcome{{statuses: noChange}}
	}
	goals, tree := q.goals(log), log.tree()
	o := undoOutcome{changes: make(fileStates)}
	refusal := undoOutcome{statuses: []int{statusRefused}}
	mayRefuse := false

	for _, file := range tree.paths() {
		g := goals[file]
		mayRefuse = mayRefuse || slices.ContainsFunc(g.run, q.leavesOutSource) ||
			slices.ContainsFunc(g.run, func(w *fileWrite) bool { return q.splitsMovingUndo(log, w) })
		var stays []int
		switch {
		case !g.differs():
			continue
		case g.changedSince:
			stays = []int{statusChanged}
		case !q.user.mayWrite(file):
			stays = []int{statusReadOnly}
		}

		for i, move := range goals.movesOf(file) {
			source, isNamed := goals[move.movedFrom], isAtOrBelow(move.movedFrom, q.paths...)
			isSafe := tree[move.movedFrom].size == move.after.size // the value is at both paths
			isSelected := source.takesBack(move)
			comesBack := isSelected && (!source.differs() || !source.changedSince && q.user.mayWrite(move.movedFrom))
			isSafe = isSafe || q.trustsTwins && move.by.undo != nil && slices.ContainsFunc(log, func(twin *fileWrite) bool {
				return twin.rev == move.rev && twin != move && twin.after.size == move.after.size
			})
			switch {
			case g.is.size == g.was.size: // only the TTL goes back
			case !isNamed && !isSafe && i > 0: // the value has moved on from there
				stays, mayRefuse = []int{statusChanged, statusReadOnly}, true
			case !isNamed && !isSafe && stays == nil && q.user.mayRead(move.movedFrom):
				return []undoOutcome{refusal}
			case !comesBack && !isSafe:
				stays = []int{statusChanged, statusReadOnly}
			}
		}

		if stays == nil {
			o.changes[file] = g.was
		} else {
			o.left, o.statuses = append(o.left, file), append(o.statuses, stays...)
		}
	}

	slices.Sort(o.statuses)
	if o.statuses = slices.Compact(o.statuses); len(o.left) == 0 {
		o.statuses = []int{0}
	}
	if len(goals) == 0 || q.to > 0 && len(o.changes) == 0 { // there is no such change, or no such path
		o.statuses = append(o.statuses, noChange...)
	}
	if mayRefuse || q.isMixed() && slices.ContainsFunc(o.changes.paths(), func(file string) bool {
		return o.changes[file].size >= largeSize
	}) {
		return []undoOutcome{o, refusal}
	}
	return []undoOutcome{o}
}

// leavesOutSource reports whether a write is half of a move, and the undo lacks the other half.
func (q undoRequest) leavesOutSource(w *fileWrite) bool {
	source := &fileWrite{path: w.movedFrom, by: w.by, at: w.at}
	return w.movedFrom != "" && (!q.user.mayRead(source.path) || !q.selects(source))
}

// mayStay reports whether an undo may leave a file alone, although no value would be lost without it:
// a selected transaction has brought it the value of another file, which the undo has not written.
func (q undoRequest) mayStay(log writeLog, file string, written fileStates) bool {
	return slices.ContainsFunc(q.goals(log)[file].run, func(to *fileWrite) bool {
		return slices.ContainsFunc(log, func(from *fileWrite) bool {
			isSource := from.path == to.movedFrom || to.by != nil && to.by.undo != nil && from.before.size == to.after.size
			state, isWritten := written[from.path]
			return from.rev == to.rev && from != to && isSource && (!isWritten || state.size != to.after.size)
		})
	})
}

// splitsMovingUndo reports whether a write is from a transaction of an undo that has moved a value, and
// the request lacks one of its files. The history does not say which file has received that value.
func (q undoRequest) splitsMovingUndo(log writeLog, w *fileWrite) bool {
	txn := log.filter(func(other *fileWrite) bool { return other.rev == w.rev })
	receives := func(to *fileWrite) bool {
		return to.after.exists() && slices.ContainsFunc(txn, func(from *fileWrite) bool {
			return from != to && from.before.size == to.after.size
		})
	}
	if w.by == nil || w.by.undo == nil || !w.after.exists() {
		return false
	}
	return slices.ContainsFunc(txn, receives) &&
		slices.ContainsFunc(txn, func(other *fileWrite) bool { return !q.user.mayRead(other.path) || !q.selects(other) })
}

// isMixed reports whether two paths have different last commands. No line could continue their undo,
// so it has to fit into one transaction.
func (q undoRequest) isMixed() bool {
	return len(q.chosen) == 2 && len(q.paths) == 2 && q.chosen[q.paths[0]].by != q.chosen[q.paths[1]].by
}
