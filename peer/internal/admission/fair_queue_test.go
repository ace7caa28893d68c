package admission

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// someone is a Completer that only has to differ from others.
type someone struct{ name int }

func (*someone) Complete(uint64, int64, error) {}
func (*someone) Flush()                        {}

// pushAll queues n writes of one connection, with tags from first on.
func pushAll(t *testing.T, q *fairQueue, to *someone, first uint64, n int) {
	t.Helper()
	for i := range uint64(n) {
		assert.T(t, q.push(0, api.Proposal{To: to, Tag: first + i, Mutation: []byte("x")}))
	}
}

// popAll takes n, or all that there are, and returns their tags.
func popAll(q *fairQueue, n int) (tags []uint64) {
	for range n {
		w, _, ok := q.pop(true)
		if !ok {
			break
		}
		tags = append(tags, w.p.Tag)
	}
	return tags
}

// TestFairQueueTakesTurns: who has much waiting hands over a turn's length, and then come the
// others.
func TestFairQueueTakesTurns(t *testing.T) {
	testenv.SkipIfRace(t)
	a, b := &someone{0}, &someone{1}
	var q fairQueue
	pushAll(t, &q, a, 0, flowTurn+2)
	pushAll(t, &q, b, 1000, maxInteractive+1)
	var want []uint64
	for i := range uint64(flowTurn) {
		want = append(want, i)
	}
	want = append(want, 1000, 1001, 1002, 1003, 1004, flowTurn, flowTurn+1)
	assert.Equal(t, want, popAll(&q, 1000))
	assert.Equal(t, 0, q.bytes)
}

// TestFairQueueInteractiveFirst: a connection with few writes waits for one write of the others,
// however many there are, and these continue as well.
func TestFairQueueInteractiveFirst(t *testing.T) {
	testenv.SkipIfRace(t)
	a, b, c := &someone{0}, &someone{1}, &someone{2}
	var q fairQueue
	pushAll(t, &q, a, 0, 100)
	assert.Equal(t, []uint64{0, 1}, popAll(&q, 2))
	pushAll(t, &q, b, 1000, 2)
	pushAll(t, &q, c, 2000, 1)
	assert.Equal(t, []uint64{1000, 2, 1001, 3, 2000, 4, 5}, popAll(&q, 7))
}

// TestFairQueueCountsWhatIsOpen: a connection with many writes in consensus is not interactive,
// though few of its writes wait.
func TestFairQueueCountsWhatIsOpen(t *testing.T) {
	testenv.SkipIfRace(t)
	a, b := &someone{0}, &someone{1}
	var q fairQueue
	pushAll(t, &q, b, 1000, 100)
	popAll(&q, 1)
	pushAll(t, &q, a, 0, maxInteractive)
	var from []*flow
	for q.flows[flowKey{to: a}].ring != nil {
		if _, l, _ := q.pop(true); l.to == a {
			from = append(from, l)
		}
	}

	pushAll(t, &q, a, 10, 1)
	assert.Equal(t, &q.shares[""].bulk, q.flows[flowKey{to: a}].ring)
	popAll(&q, 1000)
	for _, l := range from {
		q.finish(l)
	}
	pushAll(t, &q, a, 20, 1)
	assert.Equal(t, &q.shares[""].interactive, q.flows[flowKey{to: a}].ring)
}

func TestFairQueueBounds(t *testing.T) {
	testenv.SkipIfRace(t)
	var q fairQueue
	to := &someone{0}
	big := make([]byte, 1<<20)
	n := 0
	for q.push(0, api.Proposal{To: to, Mutation: big}) {
		n++
	}
	assert.Equal(t, (MaxWaitingBytes-MaxWaitingBytes/interactiveShare)>>20+1, n)
	q = fairQueue{}
	for n = 0; q.push(0, api.Proposal{To: to}); n++ {
	}
	assert.Equal(t, MaxWaiting-MaxWaiting/interactiveShare, n)
}

// Compares the queue with a simple model under random calls. Each flow keeps its order, and no
// write is lost. None waits for more than one turn of each other flow, and for as many that come in
// between.
func TestFairQueueModel(t *testing.T) {
	testenv.SkipIfRace(t)
	rnd := rand.New(rand.NewPCG(3, 4))
	for range 50 {
		var q fairQueue
		people := []*someone{{0}, {1}, {2}, {3}, {4}}
		twin := make([][]uint64, len(people))
		waits := make([]int, len(people))
		var open []*flow
		for i := range uint64(3000) {
			switch rnd.IntN(8) {
			case 0, 1, 2, 3:
				who := rnd.IntN(1 + rnd.IntN(len(people))) // the first ones have more
				q.push(int64(i), api.Proposal{To: people[who], Tag: i})
				twin[who] = append(twin[who], i)
			case 4:
				q.dropOld(int64(i)-1000, func(p api.Proposal) {
					assert.T(t, p.Tag < i-1000)
					twin[p.To.(*someone).name] = twin[p.To.(*someone).name][1:]
				})
			case 5:
				for _, l := range open {
					q.finish(l)
				}
				open = open[:0]
			default:
				w, from, ok := q.pop(true)
				if !ok {
					break
				}
				open = append(open, from)
				who := w.p.To.(*someone).name
				assert.Equal(t, twin[who][0], w.p.Tag)
				twin[who] = twin[who][1:]
				for j := range people {
					if waits[j]++; j == who || len(twin[j]) == 0 {
						waits[j] = 0
					}
					assert.T(t, waits[j] <= 2*flowTurn*len(people), waits)
				}
			}
		}

		left := 0
		for _, line := range twin {
			left += len(line)
		}

		assert.Equal(t, left, q.n)
		for w, from, ok := q.pop(true); ok; w, from, ok = q.pop(true) {
			who := w.p.To.(*someone).name
			assert.Equal(t, twin[who][0], w.p.Tag)
			twin[who] = twin[who][1:]
			q.finish(from)
		}

		for _, l := range open {
			q.finish(l)
		}
		assert.Equal(t, 0, len(q.flows)+len(q.shares))
	}
}

