package memdisk

import (
	"io/fs"
	"maps"
	"slices"
	"time"
)

// sectorBytes is the unit that a disk writes completely or not at all.
const sectorBytes = 512

// inode is a file or a folder. It has two states: the one that processes see, and the durable one.
// The mutex of its Disk guards it.
type inode struct {
	mode    fs.FileMode
	changed time.Time
	locks   map[*file]bool // the holders of locks, and whether each is exclusive

	// Of a file:
	data        []byte
	durableData []byte
	dirty       map[int64]bool // the sectors that the next sync saves, by number

	// Of a folder:
	entries        map[string]*inode
	durableEntries map[string]*inode
	unsynced       []entryChange // in order; they lead from durableEntries to entries
}

// entryChange is an atomic change of a folder: it creates, renames or removes a file.
type entryChange struct {
	node     *inode
	from, to string // its name before and after; "": none
}

// applyTo changes a list of names, unless an earlier change that c depends on is missing there.
func (c entryChange) applyTo(entries map[string]*inode) {
	if c.from != "" && entries[c.from] != c.node {
		return
	}
	delete(entries, c.from)
	if c.to != "" {
		entries[c.to] = c.node
	}
}

func newFile(mode fs.FileMode) *inode {
	return &inode{mode: mode.Perm(), changed: time.Now(), dirty: make(map[int64]bool), locks: make(map[*file]bool)}
}

func newFolder(mode fs.FileMode) *inode {
	return &inode{
		mode:           mode.Perm() | fs.ModeDir,
		changed:        time.Now(),
		locks:          make(map[*file]bool),
		entries:        make(map[string]*inode),
		durableEntries: make(map[string]*inode),
	}
}

func (n *inode) isFolder() bool { return n.mode.IsDir() }

func (n *inode) size() int64 { return int64(len(n.data)) }

func (n *inode) setMode(mode fs.FileMode) { n.mode = n.mode.Type() | mode.Perm() }

// names returns the names in a folder, sorted.
func (n *inode) names() []string { return slices.Sorted(maps.Keys(n.entries)) }

// changeEntry changes a folder.
func (n *inode) changeEntry(c entryChange) {
	c.applyTo(n.entries)
	n.unsynced = append(n.unsynced, c)
	n.changed = time.Now()
}

// syncEntries makes the names in a folder durable.
func (n *inode) syncEntries() { n.durableEntries, n.unsynced = maps.Clone(n.entries), nil }

// writeAt changes the content of a file.
func (n *inode) writeAt(b []byte, at int64) {
	if len(b) == 0 {
		return
	}
	end := at + int64(len(b))
	n.truncate(max(n.size(), end))
	copy(n.data[at:], b)
	n.markDirty(at, end)
}

// truncate shortens a file, or adds zeros.
func (n *inode) truncate(size int64) {
	n.markDirty(n.size(), size)
	n.data = resize(n.data, size)
	n.changed = time.Now()
}

// markDirty notes that the bytes in [from, to) have changed.
func (n *inode) markDirty(from, to int64) {
	for at := from; at < to; at += sectorBytes - at%sectorBytes {
		n.dirty[at/sectorBytes] = true
	}
}

// saveSectors gives the durable content a size, and saves the dirty sectors for which saved returns
// true. It asks in their order. Afterwards no sector is dirty.
func (n *inode) saveSectors(size int64, saved func() bool) {
	n.durableData = resize(n.durableData, size)
	for _, sector := range slices.Sorted(maps.Keys(n.dirty)) {
		from := sector * sectorBytes
		to := min(from+sectorBytes, size, n.size())
		if from < to && saved() {
			copy(n.durableData[from:to], n.data[from:to])
		}
	}
	n.dirty = make(map[int64]bool)
}

// resize shortens b, or adds zeros.
func resize(b []byte, size int64) []byte {
	if size <= int64(len(b)) {
		return b[:size]
	}
	return append(b, make([]byte, size-int64(len(b)))...)
}

// collectFiles adds all files in and below a folder to a set.
func (n *inode) collectFiles(files map[*inode]bool) {
	for _, child := range n.entries {
		if child.isFolder() {
			child.collectFiles(files)
		} else {
			files[child] = true
		}
	}
}

// durableCopy returns a deep copy of what processes see. All of it is durable.
func (n *inode) durableCopy() *inode {
	if !n.isFolder() {
		c := newFile(n.mode)
		c.data, c.durableData = slices.Clone(n.data), slices.Clone(n.data)
		return c
	}
	c := newFolder(n.mode)
	for name, child := range n.entries {
		c.entries[name] = child.durableCopy()
	}
	c.syncEntries()
	return c
}

// info is the state of an inode at one time. It implements fs.FileInfo.
type info struct {
	node    *inode
	name    string
	size    int64
	mode    fs.FileMode
	changed time.Time
}

func (n *inode) info(name string) fs.FileInfo { return info{n, name, n.size(), n.mode, n.changed} }

func (i info) Name() string       { return i.name }
func (i info) Size() int64        { return i.size }
func (i info) Mode() fs.FileMode  { return i.mode }
func (i info) ModTime() time.Time { return i.changed }
func (i info) IsDir() bool        { return i.mode.IsDir() }
func (i info) Sys() any           { return i.node }
