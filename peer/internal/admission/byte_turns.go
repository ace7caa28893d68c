package admission

import (
	"cmp"
	"container/heap"
)

// largeTurn is how many bytes of large writes a user or connection may propose before the next party's
// turn. The writes of a turn are answered together: see flowTurn.
const largeTurn = 32 << 10

// byteTurns gives its parties (users or connections) equal bytes, whatever the sizes of their writes:
// fair queueing by virtual time. The party that has been charged least is next. An idle party saves up
// no credit.
type byteTurns[T any] struct {
	turns turnHeap[T]
	// served is the queue's virtual time, in bytes. A party that joins the queue is treated as if it had
	// already been charged at least this much.
	served int64
	moves  int64 // counter that supplies byteTurn.move
}

// byteTurn is one party's entry in a byteTurns queue.
type byteTurn[T any] struct {
	party   T
	charged int64 // virtual time, which grows by the bytes of each write; the lowest goes first
	// move is a sequence number that breaks ties, first in, first out, between parties with the same
	// quotient charged/largeTurn.
	move  int64
	place int // 1 + the index in the heap; 0 if the party is not queued
}

func (b *byteTurns[T]) isEmpty() bool { return len(b.turns) == 0 }

// charge adds bytes to a party's charge, and queues the party unless it is already queued.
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

// chargeServed charges a party for bytes that it has just proposed, and also advances the virtual time.
// Otherwise parties that arrive with one write at a time would always be first.
func (b *byteTurns[T]) chargeServed(t *byteTurn[T], bytes int) {
	b.served += int64(bytes / (len(b.turns) + 1))
	b.charge(t, bytes)
}

// next returns the party whose turn it is. The queue must not be empty.
func (b *byteTurns[T]) next() T {
	b.served = max(b.served, b.turns[0].charged)
	return b.turns[0].party
}

// leave removes a party from the queue, if it is queued.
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
