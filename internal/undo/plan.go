// Package undo plans how ordinary writes bring the files of a running cluster to another state: an
// earlier one for "doozer undo", "doozer-backup undo" and the web page, or that of a folder for
// "doozer import", or that after a copy or a move. It writes and prints nothing.
//
// An undo follows four rules, much like "git revert":
//
//  1. Which writes. Each transaction of a command has its mark. A run continues an earlier one only if
//     the newest transaction of that says that more follows, its user has written nothing else there
//     since, and no other command has ended there. A missing tag proves nothing.
//  2. Which command. The undo of a path takes the last command that has changed a value or a TTL there,
//     or has moved a file there. An expiry or a session's write counts only if the path is that of its
//     file, or if the session has replaced a lasting file. The user's own unfinished undo is continued.
//  3. Each file has three states: before the command, after it, and now. Only values and TTLs count. A
//     file that is as before needs nothing. One that is as after gets the state before. So does one that
//     has expired from the state after. Any other is skipped. A value that is gone stays gone if it
//     would have expired by now without the command.
//  4. A move records its two roots, and its halves pair by their relative paths. A moved value leaves
//     its new path only if the old one has it afterwards.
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
//	compat.go       the history and the nodes of older releases
//
// Each write depends on the revision that its file had in the plan, so none overwrites a later one.
// A plan is only the difference between two states, so an interrupted command continues by planning
// again.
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
	Created  int64         // the revision; 0: unknown
	Fields   []byte        // of its latest change
	Lifetime time.Duration // 0: without limit
	Session  string        // that it belongs to; "": none

	ownedSince int64 // the revision that has given it to a session; 0: unknown
	ttlSetAt   int64 // when the TTL was last set, in Unix milliseconds
}

// Exists reports whether there is a file.
func (f File) Exists() bool { return f.Rev != store.Missing }

// Equals reports whether two states differ at most in when they were written.
func (f File) Equals(other File) bool {
	return f.hasContentOf(other) && f.Session == other.Session
}

// hasContentOf is Equals without regard to sessions.
func (f File) hasContentOf(other File) bool {
	return f.Exists() == other.Exists() && bytes.Equal(f.Value, other.Value) && f.Lifetime == other.Lifetime
}

// isOrdinary reports whether there is a file that belongs to no session.
func (f File) isOrdinary() bool { return f.Exists() && f.Session == "" }

// Tree is one file, or all files below a directory, by path.
type Tree map[string]File

// Unwritten is the revision of a file that is not from a cluster.
const Unwritten = -1

// Change is a file as it is, and as it is going to be.
type Change struct {
	Path     string
	Is, Want File
	streak   *streak // that it takes back, if its goal is selective
	depth    int     // of the path that the user has named

	// MovesFrom is the change of the file whose value moves to Path, or nil. It is in the same
	// transaction, so a value is never lost or doubled, and needs no room twice. That of a move is a
	// deletion, and is not among Plan.Changes. That of an undo is among them until Split, and can have
	// a MovesFrom itself.
	MovesFrom *Change

	movesBackTo string     // the old path of the moved value that an undo removes from this file
	roots       *moveRoots // of that way back, if they are known
	sourceRev   int64      // of the file there, if that is back already, and has to stay so; otherwise 0
	isCounted   bool       // Mark.files may count it, so even a deletion has to take effect
}

// Needs returns the file to which another change restores the moved value that this one removes, or "".
// A writer that leaves out that file has to leave out this change too.
func (c *Change) Needs() string { return c.movesBackTo }

// ReadSourceAgain lets a change accept a rewrite of the same value at an old path that is back already.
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

// Files returns the number of files that a person counts for a change from Split.
func (c *Change) Files() int {
	if c.MovesFrom != nil && c.MovesFrom.removesMovedValue() {
		return 1 + c.MovesFrom.Files()
	}
	return 1
}

// Dir returns the directory for which a summary counts the change: at most one level below the path
// that the user has named.
func (c *Change) Dir() string { return cutToDepth(c.Path, min(c.depth+1, depthOf(c.Path)-1)) }

// Plan is the difference between two states. Each list is sorted by path.
type Plan struct {
	Changes  []Change
	Sessions []string // files of sessions that differ, and are left alone
	Blocked  []string // files that cannot be written, because a file of a session is in their way
	ReadOnly []string // files that differ, and that the user may not write
	Changed  []string // files of a Selector that have other changes since, and are left alone
	Stranded []string // moved files that are left alone, because their old paths are

	MovedAway []string // files of Changes whose moved values no other change restores

	// Of a Merge.
	Kept      []string // files that differ, and that Merge.Keep leaves as they are
	Conflicts []string // files of Changes that are replaced, although Merge.Overwrite is not set
}

// Compare returns what turns the present files into the wanted ones, by the rule LeaveSessions.
func Compare(is, want Tree) Plan { return compare(nil, allPaths(is, want), is, want, LeaveSessions) }

// SessionRule says what a comparison does with the files of sessions.
type SessionRule int

const (
	// LeaveSessions lets only a session decide about its files: one that came back would claim a lock
	// or announce a server that no longer exists. So a present file of a session stays, and a wanted
	// one counts as missing, unless its value is still there without the session.
	LeaveSessions SessionRule = iota

	// CopySessions writes and replaces them like other files, as a plain import or copy does.
	CopySessions

	// ShowSessions is for a diff. It leaves out a difference that only sessions make, because no
	// push or undo removes that.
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

// compare is the one comparison: it returns the plan for the files at some sorted paths. Its
// changes use the capacity of room, if they fit.
func compare(room []Change, paths []string, is, want Tree, rule SessionRule) (p Plan) {
	isBlocked := inTheWay(is, func(f File) bool { return f.Session != "" })
	p.Changes = room[:0]
	for i, path := range paths {
		old, f := is[path], want[path]
		isChanged := false
		switch {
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
		if len(p.Changes) == cap(p.Changes) { // changes are large, so they move only a few times
			p.Changes = slices.Grow(p.Changes, min(len(paths)-i, 64*(len(p.Changes)+1)))
		}
		p.Changes = append(p.Changes, Change{Path: path, Is: old, Want: f})
	}
	return p
}

// inTheWay returns a function that reports whether a file that counts is at a path, below it,
// or in place of a directory above it.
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

// differs reports whether a file differs that belongs to no session, or did not.
func (p *Plan) differs() bool {
	return len(p.Changes)+len(p.Blocked)+len(p.ReadOnly)+len(p.Changed) > 0
}

// Expiring returns the lasting files that the plan gives a TTL.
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

// SameChanges reports whether a person would see the same difference for two lists.
func SameChanges(a, b []Change) bool {
	return slices.EqualFunc(a, b, func(x, y Change) bool { return x.Path == y.Path && x.Is.Equals(y.Is) })
}
