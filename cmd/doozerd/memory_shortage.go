package main

import (
	"cmp"
	"io/fs"
	"runtime/debug"
	"slices"

	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto"
)

// This file finds out whether a tree is too large for the node's memory, and how much it needs.

// memoryStep is the unit to which the needed memory is rounded up. It is coarse, because the figure
// appears in a message of "doozer status", which should not change with each write.
const memoryStep = 256 << 20

// reportMemory makes the node's status compare the tree with the system's memory limits, whatever
// -max-bytes says. root is the file system with /proc and the cgroups. It has to run before fitMemory,
// which replaces Go's own limit.
func (opt *options) reportMemory(cfg *peer.Config, root fs.FS) {
	goBytes := debug.SetMemoryLimit(-1)
	limit, isKnown := opt.tightestLimit(root, goBytes)
	if !isKnown {
		return
	}

	fits := opt.largestTree(limit)
	cfg.TreeRoom = fits
	cfg.MemoryShortage = func(treeBytes int64) *proto.MemoryShortage {
		// Allow 1% more: the nodes still write their own files when the tree has reached its size limit.
		if treeBytes <= fits+fits/100 {
			return nil
		}
		present, isKnown := opt.tightestLimit(root, goBytes)
		return &proto.MemoryShortage{
			Source: limit.Source,
			Bytes:  limit.Bytes,
			Needed: opt.memoryFor(treeBytes+treeBytes/8, limit),
			Raised: isKnown && opt.largestTree(present) > fits,
		}
	}
}

// tightestLimit returns the memory limit that allows the smallest tree. goBytes is GOMEMLIMIT.
func (opt *options) tightestLimit(root fs.FS, goBytes int64) (limit memoryLimit, isKnown bool) {
	limits := opt.shareMemory(memoryLimits(root))
	if goBytes < noHeapLimit {
		limits = append(limits, memoryLimit{Bytes: goBytes, Source: goLimit})
	}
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
