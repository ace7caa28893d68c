package store

import (
	"strings"

	"github.com/ha/doozer/internal/ctl"
)

// cascade makes the bookkeeping changes that follow from the change o, such as deleting a deleted file's
// link. They get the same revision as o, seqn.
func (w *writer) cascade(seqn int64, o op) {
	switch {
	case o.rec.kind() == kindDel:
		w.cascadeDelete(seqn, o)
	case o.rec.kind() == kindDelRange:
		s, _ := o.toStep()
		w.deleteLinks(seqn, s.Range())
	case o.rec.isPersistent():
		w.deleteLink(seqn, o.path)
	}
}

// cascadeDelete makes the bookkeeping changes that follow from a deletion. It does nothing unless o
// deleted a file at seqn. The link of an ephemeral file is deleted, so that the session does not own a
// later file at that path. If the file was a session, a note in ctl.Ended says that it ended, so that a
// new session with the same name does not inherit its files.
func (w *writer) cascadeDelete(seqn int64, o op) {
	if v := w.tree.newestVersion(o.path); v == nil || v.seqn != seqn || v.kind() != kindDel {
		return
	}
	w.deleteLink(seqn, o.path)
	w.markDeletion(seqn, parentDir(o.path))
	if IsSession(o.path) {
		w.cascadeChange(seqn, kindSet, ctl.Ended+strings.TrimPrefix(o.path, ctl.Sessions))
	}
}

// deleteLink deletes the link of the file at path, if it has one.
func (w *writer) deleteLink(seqn int64, path string) {
	if !w.tree.newestVersion(ctl.Links).isDir() {
		return
	}
	w.link = append(append(w.link[:0], ctl.Links...), path...)
	if w.tree.newestVersion(asString(w.link)).isFile() {
		w.cascadeChange(seqn, kindDel, ctl.Links+path)
	}
}

// markDeletion records that a file in dir was deleted at seqn, by setting the directory's
// ctl.DeletionMark if that file exists. It does nothing in format 0, whose mutations keep their meaning.
func (w *writer) markDeletion(seqn int64, dir string) {
	if w.tree.format == 0 || !w.tree.newestVersion(ctl.Deletions).isDir() {
		return
	}
	if mark := ctl.DeletionMark(dir); w.tree.newestVersion(mark).isFile() {
		w.cascadeChange(seqn, kindSet, mark)
	}
}

// cascadeChange deletes a file, or sets it to an empty value, unless the transaction itself has changed
// that file. It fails silently if a client has put a file in the place of a parent directory, or a
// directory in the place of the file.
func (w *writer) cascadeChange(seqn int64, kind byte, path string) {
	if v := w.tree.newestVersion(path); v != nil && v.seqn == seqn {
		return
	}
	_ = w.applyOp(seqn, op{makeRecord(kind, path, nil, nil), path, Clobber})
}

// OldLockDir holds the locks of clients from 2011: files whose value is the name of the session
// that holds them. They are deleted with that session, although they have no link.
const OldLockDir = "/lock"

// SessionFiles knows which files of a tree are deleted when its sessions end, or when a TTL expires. A
// copy of the tree must leave these out, because no session in another cluster, or at a later time,
// would ever delete them. The zero value knows no sessions.
type SessionFiles struct {
	sessions map[string]bool
	links    map[string]string // maps the path of a file to its session or TTL
}

// Note records a file in ctl.Sessions, ctl.Ended or ctl.Links, and ignores all others. Call it for all
// these files of the tree before the first call of Has.
func (s *SessionFiles) Note(path string, value []byte) {
	if s.links == nil {
		s.links, s.sessions = make(map[string]string), make(map[string]bool)
	}
	switch dir, name := ctl.CutTop(path); {
	case name == "":
	case dir == ctl.Links:
		s.links["/"+name] = string(value)
	case dir == ctl.Sessions, dir == ctl.Ended:
		s.sessions[name] = true
	}
}

// Has reports whether a file belongs to a session or has a TTL.
func (s *SessionFiles) Has(path string, value []byte) bool {
	if link, ok := s.links[path]; ok {
		if _, limited := ctl.ParseLifetime(link); limited || s.sessions[link] {
			return true
		}
	}
	return strings.HasPrefix(path, OldLockDir+"/") && s.sessions[string(value)]
}
