package client

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func TestDialBudgetRefills(t *testing.T) {
	var b dialBudget
	at := time.Now()
	for spent := range 100 {
		assert.Equal(t, spent >= freeHandshakes, b.isSpent(at), spent)
		b.spend(at)
	}
	assert.T(t, b.isSpent(at.Add(handshakeRefill-1)))
	assert.T(t, !b.isSpent(at.Add(handshakeRefill)))
}

// A client slows down while all nodes accept connections and answer nothing.
func TestRedialsOfSilentNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		addrs := []string{"a:1", "b:1", "c:1"}
		w := newWorld(t, addrs...)
		c := w.client(w.config(), addrs...)
		defer c.Close()
		synctest.Wait()
		for _, addr := range addrs {
			w.do(addr, func(a *fakeMember) { a.mute = true })
		}
		time.Sleep(20 * time.Second)
		w.do("a:1", func(*fakeMember) { w.dials = nil })
		time.Sleep(time.Minute)
		w.do("a:1", func(*fakeMember) {
			assert.T(t, len(w.dials) > 10, w.dials)
			for i, at := range w.dials[1:] {
				assert.T(t, at.Sub(w.dials[i]) >= slowStagger, w.dials)
			}
		})
	})
}
