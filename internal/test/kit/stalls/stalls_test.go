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
