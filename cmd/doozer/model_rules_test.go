//go:build !race

package main

import (
	"fmt"
	"path"
	"slices"
	"time"
)

// This file has the four rules of undo, in terms of the trees before and after each revision.

// The exit statuses of undo.
const (
	statusTooLate  = 4
	statusChanged  = 5
	statusNoFile   = 22
	statusRefused  = 64
	statusReadOnly = 127
)

// commandFor is rule 1. It returns the command that a run at some paths continues, or else a new one.
func (l writeLog) commandFor(user modelUser, key string, mayOnlyDelete bool, roots ...string) *modelCommand {
	fresh := &modelCommand{user: user, key: key, begun: len(l)}
	there := l.filter(func(w *fileWrite) bool { return w.by != nil && isAtOrBelow(w.path, roots...) })
	newest := there.filter(func(w *fileWrite) bool { return w.by.user == user }).last()
	if newest == nil || newest.by.key != key || !newest.hasTag || !l.saysMoreFollows(newest.by) {
		return fresh
	}

	hasLeftFile := slices.ContainsFunc(there, func(w *fileWrite) bool {
		return w.by.user == user && w.by.key == key && w.hasTag && w.after.exists() && l.of(w.path).last() == w
	})
	isCompleted := slices.ContainsFunc(there, func(w *fileWrite) bool {
		return w.rev > newest.rev && w.hasTag && w.ends && user.mayRead(w.path)
	})
	if isCompleted || !hasLeftFile && !mayOnlyDelete {
		return fresh
	}
	return newest.by
}

// saysMoreFollows reports whether the newest transaction of a command has a record of that. Without a
// tag, only a rollback has one.
func (l writeLog) saysMoreFollows(c *modelCommand) bool {
	newest := l.filter(func(w *fileWrite) bool { return w.by == c }).last()
	return !newest.ends && (newest.hasTag || newest.undo != nil && newest.undo.to > 0)
}

// lastChangeAt is rule 2. It returns the newest write by which a command has changed a value or a TTL
// at a path, or has moved a file there, or nil. The expiry of a file counts only for its own path.
func (l writeLog) lastChangeAt(user modelUser, root string) *fileWrite {
	return l.filter(func(w *fileWrite) bool {
		isNamedExpiry := w.by == nil && w.path == root
		return (w.hasEffect() || w.movedFrom != "" || isNamedExpiry) && isAtOrBelow(w.path, root) && user.mayRead(w.path)
	}).last()
}

// undoRequest is an undo. Without change, to and author, it is of the last change of each path.
type undoRequest struct {
	user   modelUser
	paths  []string
	change int64
	to     int64 // -r
	author modelUser
	since  time.Time

	chosen map[string]*fileWrite // by path: a write of the command to take back, or an expiry
	scopes map[string][]string   // by path: those of the undo that it continues there, to which it keeps
	spared writeLog              // the writes of others during the rollback that it continues, whose files stay
}

// resolve returns the request with the command that it takes back at each path. The user's own
// interrupted undo is continued instead.
func (q undoRequest) resolve(log writeLog) undoRequest {
	if q.to > 0 || q.author != "" {
		return q
	}
	q.chosen, q.scopes = make(map[string]*fileWrite), make(map[string][]string)
	for _, root := range q.paths {
		w := log.lastChangeAt(q.user, root)
		if q.change > 0 {
			w = log.upTo(q.change).last()
		}
		if w == nil {
			continue
		}

		if q.change == 0 && w.undo != nil && w.by.user == q.user && log.saysMoreFollows(w.by) {
			rest := *w.undo
			i := slices.IndexFunc(rest.paths, func(p string) bool { return isAtOrBelow(w.path, p) })
			switch {
			case rest.to > 0: // see mayContinueRollback
				rest.paths = []string{max(root, rest.paths[i])} // the deeper one
				rest.spared = log.upTo(w.rev)[w.by.begun:].filter(func(other *fileWrite) bool { return other.by != w.by })
				for _, f := range rest.files(log, time.Time{}) {
					if f.want != f.now { // otherwise the rollback is complete at this path, and is taken back
						return rest
					}
				}
			case rest.chosen != nil && w.hasTag:
				for _, earlier := range log.filter(func(other *fileWrite) bool { return other.by == w.by }) {
					for _, named := range earlier.undo.pathsOfLine() {
						if isAtOrBelow(earlier.path, named) && isAtOrBelow(earlier.path, root) && q.user.mayRead(earlier.path) {
							q.scopes[root] = append(q.scopes[root], named)
						}
					}
				}
				w = rest.chosen[rest.paths[i]]
			}
		}
		q.chosen[root] = w
	}
	return q
}

