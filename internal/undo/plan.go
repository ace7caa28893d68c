// Package undo plans how ordinary writes bring the files of a running cluster to another state: an
// earlier one for "doozer undo", "doozer-backup undo" and the web page, or that of a folder for
// "doozer import", or that after a copy or a move. It writes and prints nothing.
//
//	source.go       Source, through which the planner reads a cluster
//	log.go          past changes, from the history and the journal
//	goal.go         Goal: the present state of a path, and the wanted one
//	last_change.go  the goal of an undo without a time
//	mistake.go      the goal without one change, or without those of an author
//	transfer.go     the plan of a copy or a move
//	plan.go         Compare, which finds the changes
//	split.go        Split, which puts them into transactions
//	mark.go         the notes that make several transactions one change
//
// Each write depends on the revision that its file had in the plan, so none overwrites a later one.
// A plan is only the difference between two states, so an interrupted command continues by planning
// again.
package undo

import (
	"bytes"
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
}

// Exists reports whether there is a file.
func (f File) Exists() bool { return f.Rev != store.Missing }

// Equals reports whether two states differ at most in when they were written.
func (f File) Equals(other File) bool {
	return f.Exists() == other.Exists() && bytes.Equal(f.Value, other.Value) &&
		f.Lifetime == other.Lifetime && f.Session == other.Session
}

// Tree is one file, or all files below a directory, by path.
type Tree map[string]File

// Unwritten is the revision of a file that is not from a cluster.
const Unwritten = -1

// Change is a file as it is, and as it is going to be.
type Change struct {
	Path    string
	Is, Was File
	mark    Mark // for its write, if the plan takes several transactions

	// Original is the deletion of the file that moves to Path, or nil. It is in the same transaction,
	// so a file is never lost or doubled, and needs no room twice.
	Original *Change
}

// Dir returns the directory for which a summary counts the change: at most one level below the path
// that the user has named.
func (c *Change) Dir() string { return cutToDepth(c.Path, min(c.mark.depth+1, depthOf(c.Path)-1)) }

// Plan is the difference between two states. Each list is sorted by path.
type Plan struct {
	Changes  []Change
	Sessions []string // files of sessions that differ, and are left alone
	Blocked  []string // files that cannot be written, because a file of a session is in their way
	ReadOnly []string // files that differ, and that the user may not write
	Changed  []string // files of a Mistake that have other changes since, and are left alone
}

// Compare returns what turns the files that are into those that were.
//
// Only a session decides about its files: one that came back would claim a lock or announce a
// server that no longer exists. So a present file of a session stays, and a former one counts as
// missing, unless its value is still there without the session.
func Compare(is, was Tree) (p Plan) {
	paths := slices.AppendSeq(slices.Collect(maps.Keys(is)), maps.Keys(was))
	slices.Sort(paths)
	isBlocked := inTheWay(is, func(f File) bool { return f.Session != "" })

	for _, path := range slices.Compact(paths) {
		c := Change{Path: path, Is: is[path], Was: was[path]}
		if c.Is.Equals(c.Was) {
			continue
		}
		isKept := c.Was.Session != "" && bytes.Equal(c.Is.Value, c.Was.Value)
		if c.Was.Session != "" {
			c.Was = File{}
		}

		switch {
		case c.Was.Exists() && isBlocked(path):
			p.Blocked = append(p.Blocked, path)
		case c.Is.Session != "", isKept, c.Is.Equals(c.Was):
			p.Sessions = append(p.Sessions, path)
		default:
			p.Changes = append(p.Changes, c)
		}
	}
	return p
}

// inTheWay returns a function that reports whether a file that counts is at a path, below it,
// or in place of a directory above it.
func inTheWay(t Tree, counts func(File) bool) func(path string) bool {
	taken := make(map[string]bool)
	for path, f := range t {
		if counts(f) {
			taken[path] = true
			for dir := range DirsAbove(path) {
				taken[dir] = true
			}
		}
	}

	return func(path string) bool {
		for dir := range DirsAbove(path) {
			if counts(t[dir]) {
				return true
			}
		}
		return taken[path]
	}
}

// differs reports whether a file differs that belongs to no session, or did not.
func (p *Plan) differs() bool {
	return len(p.Changes)+len(p.Blocked)+len(p.ReadOnly)+len(p.Changed) > 0
}

// Add appends the plan for another path.
func (p *Plan) Add(other Plan) {
	p.Changes = append(p.Changes, other.Changes...)
	p.Sessions = append(p.Sessions, other.Sessions...)
	p.Blocked = append(p.Blocked, other.Blocked...)
	p.Changed = append(p.Changed, other.Changed...)
}

// DropReadOnly moves the changes that the user may not make to p.ReadOnly. isDenied takes an index
// of p.Changes.
func (p *Plan) DropReadOnly(isDenied func(i int) bool) {
	var kept []Change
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
