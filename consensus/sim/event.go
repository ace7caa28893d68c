package sim

import "container/heap"

// eventKind says what happens when an event is due.
type eventKind uint8

const (
	evPacket eventKind = iota // a packet arrives
	evTick                    // a node's ticker fires
	evWake                    // a node's loop is no longer busy
	evFunc                    // calls a function
)

// event is due at a virtual time.
type event struct {
	at   int64
	seq  uint64 // how many events were added before it
	kind eventKind
	node int
	pkt  *packet
	fn   func()
}

// eventQueue returns events in the order of their times, and those of the same time in the order in
// which they were added.
type eventQueue struct {
	heap  eventHeap
	added uint64
}

// nextTime returns the time of the next event. ok is false if there is none.
func (q *eventQueue) nextTime() (at int64, ok bool) {
	if len(q.heap) == 0 {
		return 0, false
	}
	return q.heap[0].at, true
}

func (q *eventQueue) push(e event) {
	e.seq = q.added
	q.added++
	heap.Push(&q.heap, &e)
}

func (q *eventQueue) pop() *event { return heap.Pop(&q.heap).(*event) }

// eventHeap is a heap.Interface.
type eventHeap []*event

func (h eventHeap) Len() int      { return len(h) }
func (h eventHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h eventHeap) Less(i, j int) bool {
	return h[i].at < h[j].at || h[i].at == h[j].at && h[i].seq < h[j].seq
}

func (h *eventHeap) Push(e any) { *h = append(*h, e.(*event)) }

func (h *eventHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
