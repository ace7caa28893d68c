package main

import (
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// processors sets how many processors the Go runtime uses. A call passes through several
// goroutines, one after the other. With one processor, none of them is woken up on another one,
// which takes longer than its work. If the program keeps one processor busy, it gets all of them,
// until one suffices again. A nil processors changes nothing.
type processors struct {
	all   int       // as many as the process had
	set   func(int) // sets the number
	start time.Time
	next  atomic.Int64 // the time of the next measurement, since start

	mu         sync.Mutex
	since, cpu time.Duration // at the latest measurement: the time since start, and the CPU time of the process
	calm       int           // measurements since the load was high
	many       bool          // all processors are in use
}

const (
	measureEvery = 100 * time.Millisecond // at least; an idle program measures nothing

	// Parts of a processor. Calls take more CPU time with several processors, so the load falls
	// when the program returns to one.
	highLoad = 0.75
	lowLoad  = 0.6

	calmMeasurements = 20 // with a low load, before the program returns to one processor
)

// newProcessors reduces the runtime to one processor, unless the environment sets the number.
func newProcessors() *processors {
	all := runtime.GOMAXPROCS(0)
	if _, measurable := cpuTime(); !measurable || all == 1 || os.Getenv("GOMAXPROCS") != "" {
		return nil
	}
	p := &processors{all: all, set: func(n int) { runtime.GOMAXPROCS(n) }, start: time.Now()}
	p.set(1)
	return p
}

// measure adapts the number of processors to the load, if the latest measurement was long enough
// ago. It is called for each write to a client, because a program with load writes.
func (p *processors) measure() {
	if p == nil {
		return
	}
	now, next := time.Since(p.start), p.next.Load()
	if int64(now) < next || !p.next.CompareAndSwap(next, int64(now+measureEvery)) {
		return
	}
	cpu, _ := cpuTime()
	p.adapt(now, cpu)
}

// adapt sets the number of processors for the load since the last call.
func (p *processors) adapt(now, cpu time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	load := float64(cpu-p.cpu) / float64(now-p.since)
	p.since, p.cpu = now, cpu
	if load > lowLoad {
		p.calm = 0
	} else {
		p.calm++
	}

	switch {
	case !p.many && load > highLoad:
		p.many = true
		p.set(p.all)
	case p.many && p.calm >= calmMeasurements:
		p.many = false
		p.set(1)
	}
}