// pathsOfLine returns the paths to which a resolved request keeps.
func (q undoRequest) pathsOfLine() (paths []string) {
	for _, root := range q.paths {
		if isAtOrBelow(root, q.scopes[root]...) || q.scopes[root] == nil {
			paths = append(paths, root)
		} else {
			paths = append(paths, q.scopes[root]...)
		}
	}
	return paths
}

// key is the same for the repetition of a resolved request, which may name other paths.
func (q undoRequest) key() string {
	var commands []string
	for _, root := range q.paths {
		if w := q.chosen[root]; w != nil && w.by != nil {
			commands = append(commands, fmt.Sprintf("%p", w.by))
		} else if w != nil {
			commands = append(commands, fmt.Sprint(w.rev))
		}
	}
	return fmt.Sprintln("undo", q.to, q.author, q.since, slices.Compact(commands))
}

// selects reports whether a resolved request takes back a write.
func (q undoRequest) selects(w *fileWrite) bool {
	for _, root := range q.paths {
		switch chosen := q.chosen[root]; {
		case !isAtOrBelow(w.path, root) || !q.user.mayRead(w.path):
		case q.scopes[root] != nil && !isAtOrBelow(w.path, q.scopes[root]...):
		case q.author != "":
			return w.by != nil && w.by.user == q.author && !w.at.Before(q.since)
		case chosen != nil:
			return w.rev == chosen.rev || w.by != nil && w.by == chosen.by
		}
	}
	return false
}

// undoneFile is what an undo means for one file.
type undoneFile struct {
	writes    writeLog // that it takes back
	now, want fileState
	isSkipped bool
	hasLapsed bool // the file is missing, and the wanted value would have expired by now
}

// threeStates is rule 3, for all writes of one file. A selected write that finds the file as an earlier
// one has left it is taken back together with that.
func threeStates(history writeLog, selects func(*fileWrite) bool, now time.Time) (f undoneFile) {
	var after fileState
	var before *fileWrite // the write whose state the first selected one has found
	isAsAfter, isExpired := false, false
	for i, w := range history {
		switch {
		case !selects(w):
			isExpired = w.by == nil && isAsAfter && after.exists()
			isAsAfter = len(f.writes) > 0 && (isExpired || w.after == after)
			continue
		case !isAsAfter:
			f.writes, before = nil, history[:i].last()
		}
		f.writes, after, isAsAfter, isExpired = append(f.writes, w), w.after, true, false
	}
	if len(f.writes) == 0 {
		return f
	}

	f.now, f.want = history.last().after, f.writes[0].before
	f.hasLapsed = !f.now.exists() && f.want.ttl > 0 && f.writes[0].by != nil && before.at.Add(f.want.ttl).Before(now)
	if isExpired && f.hasLapsed {
		f.want = f.now
	}
	f.isSkipped = !isAsAfter && f.now != f.want
	return f
}

// files returns the files that a resolved request concerns.
func (q undoRequest) files(log writeLog, now time.Time) map[string]undoneFile {
	files, then := make(map[string]undoneFile), log.upTo(q.to).tree()
	for file, state := range log.tree() {
		switch {
		case !isAtOrBelow(file, q.paths...) || !q.user.mayRead(file) || path.Base(file) == sessionName:
		case q.to == 0:
			if f := threeStates(log.of(file), q.selects, now); len(f.writes) > 0 {
				files[file] = f
			}
		case len(q.spared.of(file)) == 0:
			files[file] = undoneFile{now: state, want: then[file]}
		}
	}
	return files
}

// undoOutcome is what an undo has to do.
type undoOutcome struct {
	changes  fileStates
	statuses []int // any of them

	// isLoose says that no record shows the user which files have moved: it takes back several moves at
	// once, or an undo that has, or one with hidden files. It may then refuse, or leave further files
	// alone, as long as its status says so. checkMoves still applies.
	isLoose bool
}

