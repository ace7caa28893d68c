package main

import (
	"math"
	"runtime/debug"

	"github.com/dustin/go-humanize"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/sys/memlimit"
	"github.com/ha/doozer/peer"
)

// The default sizes, in bytes, for a node that has enough memory.
const (
	maxTree    = 1e9
	maxHistory = 256 << 20
	maxBuffers = 512 << 20
	maxLog     = consensus.DefaultLogBytes
)

// goLimit is the variable that limits the heap of Go programs.
const goLimit = "GOMEMLIMIT"

// idleMemory is the memory that a node with an empty tree needs, including its consensus log. The same
// amount is assumed for doozer-backup. With little memory, the consensus log is smaller.
const idleMemory = 64 << 20

// room is how a node divides its memory.
type room struct {
	limit memlimit.Limit
	heap  int64 // Go's soft memory limit, near which it collects garbage more often
	// fits is the size of the largest tree that the memory limit allows. Unlike the field tree, it is not
	// capped at maxTree.
	fits    int64
	tree    int64 // the default of -max-bytes
	history int64 // the default of -histbytes
	buffers int64 // the memory for incomplete requests: api.LimitsConfig.Buffers
	clients int64 // the memory that clients may make the node keep: api.LimitsConfig.Memory
	log     int64 // the memory for the consensus log: peer.Config.LogBytes
	journal int64 // the heap of doozer-backup, if it shares the memory
}

// divideMemory divides the memory of one limit. An eighth is for the history, and an eighth for
// connections. While a snapshot is sent or received, and all files are written meanwhile, there are two
// trees; a file takes a tenth more memory than it counts towards -max-bytes. An eighth is left for
// garbage, and for memory outside of the heap. If other programs share the memory, one of them may be
// doozer-backup, with a third tree.
//
// Clients get half of the connections' part, and the room of the second tree: a snapshot is rare and
// short, and the largest thing that a client can keep is such an old tree.
func divideMemory(l memlimit.Limit) room {
	r := room{
		limit:   l,
		heap:    l.Bytes / 8 * 7,
		history: min(maxHistory, l.Bytes/8),
		buffers: min(maxBuffers, l.Bytes/16),
		log:     min(maxLog, l.Bytes/8),
	}

	free, trees := r.heap-min(idleMemory, l.Bytes/4)-r.history-2*r.buffers, int64(2)
	if l.Shared {
		free, trees = free-idleMemory, 3
	}

	r.fits = min(max(free, l.Bytes/8)/trees, math.MaxInt64/10) * 10 / 11
	r.tree, r.clients = min(maxTree, r.fits), r.buffers+r.fits+r.fits/10
	// doozer-backup needs room for the largest tree that fits without sharing, because the tree may date
	// from a time when the node had all of the memory.
	if l.Shared {
		r.journal = divideMemory(memlimit.Limit{Bytes: l.Bytes}).tree + idleMemory
		r.heap -= r.journal
	}
	return r
}

// smallestRoom calls divideMemory for each of the limits, and returns the smallest budget found for the
// tree, the heap, the history and so on. The result's field limit is the limit that allows the smallest
// tree.
func smallestRoom(limits []memlimit.Limit) room {
	least := room{
		tree:    maxTree,
		history: maxHistory,
		buffers: maxBuffers,
		clients: math.MaxInt,
		log:     maxLog,
		heap:    math.MaxInt64,
		journal: maxTree + idleMemory,
	}

	for i, l := range limits {
		r := divideMemory(l)
		if i == 0 || r.tree < least.tree {
			least.limit, least.tree = l, r.tree
		}
		least.heap, least.history = min(least.heap, r.heap), min(least.history, r.history)
		least.buffers, least.log = min(least.buffers, r.buffers), min(least.log, r.log)
		least.clients = min(least.clients, r.clients)
		if l.Shared {
			least.journal = min(least.journal, r.journal)
		}
	}
	return least
}

// shareMemory marks the limits as shared if this program starts doozer-backup, which runs under the same
// limits.
func (opt *options) shareMemory(limits []memlimit.Limit) []memlimit.Limit {
	for i := range limits {
		limits[i].Shared = limits[i].Shared || opt.peer.Recover != "" && opt.socket == ""
	}
	return limits
}

// etcdIdle is doozer-etcd's base memory, for the program and its watch cache. doozer-etcd also gets an
// eighth of the memory limit for responses, which can contain much of the tree.
const etcdIdle = 64 << 20

// noHeapLimit is the value of GOMEMLIMIT that sets no limit.
const noHeapLimit = math.MaxInt64

// reserveForEtcd subtracts a share for doozer-etcd from each memory limit, if -etcd is set. The result
// heap, doozer-etcd's heap limit, is the smallest of these shares.
func (opt *options) reserveForEtcd(limits []memlimit.Limit) (left []memlimit.Limit, heap int64) {
	heap = noHeapLimit
	if opt.etcd.addr == "" {
		return limits, heap
	}
	for _, l := range limits {
		own := min(etcdIdle+l.Bytes/8, l.Bytes/2)
		heap = min(heap, own)
		l.Bytes, l.Source = l.Bytes-own, l.Source+", less the part of doozer-etcd"
		left = append(left, l)
	}
	return left, heap
}

// limitOfHeap returns the memory limit for which divideMemory chooses a heap of the given size.
func limitOfHeap(bytes int64) memlimit.Limit {
	return memlimit.Limit{Bytes: bytes / 7 * 8, Source: goLimit}
}

// fitMemory derives the limits that were not given from the memory that this process may use. chosen has
// log attributes: the tree's size limit, and the memory limit behind it. journalHeap limits the heap of
// the doozer-backup that this program starts.
func (opt *options) fitMemory(cfg *peer.Config, limits []memlimit.Limit) (chosen []any, journalHeap int64) {
	soft := debug.SetMemoryLimit(-1)
	if soft < math.MaxInt64 {
		limits = append(limits, limitOfHeap(soft))
	}

	r := smallestRoom(limits)
	debug.SetMemoryLimit(min(soft, r.heap))
	cfg.Limits.Buffers, cfg.LogBytes = int(r.buffers), r.log
	// A node takes more of a large machine only if it is meant to be large.
	cfg.Limits.Memory = int(r.clients)
	if cfg.Limits.Clients == 0 && cfg.Limits.Watches == 0 && !opt.given["max-bytes"] {
		cfg.Limits.Memory = min(cfg.Limits.Memory, api.DefaultMemory)
	}
	if !opt.given["histbytes"] {
		cfg.HistoryBytes = r.history
	}
	if opt.given["max-bytes"] {
		if cfg.MaxBytes == 0 {
			return nil, noHeapLimit
		}
		return nil, max(r.journal, cfg.MaxBytes+idleMemory)
	}

	cfg.MaxBytes, cfg.MaxBytesFits = r.tree, true
	if r.limit.Source == goLimit {
		r.limit.Bytes = soft
	}

	return []any{
		"max_bytes", humanize.Bytes(uint64(r.tree)),
		"available_memory", humanize.Bytes(uint64(r.limit.Bytes)),
		"memory_limited_by", r.limit.Source,
		"for_clients", humanize.Bytes(uint64(cfg.Limits.Memory)),
	}, r.journal
}
