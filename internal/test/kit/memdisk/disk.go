// Package memdisk is a disk in memory for tests, with the faults of a real one. A seed draws them.
//
// A Disk is the file system of one machine. A Process is the view of one program, and implements
// fsenv.FS:
//
//	disk := memdisk.New(seed)
//	p := disk.Start()
//	go writer.Run(fsenv.With(ctx, p), cfg)
//	disk.CutPower() // or p.Kill(), p.Pause(), disk.Fill(0), disk.SetFaults(...)
//
// Only a sync makes anything durable: that of a file its content and size, and that of a folder its
// list of names. power.go says what a power cut leaves of the rest.
//
// Any goroutine may use a Disk and its processes. They wait only for timers and channels, and never
// with a mutex held, so they work in the virtual time of package testing/synctest. Create them
// inside the bubble. The same seed and the same calls in the same order have the same results.
//
// There are no links, users or permissions. The working directory is the root.
package memdisk

import (
	"math/rand/v2"
	"sync"
	"time"
)

// defaultCapacity is the size of a new Disk.
const defaultCapacity = 64 << 30

// blockBytes is the unit in which files take space.
const blockBytes = 4096

// Disk is a file system with its page cache.
type Disk struct {
	mu        sync.Mutex
	random    *rand.Rand
	root      *inode
	processes map[*Process]bool // those that live
	capacity  int64
	foreign   int64 // bytes that Fill has taken
	temps     int   // the number of names that CreateTemp has tried
	faults    Faults
	busyUntil time.Time // when the writes so far are saved at Faults.Rate
	intercept func(Call) error
}

// Faults are the lasting faults of a disk. The zero Faults is a disk that works and takes no time.
// A chance is between 0 and 1, and applies to each call. A call that fails returns EIO.
type Faults struct {
	// Each sync takes a time between these two. A power cut can only fall between the steps of a
	// program if they take time.
	MinSync, MaxSync time.Duration
	// Rate is how many bytes a second the disk saves. A sync waits for all earlier writes. 0: no limit.
	Rate int64

	// ReadErrors is the chance that reading a file or listing a folder fails.
	ReadErrors float64
	// WriteErrors is the chance that a change of a file or a folder fails. A write has then written
	// a part of its bytes.
	WriteErrors float64
	// SyncErrors is the chance that a sync fails. As on Linux, the file's content can still be
	// read, but later syncs no longer save it.
	SyncErrors float64
}

// New returns an empty disk of 64 GiB without faults.
func New(seed uint64) *Disk {
	return &Disk{
		random:    rand.New(rand.NewPCG(seed, 0)),
		root:      newFolder(0o755),
		processes: make(map[*Process]bool),
		capacity:  defaultCapacity,
	}
}

// SetFaults replaces the faults of the disk. A sync that has begun keeps its time.
func (d *Disk) SetFaults(f Faults) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults = f
}

// Intercept sets a function that runs before each call of a process, or removes it with nil. It may
// sleep and use the Disk, for example to cut the power at an exact step. If it returns an error,
// the call fails with that and changes nothing. See also ErrSkipSync.
func (d *Disk) Intercept(before func(Call) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.intercept = before
}

// SetCapacity sets the size of the disk in bytes. A file takes whole blocks of 4 KiB, and a folder
// takes nothing. A write that needs more blocks than are free fails with ENOSPC.
func (d *Disk) SetCapacity(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.capacity = bytes
}

// Fill lets another program take all free space except for some bytes, until Unfill. Files that are
// removed afterwards make room.
func (d *Disk) Fill(except int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.foreign += max(0, d.freeBytes()-except)
}

// Unfill frees the space that Fill has taken.
func (d *Disk) Unfill() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.foreign = 0
}

// freeBytes returns the free space.
func (d *Disk) freeBytes() int64 {
	return max(0, d.capacity-d.foreign-d.usedBytes()) / blockBytes * blockBytes
}

// usedBytes returns the space of all files. A file that was removed takes space until it is closed.
func (d *Disk) usedBytes() (used int64) {
	files := make(map[*inode]bool)
	d.root.collectFiles(files)
	for p := range d.processes {
		for f := range p.files {
			files[f.node] = true
		}
	}

	for n := range files {
		used += wholeBlocks(n.size())
	}
	return used
}

// wholeBlocks returns the space that a file of a size takes.
func wholeBlocks(size int64) int64 { return (size + blockBytes - 1) / blockBytes * blockBytes }

// Empty removes all files and folders durably. Processes keep their open files and locks, as after
// rm -r.
func (d *Disk) Empty() { d.Restore(Image{newFolder(0o755)}) }

// Image is a copy of all files of a disk.
type Image struct {
	root *inode
}

// Image copies the files as processes see them now.
func (d *Disk) Image() Image {
	d.mu.Lock()
	defer d.mu.Unlock()
	return Image{d.root.durableCopy()}
}

// Restore replaces all files durably by those of an image, of this disk or of another one.
// Processes keep their open files and locks, which no name leads to any longer.
func (d *Disk) Restore(from Image) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.root = from.root.durableCopy()
}

// Exchange gives each of two disks the files of the other one. Capacities and faults stay.
func Exchange(a, b *Disk) {
	ofA, ofB := a.Image(), b.Image()
	a.Restore(ofB)
	b.Restore(ofA)
}
