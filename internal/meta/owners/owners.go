// Package owners lists sessions, the files that they own, and the queues of their locks. "doozer locks",
// "doozer sessions" and the web UI all show these lists, and so cannot disagree.
package owners

import (
	"maps"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Tree is one revision of the tree, as one user sees it. A node reads its store, and a client asks a node.
type Tree interface {
	// Walk calls fn for each file that matches a glob. fn may keep the file's contents, but not the pointer.
	Walk(glob string, fn func(*store.File)) error
	// Get returns the value of a file. ok is false if the user can read no file at that path.
	Get(path string) (value []byte, ok bool, err error)
	// ListsSessions reports whether Walk finds the sessions. A user with rules can read one only by its name.
	ListsSessions() bool
}

// Session is a session that has not ended.
type Session struct {
	Name string
	ctl.Session
	Files []string // the paths of its files, in the order of a walk
}

// Set has the sessions of a Tree, and the files that belong to them.
type Set struct {
	tree     Tree
	sessions map[string]*Session // by name; nil: there is no such session
	ownerOf  map[string]*Session // by the path of a file
	hasTTL   map[string]bool     // the paths of the files that have a TTL instead of a session
	lockDirs []string            // the directories that have a place of a session, even a revoked one, in the order of a walk
}

// Read reads the sessions, and the entries in ctl.Links that assign files to them. If the user may not list
// sessions, the result has only those that own a file which the user may read.
func Read(tree Tree) (*Set, error) {
	s := &Set{
		tree: tree, sessions: make(map[string]*Session), ownerOf: make(map[string]*Session), hasTTL: make(map[string]bool),
	}
	if tree.ListsSessions() {
		add := func(f *store.File) { s.addSession(strings.TrimPrefix(f.Path, ctl.Sessions+"/"), f.Value) }
		if err := tree.Walk(ctl.Sessions+"/*", add); err != nil {
			return nil, err
		}
	}

	type link struct{ file, text string }
	var links []link
	add := func(f *store.File) { links = append(links, link{ctl.Linked(f.Path), string(f.Value)}) }
	if err := tree.Walk(ctl.Links+"/**", add); err != nil {
		return nil, err
	}

	isLock := make(map[string]bool)
	for _, l := range links {
		owner, err := s.findSession(l.text)
		if err != nil {
			return nil, err
		}
		var dir string
		if owner != nil {
			s.ownerOf[l.file], owner.Files = owner, append(owner.Files, l.file)
			dir = ctl.LockOf(l.file, owner.Name)
		} else if ctl.SessionOfLink(l.text) == "" {
			s.hasTTL[l.file] = true
			dir = ctl.LockByName(l.file) // the place of a revoked session has a TTL
		}
		if dir != "" && !isLock[dir] {
			isLock[dir], s.lockDirs = true, append(s.lockDirs, dir)
		}
	}
	return s, nil
}

func (s *Set) addSession(name string, text []byte) {
	s.sessions[name] = &Session{Name: name, Session: ctl.ParseSession(string(text))}
}

// findSession returns the session with a name, or nil. The name can be any text.
func (s *Set) findSession(name string) (*Session, error) {
	found, isKnown := s.sessions[name]
	if isKnown || s.tree.ListsSessions() {
		return found, nil
	}
	s.sessions[name] = nil
	if path := ctl.Sessions + "/" + name; !strings.Contains(name, "/") && store.CheckPath(path) == nil {
		text, exists, err := s.tree.Get(path)
		if err != nil {
			return nil, err
		}
		if exists {
			s.addSession(name, text)
		}
	}
	return s.sessions[name], nil
}

// Sessions returns the sessions in the order of their names.
func (s *Set) Sessions() []*Session {
	all := slices.DeleteFunc(slices.Collect(maps.Values(s.sessions)), func(one *Session) bool { return one == nil })
	slices.SortFunc(all, func(a, b *Session) int { return strings.Compare(a.Name, b.Name) })
	return all
}
