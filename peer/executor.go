package peer

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"time"
)

// executor decides which goroutine runs the loop. To wake a goroutine for each request would cost a
// fifth of the time that a lone writer waits. So the goroutine that brought work runs the loop itself,
// for all other goroutines too. This technique is called flat combining.
//
// One run of the loop is a turn. It takes all work that waits. A turn can run in:
//
//   - the goroutine of a poller that has read all input there is (pollDone), or whose timer has fired
//     (tick)
//   - a goroutine that brought work, while the load is low (runPending)
//   - the loop's own goroutine (run): it gathers the work of many while the load is high, and is the
//     only one where connections cannot be polled
//
// # Why no work is left behind
//
// Three rules hold:
//
//  1. Work that waits implies pending. The inbox adds work and sets pending under one mutex. A turn
//     takes the work and clears pending under the same mutex.
//  2. A goroutine that adds work calls runPending, pollDone or wakeLoop afterwards.
//  3. A goroutine that has run a turn loads pending after it has cleared running. If pending is set, it
//     runs another turn, or wakes the loop's goroutine, or has its poller call pollDone again without
//     waiting.
//
// Let goroutine A add work and then find that it cannot run a turn, because B is running one. All
// operations on pending and running are atomic, so they have one order that all goroutines agree on:
//
//	A sets pending  <  A finds running set  <  B clears running  <  B loads pending
//
// So B finds pending set, and acts by rule 3. Otherwise another turn has cleared pending after A had set
// it, and that turn took A's work by rule 1. If A wakes the loop's goroutine instead, that goroutine
// receives from wake after A has set pending, and then tries to run a turn. This holds if wake was full
// as well: its element has not been received yet.
//
// # Long turns
//
// The deletion of a directory can take a tenth of a second. A poller that ran such a turn would serve no
// reads meanwhile, so the turn leaves its continuation to a new goroutine, which then acts by rule 3.
//
// sync.Mutex.TryLock could not replace running: the memory model lets it fail while no goroutine holds
// the mutex, and orders nothing if it fails.
type executor struct {
	turn         func()        // runs the loop once
	continuation func()        // the remainder of a long turn, which another goroutine runs
	pending      atomic.Bool   // work waits, or the loop asks for another turn
	running      atomic.Bool   // a goroutine runs a turn
	lowLoad      atomic.Bool   // The load is low, so a goroutine that adds work runs the turn itself.
	wake         chan struct{} // has an element when the loop's goroutine is to run a turn
}

// maxTurns limits the consecutive turns that a goroutine runs on behalf of the loop's goroutine, because
// it has work of its own.
const maxTurns = 4

func newExecutor(turn func()) *executor {
	return &executor{turn: turn, wake: make(chan struct{}, 1)}
}

// run is the loop's goroutine. It runs a turn when it is woken or a tick comes, until ctx ends.
func (e *executor) run(ctx context.Context, ticks <-chan time.Time) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.wake:
			// Other goroutines may be about to add work. A larger batch takes as many packets and
			// wake-ups as a small one.
			runtime.Gosched()
		case <-ticks:
			e.pending.Store(true)
		}
		if e.tryTurn() { // If another goroutine is running a turn, it checks for pending work afterwards.
			e.runPending()
		}
	}
}

// runPending does the work that the caller has added: at once if the load is low, and otherwise in
// the loop's goroutine.
func (e *executor) runPending() {
	defer makePanicFatal()
	for turns := 0; e.pending.Load(); turns++ {
		if !e.lowLoad.Load() || turns == maxTurns {
			e.wakeLoop()
			return
		}
		if !e.tryTurn() {
			return
		}
	}
}

// makePanicFatal ends the process if a turn has panicked. It has to be deferred. The caller of runPending
// may be an HTTP handler, whose server recovers from panics. The node would then stay alive, and never
// run another turn.
func makePanicFatal() {
	if why := recover(); why != nil {
		report := fmt.Sprintf("%v\n\n%s", why, debug.Stack())
		go func() { panic(report) }()
		select {}
	}
}

// pollDone does the work that a poller's connections have brought, whatever the load. It reports
// whether there is more: then the poller calls it again before it waits.
func (e *executor) pollDone() (more bool) {
	for turns := 0; e.pending.Load() && turns < maxTurns; turns++ {
		if !e.tryTurn() {
			return false
		}
	}
	return e.pending.Load()
}

// tick runs a turn because a poller's timer has fired. The poller calls pollDone before it waits,
// but it may serve many connections first. So the loop's goroutine does the work that has come
// during the turn.
func (e *executor) tick() {
	e.pending.Store(true)
	if e.tryTurn() && e.pending.Load() {
		e.wakeLoop()
	}
}

// tryTurn runs a turn unless another goroutine is running one. It returns true if it has completed a
// turn, and the caller must then check pending (rule 3 of executor). A long turn continues in a new
// goroutine, and tryTurn returns false.
func (e *executor) tryTurn() bool {
	if !e.running.CompareAndSwap(false, true) {
		return false
	}
	e.turn()
	if continuation := e.continuation; continuation != nil {
		e.continuation = nil
		go e.endTurn(continuation)
		return false
	}
	e.running.Store(false)
	return true
}

// endTurn runs the continuation of a long turn, and then wakes the loop if work is pending.
func (e *executor) endTurn(continuation func()) {
	continuation()
	e.running.Store(false)
	if e.pending.Load() {
		e.wakeLoop()
	}
}

// wakeLoop has the loop's goroutine run a turn.
func (e *executor) wakeLoop() {
	select {
	case e.wake <- struct{}{}:
	default: // A wake-up is already pending.
	}
}

// stop returns when no turn is running. None begins afterwards. A turn never blocks, so this does
// not take long.
func (e *executor) stop() {
	for !e.running.CompareAndSwap(false, true) {
		runtime.Gosched()
	}
}
