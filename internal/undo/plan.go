// Package undo plans how ordinary writes bring the files of a running cluster to another state: an
// earlier one for "doozer undo", "doozer-backup undo" and the web page, or the content of a local
// directory for "doozer import", or the result of a copy or a move. It writes and prints nothing.
//
// The package uses these terms:
//
//   - A root is a path or a glob that the user has named.
//   - A goal holds the present and the wanted files of one root. It is selective if it reverts only
//     some changes, and keeps later ones. A rollback instead reverts all changes since a revision.
//   - A command is one import, cp, mv, undo or other write. It can take several transactions and, after
//     an interruption, several runs.
//   - A mark ties a write to its command. It is stored in two fields of the write's metadata: the note
//     and the tag.
//   - A streak is the series of changes to one file that an undo reverts.
//   - A link is the file below ctl.Links that holds another file's TTL or session.
//   - The history is a node's recent changes in memory. The log also includes the node's journal.
//
// An undo follows four rules, much like "git revert":
//
//  1. Which writes. Each transaction of a command has the command's mark. A rerun joins an interrupted
//     command if all of these hold: the command's newest transaction says that more follows, its user
//     has written nothing else at its roots since, and no other command has ended there. If that
//     transaction has no tag, the rerun is a new command.
//  2. Which command. The undo of a path takes the last command that has changed a value or a TTL there,
//     or has moved a file there. An expiry or a session's write counts only if the user has named that
//     very file, or if the session has replaced an ordinary file. The user's own unfinished undo is
//     continued.
//  3. Each file has three states: before the command, after it, and now. Only values and TTLs count. A
//     file in the state "before" needs nothing. A file that is in the state "after", or has expired from
//     it, is restored to "before". Any other file is skipped. A value that is gone stays gone if it
//     would have expired by now without the command.
//  4. A move records its two roots, and its halves, the deleted and the written files, pair by their
//     relative paths. A moved value leaves its new path only if the old one has it afterwards.
//
// The files:
//
//	source.go       Source, through which the planner reads a cluster
//	log.go          past changes, from the history and the journal
//	mark.go         Mark and Command: what a write records about its command
//	repeat.go       rule 1
//	last_change.go  rule 2
//	selection.go    rule 3
//	expiry.go       the TTLs in rule 3
//	narrow.go       the parts of the tree that an undo has to read
//	moves.go        rule 4
//	selector.go     the changes that -change and -user choose
//	goal.go         Goal: the present state of a path, and the wanted one
//	merge.go        Merge, the plan of all imports, copies, moves and diffs
//	transfer.go     the Merge of a copy or a move within the cluster
//	plan.go         Compare, which finds the changes
//	split.go        Split, which puts them into transactions
//
// Each write depends on the revision that its file had in the plan, so none overwrites a later one. A
// plan is only the difference between two states, so an interrupted command continues by planning again.
package undo

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ha/doozer/store"
)

// File is one state of a file. The zero value stands for a missing one.
type File struct {
	Value    []byte
	Rev      int64
	Created  int64         // the revision that has created the file, or 0 if unknown
	Fields   []byte        // the metadata of the file's latest change
	Lifetime time.Duration // the TTL, or 0 if the file has none
	Session  string        // the session that owns the file, or ""

	ownedSince int64 // the revision that has given the file to a session, or 0 if unknown
	ttlSetAt   int64 // when the TTL was last set, in Unix milliseconds
}

// Exists reports whether there is a file.
func (f File) Exists() bool { return f.Rev != store.Missing }

// Equals reports whether two states are both missing, or have the same value, TTL and session.
func (f File) Equals(other File) bool {
	return f.hasContentOf(other) && f.Session == other.Session
}

// hasContentOf is Equals without regard to sessions.
func (f File) hasContentOf(other File) bool {
	return f.Exists() == other.Exists() && bytes.Equal(f.Value, other.Value) && f.Lifetime == other.Lifetime
}

// isOrdinary reports whether there is a file that belongs to no session.
func (f File) isOrdinary() bool { return f.Exists() && f.Session == "" }

// Tree holds files by path: one file, the files below a directory, or the matches of a glob.
type Tree map[string]File

// Unwritten is the placeholder in File.Rev for a file that an import, a copy or a move has yet to write.
const Unwritten = -1

