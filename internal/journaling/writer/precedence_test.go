package writer

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func TestTasksYieldToLargeRevisionsForALimitedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p precedence
		giveWay := p.newYielder(t.Context())
		pauseAfter := func(changes, times int) time.Duration {
			begun := time.Now()
			for range times {
				p.noteArriving(changes)
				giveWay()
			}
			return time.Since(begun)
		}
		assert.Equal(t, time.Duration(0), pauseAfter(largeRevision-1, 1))
		assert.Equal(t, yieldStep, pauseAfter(largeRevision, 1))
		assert.Equal(t, time.Duration(0), pauseAfter(0, 1))
		assert.Equal(t, maxYield-yieldStep, pauseAfter(largeRevision, 100))
	})
}
