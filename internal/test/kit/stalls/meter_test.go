package stalls

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/wait"
)

func TestRunningProcessHasNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, m := time.Now(), Measure(t)
		time.Sleep(3 * standstill)
		assert.Equal(t, false, m.StalledSince(began))
	})
}

func TestStallCountsForEarlierTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		began := time.Now()
		m.processor.schedule(0) // without its goroutine, as if the process stood still
		time.Sleep(standstill)
		assert.Equal(t, true, m.StalledSince(began))

		m.processor.schedule(time.Hour)
		time.Sleep(standstill / 2)
		assert.Equal(t, true, m.StalledSince(began))
		assert.Equal(t, false, m.StalledSince(time.Now().Add(-standstill/4)))
	})
}

func TestShortDelaysAndDiskAreNoStandstill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		began := time.Now()
		m.disk.schedule(0)
		for range 3 {
			m.processor.schedule(0)
			time.Sleep(standstill - 1)
		}
		assert.Equal(t, false, m.StalledSince(began))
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

func TestSlowAnswerOfOneProcessIsStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o Others
		began, frozen := time.Now(), make(chan time.Duration, 1)
		go o.Watch(t.Context(), func() { wait.Sleep(t.Context(), standstill/2) })
		go o.Watch(t.Context(), func() {
			select {
			case d := <-frozen:
				time.Sleep(d)
			default:
			}
		})
		time.Sleep(3 * standstill)
		assert.Equal(t, false, o.StalledSince(began))

		frozen <- standstill
		time.Sleep(3 * standstill)
		assert.Equal(t, true, o.StalledSince(began))
		assert.Equal(t, false, o.StalledSince(time.Now().Add(-standstill)))
	})
}
