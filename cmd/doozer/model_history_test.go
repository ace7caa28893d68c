//go:build !race

package main

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"
)

// This file has what the model knows: which command has made which write.

// fileState is the state of a file. The zero value is a missing file.
type fileState struct {
	size    int // of the value, which it identifies: see valueOfSize
	ttl     time.Duration
	session bool
}

func (s fileState) exists() bool { return s.size > 0 }

func (s fileState) String() string {
	switch {
	case !s.exists():
		return "missing"
	case s.session:
		return fmt.Sprintf("<%d, session>", s.size)
	case s.ttl > 0:
		return fmt.Sprintf("<%d, %v>", s.size, s.ttl)
	}
	return fmt.Sprintf("<%d>", s.size)
}

// fileStates has states by path. As a plan, it has the new state of each file that changes.
type fileStates map[string]fileState

func (s fileStates) paths() []string { return slices.Sorted(maps.Keys(s)) }

// isPartOf reports whether all has each of the states.
func (s fileStates) isPartOf(all fileStates) bool {
	for file, state := range s {
		if other, ok := all[file]; !ok || other != state {
			return false
		}
	}
	return true
}

// modelUser is the name of one of the two users.
type modelUser string

const (
	ann modelUser = "ann" // an administrator
	bob modelUser = "bob" // has the rules of bobsRules
)

const bobsRules = "write /** read /ro/** read /*/fixed none /hid/** none /*/key"

func (u modelUser) other() modelUser {
	if u == ann {
		return bob
	}
	return ann
}

func (u modelUser) mayRead(file string) bool {
	return u == ann || !isAtOrBelow(file, "/hid") && path.Base(file) != "key"
}

func (u modelUser) mayWrite(file string) bool {
	return u == ann || u.mayRead(file) && !isAtOrBelow(file, "/ro") && path.Base(file) != "fixed"
}

// isAtOrBelow reports whether a file is at or below one of some paths.
func isAtOrBelow(file string, roots ...string) bool {
	return slices.ContainsFunc(roots, func(root string) bool {
		return file == root || root == "/" || strings.HasPrefix(file, root+"/")
	})
}

// modelCommand is a command with all its runs.
type modelCommand struct {
	user  modelUser    // "": a program
	key   string       // the same for a repetition
	begun int          // the length of the log before its first run
	undo  *undoRequest // what it takes back, if it is an undo
}

// fileWrite is one change of one file.
type fileWrite struct {
	rev           int64
	at            time.Time
	path          string
	before, after fileState
	by            *modelCommand // nil: the file has expired
	undo          *undoRequest  // of its run, if that is an undo
	hasTag        bool          // no node has dropped it
	ends          bool          // it is in the last transaction of its command

	movedFrom    string // the file that has lost the value by the same transaction, if any
	mayHaveMoved bool   // it is from an undo that can have moved values back between any of its files
}

// hasEffect reports whether a command has changed a file that belongs to no session.
func (w *fileWrite) hasEffect() bool {
	return w.by != nil && w.before != w.after && !w.before.session && !w.after.session
}

// writeLog is writes in the order of their revisions.
type writeLog []*fileWrite

func (l writeLog) filter(keep func(*fileWrite) bool) writeLog {
	return slices.DeleteFunc(slices.Clone(l), func(w *fileWrite) bool { return !keep(w) })
}

func (l writeLog) of(file string) writeLog {
	return l.filter(func(w *fileWrite) bool { return w.path == file })
}

func (l writeLog) upTo(rev int64) writeLog {
	return l.filter(func(w *fileWrite) bool { return w.rev <= rev })
}

// last returns the newest write, or nil.
func (l writeLog) last() *fileWrite {
	if len(l) == 0 {
		return nil
	}
	return l[len(l)-1]
}

// tree returns the state after the writes of each file that they name.
func (l writeLog) tree() fileStates {
	t := make(fileStates)
	for _, w := range l {
		t[w.path] = w.after
	}
	return t
}

// changes is tree without the writes of a state that a file already had.
func (l writeLog) changes() fileStates {
	return l.filter(func(w *fileWrite) bool { return w.before != w.after }).tree()
}

// transactions returns the number of revisions.
func (l writeLog) transactions() int {
	return len(slices.CompactFunc(slices.Clone(l), func(a, b *fileWrite) bool { return a.rev == b.rev }))
}

// endCommand notes that the newest of the writes are the last transaction of their command.
func (l writeLog) endCommand() {
	for _, w := range l {
		w.ends = w.rev == l.last().rev
	}
}
