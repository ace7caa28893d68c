package sessions

import (
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// leftover is a file that an ended session left, or the note that the session has ended.
type leftover struct {
	ownedFile // the file, or the link to it
	deletion  // of the file and the link
}

// isIn reports whether the leftover still exists.
func (l *leftover) isIn(v store.View) bool { return l.rev > 0 && !l.isOutdated(v) }

// readEnded returns the notes of up to most ended sessions, and a view that has all their files. The indexes have these, too.
func (c *cleaner) readEnded(most int) (v store.View, notes []leftover, err error) {
	c.used = c.Now()
	known := c.Store.Offered()
	for _, x := range []*ownerIndex{&c.links, &c.locks} {
		if err := x.update(c.Store); err != nil {
			return v, nil, err
		}
	}
	v = c.Store.View()
	names, err := v.Entries(ctl.Ended, 0)
	if err != nil {
		return v, nil, nil // there are none
	}
	for name := range names {
		path := ctl.Ended + "/" + name
		if _, rev := v.Get(path); rev > 0 && rev <= known { // an index may lack the latest files of a later one
			notes = append(notes, leftover{ownedFile{path, rev}, deletion{{Kind: store.Del, Path: path, Rev: rev}}})
		}
		if len(notes) == most {
			break
		}
	}
	return v, notes, nil
}

// leftoversOf returns up to most files of ended sessions. all reports whether these are all.
func (c *cleaner) leftoversOf(v store.View, ended []leftover, most int) (left []leftover, all bool) {
	for _, note := range ended {
		session := strings.TrimPrefix(note.path, ctl.Ended+"/")
		for _, link := range c.links.filesOf(v, session) {
			if len(left) == most {
				return left, false
			}
			if !link.isOutdated(v) {
				path := strings.TrimPrefix(link.path, ctl.Links)
				left = append(left, leftover{link, deleteLinked(v, path, store.Clobber, link.rev)})
			}
		}
		for _, lock := range c.locks.filesOf(v, session) {
			if len(left) == most {
				return left, false
			}
			if owner, _ := v.Get(ctl.Links + lock.path); string(owner) != session && !lock.isOutdated(v) {
				left = append(left, leftover{lock, deletion{{Kind: store.Del, Path: lock.path, Rev: lock.rev}}})
			}
		}
	}
	return left, true
}