// Change is a file as it is, and as it is going to be.
type Change struct {
	Path     string
	Is, Want File
	streak   *streak // the writes that this change reverts; nil unless the undo is of selected changes
	depth    int     // the number of components in Goal.Root or Merge.Root: see Dir

	// MovesFrom is the change of the file whose value moves to Path, or nil. Both changes are in the same
	// transaction, so a value is never lost or doubled, and never takes space twice.
	//
	// In a move, MovesFrom is a deletion that Plan.Changes does not list. In an undo, Plan.Changes lists
	// both changes, and Split links them. MovesFrom can then have a MovesFrom itself.
	MovesFrom *Change

	movesBackTo string     // the old path of the moved value that an undo removes from this file
	roots       *moveRoots // the directories or files between which the value moves back, or nil if unknown
	// sourceRev is the revision of the file at movesBackTo if that file has the value again, and
	// otherwise 0. The transaction checks this revision.
	sourceRev int64
	// isCounted says that the transaction may record how many files it changes (Mark.files), including
	// this one. Even a deletion must then check that its file still exists, or that number would be
	// wrong.
	isCounted bool
}

// Needs returns the old path of the moved value that this change removes, or "". A writer that skips the
// restoring of that path must skip this change too, or the value would be lost.
func (c *Change) Needs() string { return c.movesBackTo }

// MovesBack yields the present and the old path of each moved file that the plan takes back. It leaves out the
// files whose old path is only inferred from an equal value.
func (p *Plan) MovesBack(yield func(from, to string) bool) {
	for i := range p.Changes {
		if c := &p.Changes[i]; c.roots != nil && !yield(c.Path, c.movesBackTo) {
			return
		}
	}
}

// ReadSourceAgain updates c.sourceRev if the file at the old path has been rewritten, but still has the
// moved value. A retry of the change can then succeed.
func (c *Change) ReadSourceAgain(ctx context.Context, src Source, now int64) error {
	if c.sourceRev == 0 {
		return nil
	}
	is, err := readFile(ctx, src, c.movesBackTo, now)
	if err == nil && is.isOrdinary() && bytes.Equal(is.Value, c.Is.Value) {
		c.sourceRev = is.Rev
	}
	return err
}

// MovesBack reports whether a change from Split removes a moved value from a file.
func (c Change) MovesBack() bool {
	return c.removesMovedValue() || (c.MovesFrom != nil && c.MovesFrom.removesMovedValue())
}

// removesMovedValue reports whether the change removes a moved value from its file.
func (c *Change) removesMovedValue() bool { return c.movesBackTo != "" }

// removesValue reports whether the file has a value, and is going to lose it.
func (c *Change) removesValue() bool {
	return c.Is.Exists() && !(c.Want.Exists() && bytes.Equal(c.Is.Value, c.Want.Value))
}

// Files returns the number of files that messages report for a change from Split. That is 1 for a file
// that mv moves. For an undo it also includes each change that is linked by MovesFrom.
func (c *Change) Files() int {
	if c.MovesFrom != nil && c.MovesFrom.removesMovedValue() {
		return 1 + c.MovesFrom.Files()
	}
	return 1
}

// Dir returns the directory under which a summary lists the change. It is at most one level below
// Goal.Root or Merge.Root. Goal.Root can be deeper than the path that the user has named: see
// narrowRoot.
func (c *Change) Dir() string { return cutToDepth(c.Path, min(c.depth+1, depthOf(c.Path)-1)) }

// Plan is the difference between two states. Each list is sorted by path, but a plan for several goals
// has the entries of one goal after those of another.
type Plan struct {
	Changes  []Change
	Sessions []string // files of sessions that differ, and are left alone
	Blocked  []string // files that cannot be written, because a file of a session is in their way
	ReadOnly []string // files that differ, and that the user may not write
	Changed  []string // files that are skipped, because they have changed after the selected changes
	Stranded []string // moved files that are skipped, because their old paths cannot be restored

	MovedAway []string // files in Changes that lose a moved value which no other change restores

	// Only Merge.Plan sets the following fields.
	Kept      []string // files that differ, and that Merge.Keep leaves as they are
	Conflicts []string // files in Changes that would be replaced, although Merge.Overwrite is not set
}

// Compare returns what turns the present files into the wanted ones, by the rule LeaveSessions.
func Compare(is, want Tree) Plan { return compare(nil, allPaths(is, want), is, want, LeaveSessions) }

// SessionRule says what a comparison does with the files of sessions.
type SessionRule int

