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
				if d.acquire(gone[i]) {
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
