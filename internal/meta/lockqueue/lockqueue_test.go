package lockqueue

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/store"
)

// Places join, and leave from any position, and requests give up. A request returns exactly when its
// place holds or is gone: none sleeps through its turn, and none wakes in vain.
func TestOnlyTheNextWaitersWake(t *testing.T) {
	modeltest.Run(t, 8, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			st, err := store.New(store.Config{})
			assert.Equal(t, nil, err)
			m := &model{t: t, st: st, calls: map[ctl.Place]call{}}
			rng := rand.New(rand.NewPCG(seed, 0))
			for range 400 {
				switch n, kind := len(m.queue), rng.IntN(20); {
				case n == 0 || kind < 10:
					m.join(1 + int(seed%4))
				case kind == 10:
					m.join(1 + rng.IntN(4))
				case kind == 11:
					m.giveUp(m.queue[rng.IntN(n)])
				case kind < 15:
					m.leave(rng.IntN(n))
				default:
					m.leave(rng.IntN(ctl.CountHolders(m.queue)))
				}
				if rng.IntN(3) > 0 {
					m.checkCalls()
				}
			}
			for p := range m.calls {
				m.giveUp(p)
			}
			assert.Equal(t, 0, len(m.waiters.queues))
		})
	})
}

type model struct {
	t       *testing.T
	st      *store.Store
	waiters Waiters
	queue   []ctl.Place
	calls   map[ctl.Place]call
}

type call struct {
	cancel context.CancelFunc
	result chan error
}

func (m *model) apply(mutation []byte, err error) {
	assert.Equal(m.t, nil, err)
	rev := m.st.View().Applied() + 1
	assert.Equal(m.t, nil, m.st.Apply([]store.Entry{{Seqn: rev, Mutation: mutation}}, rev, nil)[0])
}

func (m *model) join(limit int) {
	session := fmt.Sprint(m.st.View().Applied())
	file := "/l/" + session + "-http"
	m.apply(store.EncodeSet(file, ctl.PlaceValue(session, limit), store.Missing))

	ctx, cancel := context.WithCancel(m.t.Context())
	p, c := ctl.Place{Path: file, Token: m.st.View().Applied(), Limit: limit}, call{cancel, make(chan error, 1)}
	m.queue, m.calls[p] = append(m.queue, p), c
	go func() { c.result <- m.waiters.Await(ctx, m.st, "/l", p) }()
}

func (m *model) leave(i int) {
	m.apply(store.EncodeDel(m.queue[i].Path, store.Clobber))
	m.queue = slices.Delete(m.queue, i, i+1)
}

func (m *model) giveUp(p ctl.Place) {
	if c, ok := m.calls[p]; ok {
		c.cancel()
		<-c.result
		delete(m.calls, p)
	}
}

func (m *model) checkCalls() {
	synctest.Wait()
	for p, c := range m.calls {
		waits := slices.Index(m.queue, p) >= ctl.CountHolders(m.queue)
		assert.Equal(m.t, waits, len(c.result) == 0, p, m.queue)
		if !waits {
			assert.Equal(m.t, nil, <-c.result)
			delete(m.calls, p)
		}
	}
}