const (
	// LeaveSessions never writes the files of sessions, because a restored file would claim a lock or
	// announce a server that no longer exists. A present file of a session stays. A wanted file of a
	// session counts as missing, unless the path still has the same value without the session.
	LeaveSessions SessionRule = iota

	// CopySessions writes and replaces the files of sessions like other files, as a plain import or copy
	// does.
	CopySessions

	// ShowSessions is for a diff. It compares the file of a session with an ordinary file like any other.
	// If neither side has an ordinary file at a path, it reports no change, because no push or undo would
	// remove that difference.
	ShowSessions
)

// allPaths returns the sorted paths of two trees.
func allPaths(a, b Tree) []string {
	paths := slices.AppendSeq(make([]string, 0, len(a)+len(b)), maps.Keys(a))
	for path := range b {
		if _, isInA := a[path]; !isInA {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// compare returns the plan that turns the present files (is) into the wanted files (want), at some
// sorted paths. All plans come from this function. The slice room is an optional buffer for the plan's
// changes.
func compare(room []Change, paths []string, is, want Tree, rule SessionRule) (p Plan) {
	isBlocked := inTheWay(is, func(f File) bool { return f.Session != "" })
	p.Changes = room[:0]
	for i, path := range paths {
		old, f := is[path], want[path]
		isChanged := false
		switch {
		case rule == CopySessions && old.Session != "" && f.isOrdinary():
			isChanged = true // even with the same value, the file has to leave its session
		case old.Equals(f), rule != LeaveSessions && old.hasContentOf(f):
		case rule == CopySessions, rule == ShowSessions && (old.isOrdinary() || f.isOrdinary()):
			isChanged = true
		case rule == ShowSessions:
			p.Sessions = append(p.Sessions, path)
		case f.isOrdinary() && isBlocked(path):
			p.Blocked = append(p.Blocked, path)
		case old.Session != "", f.Session != "" && (!old.Exists() || bytes.Equal(old.Value, f.Value)):
			p.Sessions = append(p.Sessions, path)
		default:
			isChanged = true
		}
		if !isChanged {
			continue
		}

		if rule == LeaveSessions && f.Session != "" {
			f = File{}
		}
		if len(p.Changes) == cap(p.Changes) { // grow in large steps, because a Change is expensive to copy
			p.Changes = slices.Grow(p.Changes, min(len(paths)-i, 64*(len(p.Changes)+1)))
		}
		p.Changes = append(p.Changes, Change{Path: path, Is: old, Want: f})
	}
	return p
}

// inTheWay returns a function that reports whether t has a file at a path, below it, or in place of one
// of its parents. It considers only the files for which counts returns true.
func inTheWay(t Tree, counts func(File) bool) func(path string) bool {
	taken := make(dirSet)
	for path, f := range t {
		if counts(f) {
			taken.addAbove(path)
			taken[path] = true
		}
	}
	return func(path string) bool {
		return len(taken) > 0 && (taken[path] || anyDirAbove(path, func(dir string) bool { return counts(t[dir]) }))
	}
}

// differs reports whether the plan has found a difference other than those in p.Sessions.
func (p *Plan) differs() bool {
	return len(p.Changes)+len(p.Blocked)+len(p.ReadOnly)+len(p.Changed) > 0
}

// Expiring returns the existing files without a TTL or a session to which the plan gives a TTL.
func (p *Plan) Expiring() (paths []string) {
	for _, c := range p.Changes {
		if c.Is.isOrdinary() && c.Is.Lifetime == 0 && c.Want.Lifetime > 0 {
			paths = append(paths, c.Path)
		}
	}
	return paths
}

// DropReadOnly moves the changes that the user may not make to p.ReadOnly. isDenied takes an index
// of p.Changes.
func (p *Plan) DropReadOnly(isDenied func(i int) bool) {
	kept := make([]Change, 0, len(p.Changes))
	for i, c := range p.Changes {
		if isDenied(i) {
			p.ReadOnly = append(p.ReadOnly, c.Path)
		} else {
			kept = append(kept, c)
		}
	}
	p.Changes = kept
}

// SameChanges reports whether two plans for the same goals would show the same diff: they change the
// same paths, from equal present states.
func SameChanges(a, b []Change) bool {
	return slices.EqualFunc(a, b, func(x, y Change) bool { return x.Path == y.Path && x.Is.Equals(y.Is) })
}
