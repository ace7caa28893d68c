package admission

import "slices"

// window bounds what the open writes under one limit can add, by store.MostGrowth. Claims cannot bound it:
// they rely on files that other open writes may change first.
//
// A write that finds a window full waits at the head of its flow. It is not refused, because it may well add
// nothing. Users take turns for the window, and then their flows.
type window struct {
	open, size int64

	turns []*share // the users with a flow that waits, the next one first
	flows map[*share][]*flow
}

// hasRoom reports whether a further write may be admitted, whatever its size.
func (w *window) hasRoom() bool { return w.open < w.size }

// await makes a held flow wait for a full window.
func (a *quotaGuard) await(w *window, l *flow) {
	if len(w.turns) == 0 {
		w.flows = make(map[*share][]*flow)
		a.awaited = append(a.awaited, w)
	}
	if len(w.flows[l.share]) == 0 {
		w.turns = append(w.turns, l.share)
	}
	w.flows[l.share] = append(w.flows[l.share], l)
}

// readyWindow returns a window that has room for its next flow, or nil. Large writes wait unless largeToo is
// set.
func (a *quotaGuard) readyWindow(largeToo bool) *window {
	for _, w := range a.awaited {
		if w.hasRoom() && (largeToo || !w.flows[w.turns[0]][0].hasLargeNext()) {
			return w
		}
	}
	return nil
}

// endWait removes the next flow that waits for a window, and returns it.
func (a *quotaGuard) endWait(w *window) *flow {
	user := w.turns[0]
	flows := w.flows[user]
	next := flows[0]
	w.turns, flows[0] = w.turns[1:], nil
	if len(flows) > 1 {
		w.turns, w.flows[user] = append(w.turns, user), flows[1:]
	} else {
		delete(w.flows, user)
	}

	a.awaited = slices.DeleteFunc(a.awaited, func(other *window) bool { return other == w })
	if len(w.turns) > 0 {
		a.awaited = append(a.awaited, w) // windows take turns too
	}
	return next
}
