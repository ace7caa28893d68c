// Package undo brings files of a running cluster back to an earlier state, by ordinary writes.
// "doozer undo" reads that state from the cluster, and "doozer-backup undo" from a backup or a
// snapshot. The rest is the same for both.
//
// The planner is pure: compare finds the changes, and split puts them into transactions. The
// applier writes them. Each write depends on the revision that its file had in the plan, so none
// overwrites a later one. A plan is only the difference between two states, so an interrupted undo
// continues by planning again.
package undo

import (
	"bytes"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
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

func (f File) exists() bool { return f.Rev != client.Missing }

// equals reports whether two states differ at most in when they were written.
func (f File) equals(other File) bool {
	return f.exists() == other.exists() && bytes.Equal(f.Value, other.Value) &&
		f.Lifetime == other.Lifetime && f.Session == other.Session
}

// Tree is one file, or all files below a directory, by path.
type Tree map[string]File

// change is a file as it is, and as it is going to be.
type change struct {
	path    string
	is, was File
	mark    mark // for its write, if the plan takes several transactions
}

// plan is the difference between two states. Each list is sorted by path.
type plan struct {
	changes  []change
	sessions []string // files of sessions that differ, and are left alone
	blocked  []string // files that cannot come back, because a file of a session is in their way
	readOnly []string // files that differ, and that the user may not write
}

// compare returns what turns the files that are into those that were.
//
// Only a session decides about its files: one that came back would claim a lock or announce a
// server that no longer exists. So a present file of a session stays, and a former one counts as
// missing, unless its value is still there without the session.
func compare(is, was Tree) (p plan) {
	paths := slices.AppendSeq(slices.Collect(maps.Keys(is)), maps.Keys(was))
	slices.Sort(paths)
	isBlocked := sessionsInTheWay(is)

	for _, path := range slices.Compact(paths) {
		c := change{path: path, is: is[path], was: was[path]}
		if c.is.equals(c.was) {
			continue
		}
		isKept := c.was.Session != "" && bytes.Equal(c.is.Value, c.was.Value)
		if c.was.Session != "" {
			c.was = File{}
		}

		switch {
		case c.was.exists() && isBlocked(path):
			p.blocked = append(p.blocked, path)
		case c.is.Session != "", isKept, c.is.equals(c.was):
			p.sessions = append(p.sessions, path)
		default:
			p.changes = append(p.changes, c)
		}
	}
	return p
}

// sessionsInTheWay returns a function that reports whether a session has a file at a path, below
// it, or in place of a directory above it.
func sessionsInTheWay(t Tree) func(path string) bool {
	taken := make(map[string]bool)
	for path, f := range t {
		if f.Session != "" {
			taken[path] = true
			for dir := range dirsAbove(path) {
				taken[dir] = true
			}
		}
	}

	return func(path string) bool {
		for dir := range dirsAbove(path) {
			if t[dir].Session != "" {
				return true
			}
		}
		return taken[path]
	}
}

// differs reports whether a file differs that belongs to no session, or did not.
func (p *plan) differs() bool { return len(p.changes)+len(p.blocked)+len(p.readOnly) > 0 }

// add appends the plan for another path.
func (p *plan) add(other plan) {
	p.changes = append(p.changes, other.changes...)
	p.sessions = append(p.sessions, other.sessions...)
	p.blocked = append(p.blocked, other.blocked...)
}

// sameChanges reports whether a person would see the same difference for two lists.
func sameChanges(a, b []change) bool {
	return slices.EqualFunc(a, b, func(x, y change) bool { return x.path == y.path && x.is.equals(y.is) })
}

// Contains reports whether a path is root, or lies below it.
func Contains(root, path string) bool {
	rest, ok := strings.CutPrefix(path, root)
	return ok && (rest == "" || rest[0] == '/' || root == "/")
}

// dirsAbove yields the directories that contain a path, from the lowest one up, without the root.
func dirsAbove(path string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for end := strings.LastIndexByte(path, '/'); end > 0 && yield(path[:end]); {
			end = strings.LastIndexByte(path[:end], '/')
		}
	}
}

// depthOf returns the number of names in a path.
func depthOf(path string) int { return strings.Count(strings.TrimSuffix(path, "/"), "/") }

// cutToDepth returns the first names of a path.
func cutToDepth(path string, depth int) string {
	names := strings.Split(path[1:], "/")
	return "/" + strings.Join(names[:min(depth, len(names))], "/")
}
