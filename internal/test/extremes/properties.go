package extremes

import (
	"context"
	"fmt"
	"path"
	"strings"

	"github.com/ha/doozer/store"
)

// The steps that one node may take in its loop. A step takes some nanoseconds.
const (
	stepsPerRequest = 200_000
	stepsPerByte    = 2000     // of a request
	mostSteps       = 32 << 20 // for a request of any length
	stepsPerDeleted = 100      // for each byte by which the tree shrinks: a short request can delete many files
)

// The measure of sizes, from doc/limits.md and doc/dev/design.md.
const (
	entryBytes   = 150 // for each file and directory
	freeMetadata = 128
)

// batch describes the requests of one action in one round.
type batch struct {
	lengths   []int
	weight    int // the highest Source.weight
	loopSteps int
}

// checkBatch checks the properties after a batch.
func (c *Cluster) checkBatch(b batch, conns int) error {
	before := c.census
	c.census = c.takeCensus()
	c.batches++
	if c.census.dir > before.dir {
		c.largestWrite = max(c.largestWrite, b.weight)
	}

	most, bytes := stepsPerRequest+stepsPerDeleted*max(before.tree-c.census.tree, 0), 0
	for _, n := range b.lengths {
		most, bytes = most+min(stepsPerRequest+stepsPerByte*n, mostSteps), bytes+n
	}
	if most *= len(c.Nodes); b.loopSteps > most {
		return fmt.Errorf("steps: %d requests of %d bytes together took %d steps in the loop, and may take %d",
			len(b.lengths), bytes, b.loopSteps, most)
	}
	return c.checkState(conns)
}

// checkAtEnd checks the properties for the last time, and that the bystander can begin something new.
func (c *Cluster) checkAtEnd(conns int) error {
	c.census = c.takeCensus()
	if err := c.checkState(conns); err != nil {
		return err
	}
	if err := c.takeAnotherLock(); err != nil {
		return fmt.Errorf("locks: a new client of the bystander gets none: %w", err)
	}
	return nil
}

func (c *Cluster) takeAnotherLock() error {
	ctx, cancel := context.WithTimeout(c.t.Context(), lease)
	defer cancel()
	db, err := c.clientConfig(bystander+":"+Secret).Dial(ctx, c.Nodes[0].Addr)
	if err != nil {
		return err
	}
	defer db.Close()
	session, err := db.NewSession(ctx)
	if err != nil {
		return err
	}
	_, err = session.TryLock(ctx, "/locks/another")
	return err
}

// checkState checks the size, the lock and the heap.
func (c *Cluster) checkState(conns int) error {
	reserve := max(c.quota/16, 128<<10)
	// A write that weighs more than the quota and the reserve is always refused.
	excess := c.quota/32 + 140<<10 + 2*min(c.largestWrite, c.quota+reserve)
	if most := c.quota + reserve + len(c.Nodes)*excess; c.census.dir > most {
		return fmt.Errorf("size: %s has %d bytes in %d files, of which %d are directories and %d metadata, and may have %d",
			Dir, c.census.dir, len(c.census.files), c.census.subdirs, c.census.metadata, most)
	}
	if err := c.lock.Err(); err != nil {
		return fmt.Errorf("locks: the bystander has lost its lock: %w", err)
	}
	return c.checkHeap(conns)
}

// census describes a tree. Its sizes follow the manual, and use none of the store's sums.
type census struct {
	rev   int64
	tree  int    // the size of the whole tree
	files []file // those in Dir

	dir               int // the size of everything in Dir
	subdirs, metadata int // two parts of dir
}

// file is a path, and the length of its value.
type file struct {
	path  string
	bytes int
}

// takeCensus reads the tree of the first node.
func (c *Cluster) takeCensus() census {
	view := c.Nodes[0].Store.View()
	found, dirs := census{rev: view.Rev()}, map[string]bool{"/": true, Dir: true}
	view.FilesWithFields(func(f *store.File) bool {
		subdirs, metadata := 0, max(len(f.Fields)-freeMetadata, 0)
		for dir := path.Dir(f.Path); !dirs[dir]; dir = path.Dir(dir) {
			dirs[dir] = true
			subdirs += entryBytes + len(dir)
		}
		size := entryBytes + len(f.Path) + len(f.Value) + metadata + subdirs
		found.tree += size
		if strings.HasPrefix(f.Path, Dir+"/") {
			found.files = append(found.files, file{strings.Clone(f.Path), len(f.Value)})
			found.dir, found.subdirs, found.metadata = found.dir+size, found.subdirs+subdirs, found.metadata+metadata
		}
		return true
	})
	return found
}
