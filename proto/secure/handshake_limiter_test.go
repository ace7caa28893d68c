package secure

import (
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"
)

// The number of slots is limited. The last waiter is served first, and a waiter that has given up
// gets no slot.
func TestDesk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &handshakeLimiter{free: 2}
		came := make(chan int, 5)
		gone := make([]chan struct{}, 5)
		for i := range 5 {
			gone[i] = make(chan struct{})
			go func() {
				if d.acquire(laneClient, gone[i]) {
					came <- i
				}
			}()
			synctest.Wait()
		}

		close(gone[3])
		for _, want := range []int{0, 1, 4, 2} {
			synctest.Wait()
			assert.Equal(t, want, <-came)
			if want != 0 {
				assert.Equal(t, 0, len(came))
				d.release()
			}
		}
		d.release()
		assert.Equal(t, 2, d.free)
	})
}

// Begun handshakes go first. Nodes pass the clients, but cannot starve them.
func TestLanes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := new(handshakeLimiter)
		var got []lane
		for _, in := range []lane{laneBegun, laneNode, laneNode, laneBegun, laneClient, laneClient, laneClient} {
			go func() {
				l.acquire(in, nil)
				got = append(got, in)
				l.release()
			}()
			synctest.Wait()
		}
		l.release()
		synctest.Wait()
		assert.Equal(t, []lane{laneBegun, laneBegun, laneNode, laneClient, laneNode, laneClient, laneClient}, got)
	})
}

// TakePermits keeps all handshakes waiting until release is called.
func (k *Keys) TakePermits() (release func()) {
	k.limiter.mu.Lock()
	defer k.limiter.mu.Unlock()
	k.limiter.free = 0
	return k.limiter.release
}
