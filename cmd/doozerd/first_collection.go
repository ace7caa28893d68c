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
	usualFirstHeap = 4 << 20   // at which Go first collects garbage; it grows with the percentage
	lateFirstHeap  = 512 << 20 // the limit of fitMemory applies, too
)

// postponeCollection lets the heap grow to lateFirstHeap before the next collection of garbage.
// That collection ends the effect, and so does resume. An operator's GOGC goes first.
func postponeCollection() (resume func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	debug.SetGCPercent(usualGCPercent * lateFirstHeap / usualFirstHeap)
	resume = sync.OnceFunc(func() { debug.SetGCPercent(usualGCPercent) })
	runtime.AddCleanup(new(*int), func(resume func()) { resume() }, resume)
	return resume
}
