package stalls

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func TestRunningProcessHasNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, d := time.Now(), Detect(t)
		time.Sleep(time.Minute)
		assert.Equal(t, false, d.StalledSince(began))
	})
}

func TestStallCountsForEarlierTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		d := &Detector{ran: began} // without its goroutine, as if the process stood still
		time.Sleep(shortest)
		assert.Equal(t, true, d.StalledSince(began))
		time.Sleep(shortest / 2)
		assert.Equal(t, false, d.StalledSince(time.Now().Add(-shortest/4)))
	})
}

func TestMeterAddsUpDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		began, synced := time.Now(), make(chan struct{})
		defer close(synced)
		go m.disk.run(t.Context(), diskInterval, func() { <-synced })
		for _, late := range []time.Duration{0, minDelay, minDelay - 1, 2 * minDelay} {
			time.Sleep(diskInterval + late)
			synced <- struct{}{}
		}
		synctest.Wait()
		assert.Equal(t, 3*minDelay, m.LostSince(began))
		assert.Equal(t, time.Duration(0), m.LostSince(time.Now()))

		time.Sleep(diskInterval + time.Second) // a stall counts before it ends
		assert.Equal(t, time.Second, m.LostSince(time.Now()))
	})
}
