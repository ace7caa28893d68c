package main

import (
	"cmp"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/internal/sys/memlimit"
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
// -max-bytes says. It has to run before fitMemory, which replaces Go's own limit.
func (opt *options) reportMemory(cfg *peer.Config, system memlimit.Reader) {
	var own []memlimit.Limit
	if goBytes := debug.SetMemoryLimit(-1); goBytes < noHeapLimit {
		own = append(own, memlimit.Limit{Bytes: goBytes, Source: goLimit})
	}
	first, isKnown := opt.tightestLimit(append(system.Read(), own...))
	if !isKnown {
		return
	}

	fits := opt.largestTree(first)
	cfg.TreeRoom = fits
	present := atMostEvery(limitsMaxAge, func() memlimit.Limit {
		limit, _ := opt.tightestLimit(append(system.Read(), own...))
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
func atMostEvery(maxAge time.Duration, read func() memlimit.Limit) func() memlimit.Limit {
	var mu sync.Mutex
	var last memlimit.Limit
	var readAt time.Time
	return func() memlimit.Limit {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(readAt) >= maxAge {
			last, readAt = read(), time.Now()
		}
		return last
	}
}

// tightestLimit returns the memory limit that allows the smallest tree.
func (opt *options) tightestLimit(limits []memlimit.Limit) (limit memlimit.Limit, isKnown bool) {
	if len(limits) == 0 {
		return memlimit.Limit{}, false
	}
	return slices.MinFunc(opt.shareMemory(limits), func(a, b memlimit.Limit) int {
		return cmp.Compare(opt.largestTree(a), opt.largestTree(b))
	}), true
}

// largestTree returns the size of the largest tree that fits under the memory limit l. l is the limit as
// configured, before doozer-etcd's share is subtracted.
func (opt *options) largestTree(l memlimit.Limit) int64 {
	if l.Source == goLimit {
		return divideMemory(limitOfHeap(l.Bytes)).fits
	}
	left, _ := opt.reserveForEtcd([]memlimit.Limit{l})
	return divideMemory(left[0]).fits
}

// memoryFor returns how large the memory limit l has to be for a tree of treeBytes, as a multiple of
// memoryStep.
func (opt *options) memoryFor(treeBytes int64, l memlimit.Limit) int64 {
	l.Bytes = memoryStep
	for opt.largestTree(l) < treeBytes {
		l.Bytes += memoryStep
	}
	return l.Bytes
}
