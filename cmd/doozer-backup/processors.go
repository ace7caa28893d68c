package main

import (
	"os"
	"runtime"
	"sync"
)

// processors adjusts GOMAXPROCS to keep the latency of writes low. A change passes through several
// goroutines in sequence before it is on disk and reported to the node, and a client may be waiting
// meanwhile. Waking a goroutine on another processor takes longer than its work, so one processor is
// fastest. While a long task runs, all processors are used, so that changes do not wait for the task.
// Their number is Go's default, which follows the present CPU limit, unlike any number that is set.
//
// A nil *processors changes nothing.
type processors struct {
	mu    sync.Mutex
	tasks int // the number of runLong calls in progress
}

// newProcessors reduces the runtime to one processor, unless the environment sets the number.
func newProcessors() *processors {
	if os.Getenv("GOMAXPROCS") != "" {
		return nil
	}
	runtime.GOMAXPROCS(1)
	return new(processors)
}

// runLong calls task with all processors enabled. It is for work that takes more than a few milliseconds
// of CPU time.
func (p *processors) runLong(task func() error) error {
	p.addTask(1)
	defer p.addTask(-1)
	return task()
}

func (p *processors) addTask(n int) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.tasks += n; p.tasks > 0 {
		runtime.SetDefaultGOMAXPROCS()
	} else {
		runtime.GOMAXPROCS(1)
	}
}

// restore gives the runtime all processors again. No task may be running.
func (p *processors) restore() {
	if p != nil {
		runtime.SetDefaultGOMAXPROCS()
	}
}
