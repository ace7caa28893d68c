package main

import (
	"cmp"
	"io/fs"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto"
)

// This file finds out whether a tree is too large for the node's memory, and how much it needs.

// memoryStep is the unit to which the needed memory is rounded up. It is coarse, because the figure
// appears in a message of "doozer status", which should not change with each write.
const memoryStep = 256 << 20

// limitsMaxAge is how long a status uses the memory limits before it reads them again.
const limitsMaxAge = time.Second

// reportMemory makes the node's status compare the tree with the system's memory limits, whatever
// -max-bytes says. root is the file system with /proc and the cgroups. It has to run before fitMemory,
// which replaces Go's own limit.
func (opt *options) reportMemory(cfg *peer.Config, root fs.FS) {
	// The limits of the process are read once: what "ulimit" leaves falls as the heap grows.
	fixed := processLimits(root)
	if goBytes := debug.SetMemoryLimit(-1); goBytes < noHeapLimit {
		fixed = append(fixed, memoryLimit{Bytes: goBytes, Source: goLimit})
	}
	first, isKnown := opt.tightestLimit(root, fixed)
	if !isKnown {
		return
	}

	fits := opt.largestTree(first)
	cfg.TreeRoom = fits
	present := atMostEvery(limitsMaxAge, func() memoryLimit {
		limit, _ := opt.tightestLimit(root, fixed)
		return cmp.Or(limit, first)
	})
	cfg.MemoryShortage = func(treeBytes int64) *proto.MemoryShortage {
		limit := present()
		fitsNow := opt.largestTree(limit)
		// Allow 1% more, since machines of one type report slightly different sizes.
		if least := min(fits, fitsNow); treeBytes <= least+least/100 {
			return nil
		}
		if fitsNow >= fits {
			limit = first
		}
		return &proto.MemoryShortage{
			Source:  limit.Source,
			Bytes:   limit.Bytes,
			Needed:  opt.memoryFor(treeBytes+treeBytes/8, limit),
			Raised:  fitsNow > fits,
			Lowered: fitsNow < fits,
		}
	}
}

// atMostEvery returns a function that calls read, unless its last result is younger than maxAge. Any
// goroutine may call it.
func atMostEvery(maxAge time.Duration, read func() memoryLimit) func() memoryLimit {
	var mu sync.Mutex
	var last memoryLimit
	var readAt time.Time
	return func() memoryLimit {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(readAt) >= maxAge {
			last, readAt = read(), time.Now()
		}
		return last
	}
}

// tightestLimit returns the memory limit that allows the smallest tree, among the fixed limits and the
// present ones of the machine and the cgroups.
func (opt *options) tightestLimit(root fs.FS, fixed []memoryLimit) (limit memoryLimit, isKnown bool) {
	limits := opt.shareMemory(slices.Concat(machineLimits(root), fixed, cgroupLimits(root)))
	if len(limits) == 0 {
		return memoryLimit{}, false
	}
	return slices.MinFunc(limits, func(a, b memoryLimit) int {
		return cmp.Compare(opt.largestTree(a), opt.largestTree(b))
	}), true
}

// largestTree returns the size of the largest tree that fits under the memory limit l. l is the limit as
// configured, before doozer-etcd's share is subtracted.
func (opt *options) largestTree(l memoryLimit) int64 {
	if l.Source == goLimit {
		return divideMemory(limitOfHeap(l.Bytes)).fits
	}
	left, _ := opt.reserveForEtcd([]memoryLimit{l})
	return divideMemory(left[0]).fits
}

// memoryFor returns how large the memory limit l has to be for a tree of treeBytes, as a multiple of
// memoryStep.
func (opt *options) memoryFor(treeBytes int64, l memoryLimit) int64 {
	l.Bytes = memoryStep
	for opt.largestTree(l) < treeBytes {
		l.Bytes += memoryStep
	}
	return l.Bytes
}
