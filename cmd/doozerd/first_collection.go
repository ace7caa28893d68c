package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"sync"
)

// A node that reads its journal makes little garbage. But each time that its heap doubles, the
// collector would visit all of it, which is a third of the work of a start.

const (
	usualGCPercent = 100
	usualFirstHeap = 4 << 20   // the heap size at Go's first collection; proportional to GOGC
	lateFirstHeap  = 512 << 20 // the memory limit that fitMemory sets still applies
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
