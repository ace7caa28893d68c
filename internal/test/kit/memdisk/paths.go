package memdisk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/sys/fsenv"
)

var _ fsenv.FS = (*Process)(nil)

// absolute returns the shortest absolute form of a path.
func absolute(name string) string { return path.Join("/", name) }

// splitPath returns the names on the way from the root to a path.
func splitPath(name string) []string {
	return strings.FieldsFunc(absolute(name), func(r rune) bool { return r == '/' })
}

// find returns the file or folder with a path.
func (d *Disk) find(name string) (*inode, error) {
	if name == "" {
		return nil, syscall.ENOENT
	}
	n := d.root
	for _, step := range splitPath(name) {
		if !n.isFolder() {
			return nil, syscall.ENOTDIR
		}
		if n = n.entries[step]; n == nil {
			return nil, syscall.ENOENT
		}
	}
	return n, nil
}

// findFolder is find for a path that must be a folder.
func (d *Disk) findFolder(name string) (*inode, error) {
	n, err := d.find(name)
	if err == nil && !n.isFolder() {
		return nil, syscall.ENOTDIR
	}
	return n, err
}

// findParent returns the folder that a path is in, and its name there.
func (d *Disk) findParent(name string) (parent *inode, base string, err error) {
	dir, base := path.Split(absolute(name))
	if base == "" { // the root
		return nil, "", syscall.EINVAL
	}
	parent, err = d.findFolder(dir)
	return parent, base, err
}

// withInode is call for an existing file or folder.
func (p *Process) withInode(op Op, name string, do func(*inode)) error {
	return p.call(op, name, func() error {
		n, err := p.disk.find(name)
		if err == nil {
			do(n)
		}
		return err
	})
}

// OpenFile implements fsenv.FS.
func (p *Process) OpenFile(name string, flag int, mode fs.FileMode) (fsenv.File, error) {
	f, err := p.openFile(name, flag, mode)
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (p *Process) openFile(name string, flag int, mode fs.FileMode) (f *file, err error) {
	op := Open
	if flag&(os.O_CREATE|os.O_TRUNC) != 0 {
		op = Create
	}
	err = p.call(op, name, func() error {
		n, err := p.disk.findOrCreate(name, flag, mode)
		if err != nil {
			return err
		}
		if n.isFolder() && flag != os.O_RDONLY {
			return syscall.EISDIR
		}
		if flag&os.O_TRUNC != 0 {
			n.truncate(0)
		}
		f = &file{process: p, node: n, name: name, flag: flag}
		p.files[f] = true
		return nil
	})
	return f, err
}

// findOrCreate is find with the flags O_CREATE and O_EXCL.
func (d *Disk) findOrCreate(name string, flag int, mode fs.FileMode) (*inode, error) {
	n, err := d.find(name)
	switch {
	case flag&os.O_CREATE == 0:
		return n, err
	case err == nil && flag&os.O_EXCL != 0:
		return nil, syscall.EEXIST
	case err == nil:
		return n, nil
	}

	parent, base, err := d.findParent(name)
	if err != nil {
		return nil, err
	}
	n = newFile(mode)
	parent.changeEntry(entryChange{node: n, to: base})
	return n, nil
}

// CreateTemp implements fsenv.FS. The names are not random.
func (p *Process) CreateTemp(dir, pattern string) (fsenv.File, error) {
	prefix, suffix := pattern, ""
	if i := strings.LastIndexByte(pattern, '*'); i >= 0 {
		prefix, suffix = pattern[:i], pattern[i+1:]
	}
	for {
		name := path.Join(dir, fmt.Sprint(prefix, p.disk.nextTemp(), suffix))
		f, err := p.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
		if !errors.Is(err, fs.ErrExist) {
			return f, err
		}
	}
}

func (d *Disk) nextTemp() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.temps++
	return d.temps
}

// ReadFile implements fsenv.FS.
func (p *Process) ReadFile(name string) ([]byte, error) {
	f, err := p.openFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return f.readAll()
}

