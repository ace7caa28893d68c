package admission

import (
	"cmp"
	"container/heap"
)

// largeTurn is how many bytes are one turn. The writes of a turn are answered together: see flowTurn.
const largeTurn = 32 << 10

// byteTurns gives its parties equal bytes, whatever the sizes of their writes (fair queueing by
// virtual time). The party that has been charged least is next. An idle one saves up no credit.
type byteTurns[T any] struct {
	turns  turnHeap[T]
	served int64 // the charge with which a party begins
	moves  int64 // numbers the turns
}

// byteTurn is the place of one party.
type byteTurn[T any] struct {
	party   T
	charged int64 // bytes
	move    int64 // orders the parties within a turn
	place   int   // 1 + its index in the heap; 0: it does not wait
}

func (b *byteTurns[T]) isEmpty() bool { return len(b.turns) == 0 }

// charge adds bytes to a party, and lets it wait if it does not yet.
func (b *byteTurns[T]) charge(t *byteTurn[T], bytes int) {
	b.moves++
	if t.place == 0 {
		t.charged, t.move = max(t.charged, b.served)+int64(bytes), b.moves
		heap.Push(&b.turns, t)
		return
	}
	turn := t.charged / largeTurn
	if t.charged += int64(bytes); t.charged/largeTurn != turn {
		t.move = b.moves
		heap.Fix(&b.turns, t.place-1)
	}
}

// chargeServed is charge for bytes that a party has just got. It also raises the charge with which
// parties begin. Otherwise those that come with one write at a time would always be first.
func (b *byteTurns[T]) chargeServed(t *byteTurn[T], bytes int) {
	b.served += int64(bytes / (len(b.turns) + 1))
	b.charge(t, bytes)
}

// next returns the party whose turn it is. One has to wait.
func (b *byteTurns[T]) next() T {
	b.served = max(b.served, b.turns[0].charged)
	return b.turns[0].party
}

// leave ends the wait of a party, if it waits.
func (b *byteTurns[T]) leave(t *byteTurn[T]) {
	if t.place > 0 {
		heap.Remove(&b.turns, t.place-1)
	}
}

// turnHeap implements heap.Interface.
type turnHeap[T any] []*byteTurn[T]

func (h turnHeap[T]) Len() int { return len(h) }

func (h turnHeap[T]) Less(i, j int) bool {
	return cmp.Or(h[i].charged/largeTurn-h[j].charged/largeTurn, h[i].move-h[j].move) < 0
}

func (h turnHeap[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i+1, j+1
}

func (h *turnHeap[T]) Push(x any) {
	t := x.(*byteTurn[T])
	*h = append(*h, t)
	t.place = len(*h)
}

func (h *turnHeap[T]) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	(*h)[last], *h, t.place = nil, (*h)[:last], 0
	return t
}
