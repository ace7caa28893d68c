package main

import (
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// processors adapts GOMAXPROCS to the load. A call passes through several goroutines in sequence, and
// waking a goroutine on another processor takes longer than its work. So the program uses one processor
// until that is busy, and then all processors until the load drops. A nil *processors changes nothing.
type processors struct {
	use   func(all bool) // sets GOMAXPROCS
	start time.Time
	next  atomic.Int64 // when the next measurement is due, in nanoseconds after start

	mu         sync.Mutex
	since, cpu time.Duration // at the latest measurement: the time since start, and the CPU time of the process
	busy       time.Duration // the time since start at the latest measurement with more than lowLoad
	many       bool          // all processors are in use
}

const (
	measureEvery = 100 * time.Millisecond // the minimum time between CPU load measurements; none are made while idle

	// highLoad and lowLoad are the CPU usage, as a fraction of one processor, at which the program
	// switches to all processors and back. The small gap is enough: calls take less CPU time on one
	// processor, so the load falls further after the switch back.
	highLoad = 0.75
	lowLoad  = 0.6

	calmTime = 2 * time.Second // how long the load must be low, or the program idle, before the switch back
)

// newProcessors reduces the runtime to one processor. It changes nothing, and returns nil, if the
// environment sets GOMAXPROCS, there is only one processor, or the CPU time is not available.
func newProcessors() *processors {
	if _, measurable := cpuTime(); !measurable || runtime.GOMAXPROCS(0) == 1 || os.Getenv("GOMAXPROCS") != "" {
		return nil
	}
	p := &processors{use: useProcessors, start: time.Now()}
	p.use(false)
	return p
}

// useProcessors gives the runtime one processor, or all. All are Go's default, which follows the present CPU
// limit, unlike any number that is set.
func useProcessors(all bool) {
	if all {
		runtime.SetDefaultGOMAXPROCS()
	} else {
		runtime.GOMAXPROCS(1)
	}
}

// measure adapts the number of processors to the load, if the latest measurement was long enough ago. It
// is called for each write to a client, because a busy gateway writes often.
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
		p.busy = now
	}

	switch {
	case !p.many && load > highLoad:
		p.many = true
		p.use(true)
	case p.many && now-p.busy >= calmTime:
		p.many = false
		p.use(false)
	}
}