// ReadDir implements fsenv.FS.
func (p *Process) ReadDir(dir string) (entries []fs.DirEntry, err error) {
	err = p.call(List, dir, func() error {
		folder, err := p.disk.findFolder(dir)
		if err != nil {
			return err
		}
		for _, name := range folder.names() {
			entries = append(entries, fs.FileInfoToDirEntry(folder.entries[name].info(name)))
		}
		return nil
	})
	return entries, err
}

// MkdirAll implements fsenv.FS.
func (p *Process) MkdirAll(dir string, mode fs.FileMode) error {
	return p.call(Mkdir, dir, func() error {
		n := p.disk.root
		for _, step := range splitPath(dir) {
			if n.entries[step] == nil {
				n.changeEntry(entryChange{node: newFolder(mode), to: step})
			}
			if n = n.entries[step]; !n.isFolder() {
				return syscall.ENOTDIR
			}
		}
		return nil
	})
}

// Chmod implements fsenv.FS. The mode is durable at once.
func (p *Process) Chmod(name string, mode fs.FileMode) error {
	return p.withInode(Chmod, name, func(n *inode) { n.setMode(mode) })
}

// Rename implements fsenv.FS. A move to another folder syncs both folders, so that it is atomic.
func (p *Process) Rename(from, to string) error {
	return p.call(Rename, from, func() error {
		source, oldName, err := p.disk.findParent(from)
		if err != nil {
			return err
		}
		target, newName, err := p.disk.findParent(to)
		if err != nil {
			return err
		}

		n, replaced := source.entries[oldName], target.entries[newName]
		switch {
		case n == nil:
			return syscall.ENOENT
		case replaced != nil && replaced.isFolder():
			return syscall.EEXIST // as package os has it
		case strings.HasPrefix(absolute(to), absolute(from)+"/"):
			return syscall.EINVAL
		case replaced != nil && n.isFolder():
			return syscall.ENOTDIR
		case source == target:
			source.changeEntry(entryChange{node: n, from: oldName, to: newName})
			return nil
		}

		source.changeEntry(entryChange{node: n, from: oldName})
		target.changeEntry(entryChange{node: n, to: newName})
		source.syncEntries()
		target.syncEntries()
		return nil
	})
}

// Remove implements fsenv.FS.
func (p *Process) Remove(name string) error {
	return p.call(Remove, name, func() error {
		parent, base, err := p.disk.findParent(name)
		if err != nil {
			return err
		}
		n := parent.entries[base]
		if n == nil {
			return syscall.ENOENT
		}
		if len(n.entries) > 0 {
			return syscall.ENOTEMPTY
		}
		parent.changeEntry(entryChange{node: n, from: base})
		return nil
	})
}

// Stat implements fsenv.FS.
func (p *Process) Stat(name string) (i fs.FileInfo, err error) {
	err = p.withInode(Stat, name, func(n *inode) { i = n.info(path.Base(name)) })
	return i, err
}

// SameFile implements fsenv.FS.
func (p *Process) SameFile(a, b fs.FileInfo) bool { return a.Sys() == b.Sys() }

// ModTime implements fsenv.FS.
func (p *Process) ModTime(name string) (t time.Time, err error) {
	err = p.withInode(Stat, name, func(n *inode) { t = n.changed })
	return t, err
}

// Resolve implements fsenv.FS.
func (p *Process) Resolve(name string) (resolved string, err error) {
	err = p.withInode(Stat, name, func(*inode) { resolved = absolute(name) })
	return resolved, err
}

// Space implements fsenv.FS.
func (p *Process) Space(dir string) (size, free int64, err error) {
	err = p.withInode(Stat, dir, func(*inode) { size, free = p.disk.capacity, p.disk.freeBytes() })
	return size, free, err
}

// IsMounted implements fsenv.FS. A Disk has no mount points.
func (p *Process) IsMounted(dir string) (mounted bool, err error) {
	return false, p.call(Stat, dir, func() error { return nil })
}
