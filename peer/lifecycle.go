package peer

import (
	"context"
	"sync"
	"sync/atomic"
)

// phase is how far a node is on the way to its end. It never goes back. A node may skip phases.
type phase int32

const (
	phaseServing phase = iota
	// In phaseLeaving the node hands over its slot and its clients. It no longer writes its pulse,
	// registers again, or takes a slot.
	phaseLeaving
	phaseRefusing // refuses writes: clients have moved to other nodes, or had time for that
	phaseClosed   // all goroutines end, and none begins
)

// lifecycle is a node's phase, and the goroutines that end with it.
type lifecycle struct {
	phase   atomic.Int32
	ctx     context.Context // ends when the node is closed
	serving context.Context // like ctx, but already ends when the node begins to leave
	stop    context.CancelFunc
	leave   context.CancelFunc
	failed  chan error // has an element if the node has to end by itself, with the reason

	mu       sync.Mutex     // guards changes of the phase: from phaseClosed on, routines does not grow
	routines sync.WaitGroup // the goroutines counted by spawn and addRoutine
}

// init sets up the node's contexts. They do not end with ctx, because the node first has to hand over
// its work.
func (l *lifecycle) init(ctx context.Context) {
	l.ctx, l.stop = context.WithCancel(context.WithoutCancel(ctx))
	l.serving, l.leave = context.WithCancel(l.ctx)
	l.failed = make(chan error, 1)
}

// reached reports whether the node is in phase p or a later one.
func (l *lifecycle) reached(p phase) bool { return phase(l.phase.Load()) >= p }

// advance begins a phase, unless the node is in a later one.
func (l *lifecycle) advance(to phase) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.phase.Store(max(l.phase.Load(), int32(to)))
}

func (l *lifecycle) startLeaving() {
	l.advance(phaseLeaving)
	l.leave()
}

// fail makes the node stop with an error. If an error is already pending, err is dropped.
func (l *lifecycle) fail(err error) {
	select {
	case l.failed <- err:
	default:
	}
}

// close ends all goroutines, and waits for those that spawn or addRoutine has counted.
func (l *lifecycle) close() {
	l.stop()
	l.advance(phaseClosed)
	l.routines.Wait()
}

// addRoutine counts a goroutine that close waits for, until it calls routines.Done. It returns
// false if the node is closed.
func (l *lifecycle) addRoutine() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reached(phaseClosed) {
		return false
	}
	l.routines.Add(1)
	return true
}

// spawn runs f in a goroutine that close waits for. It returns false if the node is closed.
func (l *lifecycle) spawn(f func()) bool {
	if !l.addRoutine() {
		return false
	}
	go func() {
		defer l.routines.Done()
		f()
	}()
	return true
}
