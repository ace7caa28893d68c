package store

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
)

// This file predicts how a mutation changes the weights of files and directories. claims.go decides
// whether that fits.

// MostGrowth returns an upper bound on the bytes that a mutation adds to any tree: the weight of the files
// that it sets, and of all their parent directories. It reads no tree.
func MostGrowth(mutation []byte) (most int64) {
	_ = eachStep(mutation, func(o op, value []byte) error {
		if o.rec.kind() == kindSet {
			most += WeightOf(o.path, value, o.rec.fields()) + int64(nameCount(o.path)-1)*WeightOf(o.path, nil, nil)
		}
		return nil
	})
	return most
}

// AppendQuotasOf appends the quotas under which a mutation sets a file, except those without a limit.
func (s *Store) AppendQuotasOf(list []Quota, mutation []byte) []Quota {
	t := &s.now.Load().tree
	if len(t.quotas.all) == 0 {
		return list
	}
	var isListed [MaxQuotas]bool
	_ = eachStep(mutation, func(o op, _ []byte) error {
		if o.rec.kind() != kindSet {
			return nil
		}
		described, _ := ctl.Described(o.path)
		for i := range t.quotas.all {
			u := &t.quotas.all[i]
			if isListed[i] || u.max == NoBound || !isLimitedBy(u.dir, o.path, described) {
				continue
			}
			isListed[i] = true
			if l, ok := t.limitOf(u); ok {
				list = append(list, l.Quota)
			}
		}
		return nil
	})
	return list
}

// isLimitedBy reports whether the quota of dir limits a path. described is the path that it is about, if it
// is a link or a note.
func isLimitedBy(dir, path, described string) bool {
	return dir == "/" || isBelow(described, dir) || isBelow(path, dir) && !ctl.Contains(dir)
}

// growth is the change in the weight of a file, or the weight of a new directory.
type growth struct {
	path       string
	described  string // the path that the file is about, if it is a link or a note
	purpose    Purpose
	more       int64 // negative if the file shrinks
	isDeletion bool
	isDir      bool
	owner      []byte // the new value of a link: a session's name, or a TTL
}

// growths appends to list the growth of each file that a mutation sets or deletes, of the directories that
// it creates, and of the links that the store deletes with it. It also returns the ranges that the mutation
// deletes.
func (v View) growths(list []growth, d decoded) (_ []growth, deleted []Range) {
	if d.err != nil {
		return nil, nil // an invalid mutation fails, and so adds nothing
	}

	var newDirs map[string]bool
	ops := d.ops()
	for _, o := range ops {
		switch kind := o.rec.kind(); kind {
		case kindCheck, kindCompare, kindCompareRange:
			continue
		case kindDelRange:
			if step, ok := o.toStep(); ok {
				deleted = append(deleted, step.Range())
			}
			continue
		case kindSet, kindDel:
		default:
			panic(fmt.Sprintf("store: the growth by a record of kind %d is unknown", kind))
		}

		old := v.versionOf(o.path)
		g, counts := v.growthOf(o.path, old, o.rec)
		if counts {
			list = append(list, g)
		}
		if counts && !old.isFile() {
			list, newDirs = v.appendNewDirs(list, g, newDirs)
		}
		if old.isFile() && (o.rec.kind() == kindDel || o.rec.isPersistent()) {
			list = v.appendFreedLink(list, o.path, ops)
		}
	}
	return list, deleted
}

// appendNewDirs appends the missing parent directories of a new file, except those in known. It adds them
// to known, which may be nil.
func (v View) appendNewDirs(list []growth, file growth, known map[string]bool) ([]growth, map[string]bool) {
	for dir := parentDir(file.path); dir != "/" && !known[dir] && !v.versionOf(dir).isDir(); dir = parentDir(dir) {
		if known == nil {
			known = make(map[string]bool)
		}
		known[dir] = true
		g := growth{path: dir, purpose: file.purpose, more: WeightOf(dir, nil, nil), isDir: true}
		if g.described, _ = ctl.Described(dir); g.purpose == ForData && isOverhead(dir) {
			g.purpose = ForInstance // ctl.Links itself
		}
		list = append(list, g)
	}
	return list, known
}

// appendFreedLink appends the deletion of the link of the file at path, unless one of ops changes that
// link.
func (v View) appendFreedLink(list []growth, path string, ops []op) []growth {
	if !v.versionOf(ctl.Links).isDir() {
		return list
	}
	old := v.versionOf(ctl.Links + path)
	if !old.isFile() {
		return list
	}
	link := old.record().path()
	if slices.ContainsFunc(ops, func(o op) bool { return o.path == link && o.rec.changesFile() }) {
		return list
	}
	if g, counts := v.growthOf(link, old, nil); counts {
		list = append(list, g)
	}
	return list
}

