//go:build !race

package main

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// This file runs the undos of the model test, and compares them with model_goal_test.go.

// anyUndo returns an undo of any form. Most concern recent writes.
func (m *commandModel) anyUndo(user modelUser) undoRequest {
	q := undoRequest{user: user, paths: []string{m.anyDir()}}
	seen := m.log.filter(func(w *fileWrite) bool { return w.hasEffect() && user.mayRead(w.path) })
	if len(seen) == 0 || !user.mayRead(q.paths[0]) {
		return undoRequest{user: user, paths: []string{"/a"}}
	}
	w := oneOf(m, seen[max(0, len(seen)-oneOf(m, 1, 6, 20)):]...)

	switch dir := topDirOf(w.path); {
	case m.chance(20):
		q.paths = []string{w.path}
	case m.chance(20) && dir != q.paths[0]:
		q.paths = append(q.paths, dir)
	default:
		q.paths = []string{dir}
	}

	switch kind := m.rand.IntN(10); {
	case kind < 4:
		if slices.ContainsFunc(q.paths, func(root string) bool {
			last := lastChangeAt(m.log, user, root)
			return last != nil && last.by != nil && last.by.unfinished && last.by.undo != nil && last.by.undo.to > 0
		}) {
			q.paths = q.paths[:1] // one path could continue the rollback, and the other take back a command
		}
		return q
	case kind < 7:
		q.change = w.rev
	case kind < 8:
		q.to = w.rev - 1
	default:
		q.author, q.since = w.by.user, w.at.Add(-time.Second/2)
	}
	if m.chance(40) {
		q.paths = []string{"/"}
	}
	return q
}

func (q undoRequest) line() commandLine {
	line := commandLine{user: q.user, args: append([]string{"undo", "-f"}, q.paths...)}
	switch {
	case q.change > 0:
		return line.with("-change", fmt.Sprint(q.change))
	case q.to > 0:
		return line.with("-r", fmt.Sprint(q.to))
	case q.author != "":
		return line.with("-user", string(q.author), "-since", q.since.UTC().Format(time.RFC3339Nano))
	}
	return line
}

func (m *commandModel) undoInShell(user modelUser) {
	typed := m.anyUndo(user)
	if len(m.printed) > 0 && m.chance(35) {
		typed = oneOf(m, m.printed[max(0, len(m.printed)-oneOf(m, 1, 4)):]...)
	}
	m.runUndo(typed)
}

func (m *commandModel) runUndo(typed undoRequest) {
	m.repeat(typed.user, typed.paths, func() bool {
		m.passTime(time.Second)
		before, q := m.log, typed.resolve(m.log)
		cmd := m.log.commandFor(q.user, q.key(), q.paths...)
		cmd.undo = &q
		p := m.preview(typed.line())
		r := m.run(typed.line(), m.anyInterruption())
		writes := m.record(cmd)

		m.checkMoves(q, before, writes)
		m.checkUndone(q, before, r, writes.changes())
		m.checkAgainstPreview(p, r, writes)
		m.checkPrintedLine(r, writes)
		if len(writes) > 0 {
			cmd.unfinished = !maps.Equal(writes.changes(), p.changes)
		}
		return len(writes) > 0 && cmd.unfinished
	})
}

// checkUndone compares the changes and the status of an undo with the reference model.
func (m *commandModel) checkUndone(q undoRequest, before writeLog, r runResult, changes fileStates) {
	// A later write of the same value is another command's, so leaving its file alone is right too.
	var outcomes []undoOutcome
	for i := range 4 {
		variant := q
		variant.rewritesBlock, variant.trustsTwins = i&1 != 0, i&2 != 0
		outcomes = append(outcomes, variant.outcomes(before)...)
	}
	mayHaveStopped := r.status != 0 && (r.fault == bySignal || r.fault == byOutage)
	m.require(slices.ContainsFunc(outcomes, func(o undoOutcome) bool {
		if mayHaveStopped {
			return changes.isPartOf(o.changes)
		}
		left := slices.DeleteFunc(o.changes.paths(), func(file string) bool { _, ok := changes[file]; return ok })
		if len(left) > 0 && changes.isPartOf(o.changes) && (r.status == statusChanged || r.status == statusReadOnly) {
			return !slices.ContainsFunc(left, func(file string) bool { return !q.mayStay(before, file, changes) })
		}
		return maps.Equal(changes, o.changes) && slices.Contains(o.statuses, r.status)
	}), undoRule, "got %v with status %d, want %v with one of %v, and %v left alone",
		changes, r.status, outcomes[0].changes, outcomes[0].statuses, outcomes[0].left)
}

// checkMoves checks that no transaction of an undo has removed a moved value from its target before
// its source was back. It notes the values that the undo has moved back.
func (m *commandModel) checkMoves(q undoRequest, before, writes writeLog) {
	goals := q.goals(before)
	for _, w := range writes.filter((*fileWrite).hasEffect) {
		moves := goals.movesOf(w.path)
		if move := before.of(w.path).last(); q.to > 0 && move != nil { // -r may remove a moved value
			noteMoveBack(w, writes.of(move.movedFrom).last())
		}
		if len(moves) == 0 {
			continue
		}
		first := moves.last()
		source := goals[first.movedFrom]
		state := m.log.upTo(w.rev).tree()[first.movedFrom]

		// An author's own write of the value can be taken back together with its move.
		isBack := state.size == w.before.size || source.takesBack(first) && state == source.was
		isKept := slices.ContainsFunc(moves, func(move *fileWrite) bool {
			return m.log.upTo(w.rev).tree()[move.movedFrom].size == w.before.size
		})
		// If an undo has restored one value to two files, either can count as the target.
		isKept = isKept || first.by.undo != nil && slices.ContainsFunc(before, func(twin *fileWrite) bool {
			return twin.rev == first.rev && twin.after.size == w.before.size &&
				m.log.upTo(w.rev).tree()[twin.path].size == w.before.size
		})
		m.require(isBack || isKept || w.after.size == w.before.size, moveRule,
			"revision %d removes %v from %s, and its source %s is %v", w.rev, w.before, w.path, first.movedFrom, state)
		noteMoveBack(w, writes.of(first.movedFrom).last())
	}
}

// noteMoveBack notes a move if the source of an earlier one has received its value again.
func noteMoveBack(target, source *fileWrite) {
	if source != nil && source.after.size == target.before.size && target.after.size != target.before.size {
		source.movedFrom = target.path
	}
}