// outcome applies rules 3 and 4 to a resolved request.
func (q undoRequest) outcome(log writeLog, now time.Time) undoOutcome {
	noChange := []int{statusNoFile, statusTooLate, statusRefused}
	if q.chosen != nil && len(q.chosen) < len(q.paths) {
		return undoOutcome{statuses: noChange}
	}
	files, tree := q.files(log, now), log.tree()
	o, status := undoOutcome{changes: make(fileStates)}, 0
	stays := make(map[string]bool)
	for file, f := range files {
		switch {
		case f.want == f.now:
		case f.isSkipped:
			stays[file], status = true, statusChanged
		case !q.user.mayWrite(file):
			stays[file] = true
			if status == 0 {
				status = statusReadOnly
			}
		default:
			o.changes[file] = f.want
		}
		o.isLoose = o.isLoose || slices.ContainsFunc(f.writes, func(w *fileWrite) bool {
			return w.mayHaveMoved || q.author != "" && w.movedFrom != "" || log.hidesMoveOfUndo(q.user, w)
		})
	}

	if !o.isLoose && q.missesSourceOfEqualMove(log, files) {
		return undoOutcome{statuses: []int{statusRefused}}
	}

	// Rule 4: a moved value leaves its new path only if the old path has it afterwards.
	for _, file := range o.changes.paths() {
		f := files[file]
		for _, move := range f.writes {
			source := move.movedFrom
			if source == "" || o.isLoose || !f.now.exists() || f.now.size == f.want.size {
				continue
			}
			_, isWritten := o.changes[source]
			hasCopy := !isWritten && tree[source].size == f.now.size && q.user.mayRead(source)
			isTakenBack := slices.ContainsFunc(files[source].writes, func(w *fileWrite) bool { return w.rev == move.rev })
			switch {
			case hasCopy, isTakenBack && !stays[source]:
			case len(files[source].writes) == 0:
				return undoOutcome{statuses: []int{statusRefused}}
			default:
				delete(o.changes, file)
				if status == 0 {
					status = statusChanged
				}
			}
		}
	}

	o.dropLapsed(files)
	o.statuses = []int{status}
	if len(files) == 0 || q.to > 0 && len(o.changes) == 0 { // there is no such change, or no such path
		o.statuses = append(o.statuses, noChange...)
	}
	return o
}

// dropLapsed leaves out the lapsed files, unless their values still exist at other paths and move back.
func (o *undoOutcome) dropLapsed(files map[string]undoneFile) {
	for _, source := range o.changes.paths() {
		movesBack := slices.ContainsFunc(o.changes.paths(), func(target string) bool {
			f := files[target]
			isPair := slices.ContainsFunc(f.writes, func(w *fileWrite) bool {
				return w.movedFrom == source ||
					o.isLoose && (w.mayHaveMoved || w.movedFrom != "") && f.now.size == files[source].want.size
			})
			return isPair && f.now.exists() && f.now.size != f.want.size
		})
		if files[source].hasLapsed && !movesBack {
			delete(o.changes, source)
		}
	}
}

// missesSourceOfEqualMove reports whether the last change at a path has moved a file onto an equal one,
// whose source is neither named nor back.
func (q undoRequest) missesSourceOfEqualMove(log writeLog, files map[string]undoneFile) bool {
	tree := log.tree()
	for file, f := range files {
		move := log.of(file).last()
		isChosen := q.change == 0 && slices.ContainsFunc(q.paths, func(root string) bool {
			return isAtOrBelow(file, root) && q.chosen[root] != nil && log.lastChangeAt(q.user, root).by == move.by
		})
		if !isChosen || f.want != f.now || move.movedFrom == "" || move.undo != nil {
			continue
		}
		isBack := tree[move.movedFrom].size == f.now.size && q.user.mayRead(move.movedFrom)
		if !isBack && len(files[move.movedFrom].writes) == 0 {
			return true
		}
	}
	return false
}

// hidesMoveOfUndo reports whether a write is from an undo that has moved values back, in a transaction
// that the user cannot see whole.
func (l writeLog) hidesMoveOfUndo(user modelUser, w *fileWrite) bool {
	txn := l.filter(func(other *fileWrite) bool { return other.rev == w.rev && w.undo != nil })
	return slices.ContainsFunc(txn, func(other *fileWrite) bool { return other.movedFrom != "" }) &&
		slices.ContainsFunc(txn, func(other *fileWrite) bool { return !user.mayRead(other.path) })
}

// isMixed reports whether two paths have different last commands. No line could continue their undo,
// so it has to fit into one transaction.
func (q undoRequest) isMixed() bool {
	if len(q.chosen) < 2 {
		return false
	}
	a, b := q.chosen[q.paths[0]], q.chosen[q.paths[1]]
	return a.rev != b.rev && (a.by != b.by || a.by == nil)
}
