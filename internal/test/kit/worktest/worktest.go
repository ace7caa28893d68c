// Package worktest lets a test read the steps that package internal/sys/work counts. The count covers the
// whole process, so no other test may run in parallel.
package worktest

import (
	"math"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ha/doozer/internal/sys/work"
)

// Steps is the work of a process, by where it ran.
type Steps struct {
	// Loop is the steps for which all clients of a node wait: those in its loop, and those in the
	// goroutine that reads requests, since a poller reads many connections.
	Loop int
	// All also has the steps of workers, streams, HTTP handlers, and the test itself.
	All int
}

// Measure returns the steps that all goroutines take while f runs.
func Measure(f func()) Steps { return sample(1, func(int) {}, f) }

// Estimate is Measure for millions of steps. It is much faster, because it finds out for only one step in
// about a thousand where that runs.
func Estimate(f func()) Steps { return EstimateWith(func(int) {}, f) }

// EstimateWith is Estimate with a function that the working goroutine calls after about each thousandth step.
// Its argument is Steps.All so far. It runs within the product's mutexes, so it must not wait for virtual time.
func EstimateWith(interrupt func(steps int), f func()) Steps { return sample(1021, interrupt, f) }

func sample(period int64, interrupt func(steps int), f func()) Steps {
	var loop, all atomic.Int64
	defer work.Observe(func(steps int) {
		sum := all.Add(int64(steps))
		samples := sum/period - (sum-int64(steps))/period
		if samples == 0 {
			return
		}
		if isInLoop() {
			loop.Add(samples * period)
		}
		interrupt(int(min(sum, math.MaxInt)))
	})()
	f()
	return Steps{Loop: int(loop.Load()), All: int(all.Load())}
}

// loopFuncs are the functions whose callees count for Steps.Loop.
var loopFuncs = []string{
	"/doozer/peer.(*loop).runOnce",
	"/doozer/peer.(*loop).endTurn",
	"/doozer/server.(*conn).serveBatch",
	"/doozer/server.(*readBatch).ReadReady",
	"/doozer/store.(*Store).Apply",
}

// isLoopCall caches whether a return address is in one of loopFuncs.
var isLoopCall sync.Map

// isInLoop reports whether one of loopFuncs is on the caller's stack.
func isInLoop() bool {
	var stack [64]uintptr
	for skip := 0; ; skip += len(stack) {
		n := runtime.Callers(skip, stack[:])
		if slices.ContainsFunc(stack[:n], isInLoopFunc) {
			return true
		}
		if n < len(stack) {
			return false
		}
	}
}

func isInLoopFunc(pc uintptr) bool {
	if is, ok := isLoopCall.Load(pc); ok {
		return is.(bool)
	}
	frame, _ := runtime.CallersFrames([]uintptr{pc}).Next()
	is := slices.ContainsFunc(loopFuncs, func(name string) bool { return strings.HasSuffix(frame.Function, name) })
	isLoopCall.Store(pc, is)
	return is
}