// A connection that always has something waiting must not make its line grow.
func TestFairQueueDoesNotGrow(t *testing.T) {
	testenv.SkipIfRace(t)
	var q fairQueue
	to := &someone{0}
	q.push(0, api.Proposal{To: to})
	for range 1 << 16 {
		q.push(0, api.Proposal{To: to})
		q.pop(true)
	}
	assert.T(t, cap(q.flows[flowKey{to: to}].items) < 1000, cap(q.flows[flowKey{to: to}].items))
}

// TestFairQueueRoomForInteractive: however many bulk writes wait, there is room for interactive
// ones.
func TestFairQueueRoomForInteractive(t *testing.T) {
	testenv.SkipIfRace(t)
	for _, size := range []int{1, 1 << 20} {
		var q fairQueue
		heavy, mutation := &someone{0}, make([]byte, size)
		for q.push(0, api.Proposal{To: heavy, Mutation: mutation}) {
		}
		light := &someone{1}
		pushAll(t, &q, light, 0, maxInteractive)
		assert.T(t, !q.push(0, api.Proposal{To: light, Mutation: []byte("x")}))
		assert.T(t, !q.push(0, api.Proposal{To: heavy, Mutation: []byte("x")}))
	}
}

// A user with many connections and addresses gets as much as one with a single connection.
func TestFairQueueUsersFirst(t *testing.T) {
	for _, size := range []int{1, 1 << 10, largeTurn} {
		var q fairQueue
		single, value := &someone{}, make([]byte, size)
		for i := range 500 {
			q.push(0, api.Proposal{To: &someone{i}, Author: fmt.Sprint("batch@10.0.0.", i%2), Mutation: value})
		}
		for range 500 {
			q.push(0, api.Proposal{To: single, Author: "app@10.0.0.1", Mutation: value})
		}
		popAll(&q, 8*flowTurn)
		want := map[string]int64{"app@10.0.0.1": 372, "batch@10.0.0.0": 186, "batch@10.0.0.1": 186}
		assert.Equal(t, want, q.countByAuthor(), size)
	}
}

// One renewal of each session passes the user's other writes, but not the turn of another user.
func TestFairQueueRenewalsFirst(t *testing.T) {
	var q fairQueue
	q.push(0, api.Proposal{To: &someone{}, Author: "other", Tag: 1})
	q.push(0, api.Proposal{To: &someone{}, Tag: 2})
	for i, name := range []string{"a", "a", "b"} {
		renewal := mustSet(t, ctl.Sessions+"/"+name, "")
		q.push(0, api.Proposal{To: &someone{}, Tag: uint64(10 + i), Mutation: renewal, Renews: true})
	}
	assert.Equal(t, []uint64{1, 10, 12, 2, 11}, popAll(&q, 10))
}

// A user that fills the queue by single requests, as over HTTP, leaves room for another one's burst.
func TestFairQueueRoomForOtherUsers(t *testing.T) {
	for _, size := range []int{largeWrite - 1, largeWrite} {
		q, value, to := fairQueue{maxBytes: 1 << 20}, make([]byte, size), &someone{}
		for q.push(0, api.Proposal{To: &someone{}, Author: "10.0.0.1", Mutation: value}) {
		}
		for range 4 * maxInteractive {
			assert.T(t, q.push(0, api.Proposal{To: to, Author: "10.0.0.2", Mutation: value}))
		}
	}
}

// Users with one large write at a time do not starve a user with many.
func TestFairQueueServesBacklog(t *testing.T) {
	var q fairQueue
	many, value := &someone{}, make([]byte, 100_000)
	for range 100 {
		q.push(0, api.Proposal{To: many, Author: "many", Mutation: value})
	}
	for _, user := range []string{"a", "b", "c"} {
		q.push(0, api.Proposal{To: &someone{}, Author: user, Mutation: value})
	}
	for range 100 {
		w, from, _ := q.pop(true)
		if q.finish(from); w.p.To != many {
			q.push(0, w.p)
		}
	}
	served := 100 - q.countByAuthor()["many"]
	assert.T(t, 15 <= served && served <= 35, served)
}
