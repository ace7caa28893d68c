package main

import (
	"os"
	"runtime"
	"sync"
)

// processors sets how many processors the Go runtime uses. A change passes through several
// goroutines, one after the other, before it is on disk and reported, and a client may wait for
// that. With one processor none of them is woken up on another one, which takes longer than its
// work. Long tasks need a second one, because the changes would wait for them.
//
// A nil processors changes nothing.
type processors struct {
	all int // as many as the process had

	mu    sync.Mutex
	tasks int // long ones that are running
}

// newProcessors reduces the runtime to one processor, unless the environment sets the number.
func newProcessors() *processors {
	if os.Getenv("GOMAXPROCS") != "" {
		return nil
	}
	return &processors{all: runtime.GOMAXPROCS(1)}
}

// runLong calls a task that needs the processor for more than a few milliseconds.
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
		runtime.GOMAXPROCS(p.all)
	} else {
		runtime.GOMAXPROCS(1)
	}
}

// restore gives the runtime all processors again. No task may be running.
func (p *processors) restore() {
	if p != nil {
		runtime.GOMAXPROCS(p.all)
	}
}