// growthOf returns the growth of a file that has the version old, and gets the record rec. A nil record
// deletes the file. counts is false if no limit applies to the change.
func (v View) growthOf(path string, old *version, rec record) (g growth, counts bool) {
	g = growth{path: path, isDeletion: rec == nil || rec.kind() != kindSet}
	var value []byte
	var size int64 // the weight of the new value and metadata
	if !g.isDeletion {
		value = rec.value()
		g.more = WeightOf(path, value, rec.fields())
		size = g.more - WeightOf(path, nil, nil)
	}
	if old.isFile() {
		g.more -= old.weight()
	} else if g.isDeletion {
		return g, false
	}
	if !ctl.Contains(path) {
		return g, true
	}

	if g.described, _ = ctl.Described(path); g.described == "" && g.more == 0 {
		return g, false
	}
	if g.more > 0 && old.isFile() && IsSession(path) && onlyExtendsDeadline(old.record().value(), value, g.more) {
		return g, false // a renewal is never refused
	}
	if g.purpose = v.purposeInCtl(path, int(size)); g.purpose == ForData {
		g.owner = value
	}
	return g, g.purpose != forCluster
}

// onlyExtendsDeadline reports whether a session's file, whose weight grows by more, grows only by the digits
// of a longer deadline.
func onlyExtendsDeadline(before, after []byte, more int64) bool {
	_, label, _ := strings.Cut(asString(before), " ")
	deadline, newLabel, _ := strings.Cut(asString(after), " ")
	return more <= int64(len(after)-len(before)) && len(deadline) <= maxDeadline && len(newLabel) <= len(label)
}

// joinsSession reports whether the file is a link that gives another file to a session.
func (g growth) joinsSession() bool {
	return len(g.owner) > 0 && ctl.SessionOfLink(asString(g.owner)) != ""
}

// describesInstance reports whether the file is the health report or drain mark of a program that is
// running.
func (g growth) describesInstance() bool { return g.purpose == ForInstance && g.described != "" }

// vacancy adds up the data that deletions free under the quota of dir.
type vacancy struct {
	tree    *tree
	dir     string
	entries map[string]int // how many entries remain in a directory; negative if it gets a new one
	freed   int64
}

// vacate removes a path from its directory, and then each directory that becomes empty.
func (c *vacancy) vacate(path string) {
	for dir := parentDir(path); dir != "/"; dir = parentDir(dir) {
		n, ok := c.entries[dir]
		if !ok {
			_, _, n = c.tree.entryRange(dir)
		}
		if c.entries[dir] = n - 1; n != 1 {
			return
		}
		if described, _ := ctl.Described(dir); isLimitedBy(c.dir, dir, described) && !isOverhead(dir) {
			c.freed += WeightOf(dir, nil, nil)
		}
	}
}

// alsoFreed returns how many bytes of data a mutation frees under the quota of dir in addition to its
// growths: the files of the deleted ranges with their links, and the directories that become empty. It stops
// counting once the sum reaches "enough". The view must be the newest one.
func (v View) alsoFreed(dir string, grows []growth, ranges []Range, enough int64) int64 {
	c := vacancy{tree: &v.st.tree, dir: dir, entries: make(map[string]int)}
	counted := make(map[string]bool) // ranges can overlap
	for _, g := range grows {
		counted[g.path] = true
		for d := parentDir(g.path); !g.isDeletion && d != "/" && c.entries[d] == 0; d = parentDir(d) {
			c.entries[d] = -1
		}
	}
	for _, g := range grows {
		if g.isDeletion && g.purpose == ForData {
			c.vacate(g.path)
		}
	}

	remove := func(f *version) bool {
		if !f.isFile() || counted[f.record().path()] {
			return false
		}
		path := f.record().path()
		counted[path] = true
		c.freed += f.weight()
		c.vacate(path)
		return true
	}
	hasLinks := v.versionOf(ctl.Links).isDir()
	for _, r := range ranges {
		if r.Contains(dir) {
			r = Range{Dir: dir}
		} else if r.Dir != dir && !isBelow(r.Dir, dir) {
			continue
		}
		for id := range c.tree.fileIDs(r) {
			if c.freed >= enough {
				return c.freed
			}
			if f := c.tree.versions.get(id); remove(f) && hasLinks {
				remove(v.versionOf(ctl.Links + f.record().path()))
			}
		}
	}
	return c.freed
}
