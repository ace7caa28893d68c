package server

import (
	"runtime"
	"sync"
)

// streamWorkers runs the streams that are awake, in the order in which they woke up. One worker serves
// many streams in a row. That costs less than to wake a goroutine for each, whose stack is cold or has yet
// to grow.
//
// A stream may block, or run for long, without delaying the others. While streams wait in the queue, one
// further worker is always about to run. It begins when a processor is free, and then calls the next one:
//
//	first != nil  implies  isCalled
//
// So there are about as many workers as processors, plus one for each stream that blocks.
//
// The zero streamWorkers is ready to use.
type streamWorkers struct {
	mu          sync.Mutex
	first, last *stream   // the queue, linked by stream.next; a stream is in it at most once
	isCalled    bool      // a worker was started or woken, and has not looked at the queue yet
	idle        int       // the workers that wait for call
	maxIdle     int       // further workers end when the queue is empty
	call        sync.Cond // wakes an idle worker
}

// keepIdle sets whether some workers wait for further streams. If not, all end when the queue is empty.
func (ws *streamWorkers) keepIdle(keep bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if keep {
		ws.maxIdle = runtime.GOMAXPROCS(0) + 1
		return
	}
	ws.maxIdle, ws.idle = 0, 0
	ws.call.Broadcast()
}

// add makes a worker run s. It never blocks.
func (ws *streamWorkers) add(s *stream) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.first == nil {
		ws.first = s
	} else {
		ws.last.next = s
	}
	ws.last = s
	ws.callWorkerLocked()
}

// callWorkerLocked ensures that a worker is about to look at the queue.
func (ws *streamWorkers) callWorkerLocked() {
	switch {
	case ws.isCalled:
	case ws.idle > 0:
		ws.idle--
		ws.call.Signal()
	default:
		go ws.work()
	}
	ws.isCalled = true
}

// work is the goroutine of a worker.
func (ws *streamWorkers) work() {
	for s := ws.take(true); s != nil; s = ws.take(false) {
		s.run()
	}
}

// take waits for the next stream. It returns nil if the worker has to end. isNew says that the worker
// was just started.
func (ws *streamWorkers) take(isNew bool) *stream {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if isNew {
		ws.isCalled = false
	}
	for ws.first == nil {
		if ws.idle >= ws.maxIdle {
			return nil
		}
		if ws.call.L == nil {
			ws.call.L = &ws.mu
		}
		ws.idle++
		ws.call.Wait()
		ws.isCalled = false
	}

	s := ws.first
	if ws.first, s.next = s.next, nil; ws.first == nil {
		ws.last = nil
	} else {
		ws.callWorkerLocked()
	}
	return s
}
