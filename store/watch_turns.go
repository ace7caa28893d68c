package store

import "context"

// A watch compares its glob with paths when it searches the history. Thousands of goroutines that do so at
// once would keep the node's loop from its processor. So the watches of a lane take turns for all but a
// little of that work, and between two turns they notice that their reader has left.

// The steps, as package work counts them, that a call of Next may spend on its glob.
const (
	freeSteps         = 16 << 10 // before its first turn
	freeDeferredSteps = 512      // the same for a deferred watch, since many of these wake up at once
	stepsPerTurn      = 32 << 10 // in each turn, or one comparison if that is more
)

// turnState says whether a call of Next has the turn, lane.turn.
type turnState uint8

const (
	withoutTurn turnState = iota
	hasTurn
	gaveUp // the watch has ended, so the call's events are incomplete
)

// EndWith lets a long call of Next stop once ctx has ended. The watch then ends with context.Canceled.
// Only the goroutine of Next may call it.
func (w *Watch) EndWith(ctx context.Context) { w.done = ctx.Done() }

// beginMatching prepares matches for a call of Next.
func (w *Watch) beginMatching() {
	w.credit = freeSteps
	if w.deferred.Load() != nil {
		w.credit = freeDeferredSteps
	}
}

// matches reports whether the glob matches a path. It may wait for a turn. Its results mean nothing if
// endMatching returns an error.
func (w *Watch) matches(path string) bool {
	matches, steps := w.glob.pattern.MatchWithin(path, int(w.credit))
	if steps > int(w.credit) {
		if !w.awaitTurn() {
			return false
		}
		matches, w.credit = w.glob.Match(path), int32(max(stepsPerTurn, steps))
	}
	w.credit -= int32(steps)
	return matches
}

// awaitTurn ends the watch's turn, if it has one, and waits for the next. It returns false if the watch
// has ended.
func (w *Watch) awaitTurn() bool {
	turn := &w.lane().turn
	switch w.turn {
	case gaveUp:
		return false
	case hasTurn:
		turn.Unlock()
	}
	turn.Lock()
	select {
	case <-w.done:
		w.setError(context.Canceled)
	default:
	}
	if w.turn = hasTurn; w.endedWith() != nil {
		w.turn = gaveUp
		turn.Unlock()
	}
	return w.turn == hasTurn
}

// endMatching ends the turn of a call of Next. It returns the watch's error if the call has given up.
func (w *Watch) endMatching() error {
	switch w.turn {
	case gaveUp:
		return w.endedWith()
	case hasTurn:
		w.turn = withoutTurn
		w.lane().turn.Unlock()
	}
	return nil
}

// endedWith returns the error with which the watch has ended, or nil.
func (w *Watch) endedWith() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}
