package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"sync"
)

// This file delays garbage collection at startup. A node that reads its journal makes little garbage.
// But each time that its heap doubles, the collector would scan all of it, which is a third of the work
// of a start.

const (
	usualGCPercent = 100
	usualFirstHeap = 4 << 20 // the heap size at Go's first collection; proportional to GOGC
	// lateFirstHeap is the heap size to which postponeCollection delays the next garbage collection. A
	// lower memory limit from fitMemory still applies.
	lateFirstHeap = 512 << 20
)

// postponeCollection lets the heap grow to lateFirstHeap before the next garbage collection. The usual
// pace returns after that collection, or when resume is called. It does nothing if GOGC is set.
func postponeCollection() (resume func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	debug.SetGCPercent(usualGCPercent * lateFirstHeap / usualFirstHeap)
	resume = sync.OnceFunc(func() { debug.SetGCPercent(usualGCPercent) })
	runtime.AddCleanup(new(*int), func(resume func()) { resume() }, resume)
	return resume
}
