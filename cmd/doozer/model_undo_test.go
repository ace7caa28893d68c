//go:build !race

package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file runs the undos of the model test, and compares them with model_rules_test.go.

// anyUndo returns an undo of any form. Most concern recent writes.
func (m *commandModel) anyUndo(user modelUser) undoRequest {
	q := undoRequest{user: user, paths: []string{m.anyDir()}}
	seen := m.log.filter(func(w *fileWrite) bool { return w.hasEffect() && w.by.user != "" && user.mayRead(w.path) })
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
		return q
	case kind < 7:
		q.change = w.rev
	case kind < 8:
		q.to = w.rev - 1
	default:
		q.author, q.since = w.by.user, w.at.Add(-time.Second/2)
		for _, earlier := range slices.Backward(m.log.upTo(w.rev)) { // a time between two commands
			if earlier.at.After(q.since.Add(-time.Second / 4)) {
				q.since = earlier.at.Add(-time.Second / 2)
			}
		}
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

// undoInTurn runs the last few printed lines, the newest first.
func (m *commandModel) undoInTurn(modelUser) {
	for _, typed := range slices.Backward(m.printed[max(0, len(m.printed)-oneOf(m, 2, 3)):]) {
		m.runUndo(typed)
	}
}

// undoAfterExpiry gives a file a short TTL, perhaps in place of another one, and undoes that too late.
func (m *commandModel) undoAfterExpiry(user modelUser) {
	file := m.anyFileIn("/a")
	for _, ttl := range oneOf(m, []time.Duration{1}, []time.Duration{20, 1}, []time.Duration{1, 1}) {
		m.passTime(time.Second)
		m.setFile(ann, file, fileState{size: m.anyState().size, ttl: ttl * time.Minute})
	}
	m.passTime(time.Minute)
	m.runUndo(undoRequest{user: user, paths: []string{"/a"}})
}

func (m *commandModel) runUndo(typed undoRequest) {
	m.repeat(typed.user, typed.paths, func() bool {
		m.passTime(time.Second)
		if typed.mayContinueRollback(m.log) {
			return false
		}
		before, q, now := m.log, typed.resolve(m.log), time.Now()
		cmd := m.log.commandFor(q.user, q.key(), true, q.paths...)
		cmd.undo = &q
		p := m.preview(typed.line())
		m.checkChangeLines(typed, q, p)
		r := m.run(typed.line(), m.anyFaults(q.paths...))
		writes := m.record(cmd)

		m.checkContinued(r, before, writes)
		m.checkMoves(q, before, now, writes)
		m.checkUndone(q, before, now, r, writes.changes())
		m.checkAgainstPreview(p, r, before, writes)
		m.checkPrintedLine(r, writes)
		return m.noteEnd(p, r, writes)
	})
}

// mayContinueRollback reports whether one path could continue a rollback, and another one take back a
// command. The model has no rule for that.
func (q undoRequest) mayContinueRollback(log writeLog) bool {
	return len(q.paths) > 1 && q.change == 0 && q.to == 0 && q.author == "" && slices.ContainsFunc(q.paths, func(root string) bool {
		last := log.lastChangeAt(q.user, root)
		return last != nil && last.undo != nil && last.undo.to > 0 && log.saysMoreFollows(last.by)
	})
}

var changeLine = regexp.MustCompile(`(?m)^doozer: to do this: doozer undo -change (\d+) (.+)$`)

// checkChangeLines checks that the preview of an undo of the last change names that command, in a line
// that shows the same.
func (m *commandModel) checkChangeLines(typed, q undoRequest, p shownPlan) {
	if typed.change > 0 || q.chosen == nil || len(p.changes) == 0 || q.isMixed() {
		return
	}
	match := changeLine.FindStringSubmatch(p.stderr)
	m.require(match != nil, lastRule, "the preview prints no line with -change")
	rev, _ := strconv.ParseInt(match[1], 10, 64)
	named, last := m.log.upTo(rev).last(), q.chosen[q.paths[0]]
	m.require(named.rev == rev && named.by == last.by, lastRule, "it names revision %d, and not %d", rev, last.rev)

	same := m.preview(undoRequest{user: q.user, paths: strings.Fields(match[2]), change: rev}.line())
	m.require(maps.Equal(p.changes, same.changes), previewRule, "it showed %v, and its line %v", p.changes, same.changes)
}

// checkUndone compares the changes and the status of an undo with the rules.
func (m *commandModel) checkUndone(q undoRequest, before writeLog, now time.Time, r runResult, changes fileStates) {
	o := q.outcome(before, now)
	isRight := maps.Equal(changes, o.changes) && slices.Contains(o.statuses, r.status)
	isTooLarge := q.isMixed() && slices.ContainsFunc(o.changes.paths(), func(file string) bool {
		return o.changes[file].size >= largeSize
	})
	switch {
	case r.wasOvertaken, r.status != 0 && (r.fault == bySignal || r.fault == byOutage):
		isRight = changes.isPartOf(o.changes)
	case len(changes) == 0 && (r.status == statusChanged || r.status == statusRefused) && q.leavesDenial(before, now):
		isRight = true
	case r.status == statusRefused && (o.isLoose || isTooLarge):
		isRight = len(changes) == 0
	case o.isLoose && (r.status == statusChanged || r.status == statusReadOnly):
		isRight = changes.isPartOf(o.changes)
	}
	m.require(isRight, undoRule, "got %v with status %d, want %v with one of %v", changes, r.status, o.changes, o.statuses)
}

// leavesDenial reports whether an undo may move a file that bob cannot read back to a path that he can. It is
// then refused without -expose.
func (q undoRequest) leavesDenial(log writeLog, now time.Time) bool {
	for file, f := range q.files(log, now) {
		if !bob.mayRead(file) && f.want != f.now && slices.ContainsFunc(f.writes, func(w *fileWrite) bool {
			return w.mayHaveMoved || w.movedFrom != "" && bob.mayRead(w.movedFrom)
		}) {
			return true
		}
	}
	return false
}

// checkMoves checks that no transaction of an undo has removed a moved value from its target before
// its source was back.
func (m *commandModel) checkMoves(q undoRequest, before writeLog, now time.Time, writes writeLog) {
	files := q.files(before, now)
	for _, w := range writes {
		move := files[w.path].writes.filter((*fileWrite).hasEffect).last()
		if move == nil || move.movedFrom == "" || w.before.size != move.after.size || w.after.size == w.before.size {
			continue
		}
		source, history := files[move.movedFrom], m.log.upTo(w.rev).of(move.movedFrom)
		if history.last().rev == m.intrusion && history[len(history)-2].by == w.by { // it was back, and is overwritten
			continue
		}

		// An author's own write of the value can be taken back together with its move.
		state := history.last().after
		isBack := state == source.want && slices.ContainsFunc(source.writes, func(s *fileWrite) bool { return s.rev == move.rev })
		m.require(isBack || state.size == w.before.size, moveRule,
			"revision %d removes %v from %s, and its source %s is %v", w.rev, w.before, w.path, move.movedFrom, state)
	}

	for _, w := range writes {
		noteMovesBack(q, before, files, writes.filter(func(other *fileWrite) bool { return other.rev == w.rev && w.hasTag }))
	}
}

// noteMovesBack notes the pairs in a transaction of an undo, if that has moved a value back.
func noteMovesBack(q undoRequest, before writeLog, files map[string]undoneFile, txn writeLog) {
	pairs, hasMoved, mayHaveMoved := make(map[*fileWrite]string), false, false
	for _, target := range txn {
		undone := files[target.path].writes
		if q.to > 0 {
			undone = before.of(target.path)
		}
		for _, move := range undone {
			isPlain := q.to == 0 && q.author == "" && !q.isMixed() && !move.mayHaveMoved
			mayHaveMoved = mayHaveMoved || !isPlain && (move.movedFrom != "" || move.mayHaveMoved)
			source := txn.of(move.movedFrom).last()
			if source == nil || !source.after.exists() || q.to > 0 {
				continue
			}
			isMove := source.after.size == target.before.size && target.after.size != target.before.size
			if hasMoved = hasMoved || isMove; isMove || isPlain {
				pairs[source] = target.path
			}
		}
	}
	for _, w := range txn {
		if w.mayHaveMoved = mayHaveMoved; hasMoved {
			w.movedFrom = pairs[w]
		}
	}
}
