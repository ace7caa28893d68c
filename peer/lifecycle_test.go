package peer

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func TestPhases(t *testing.T) {
	var l lifecycle
	ctx, stop := context.WithCancel(t.Context())
	l.init(ctx)
	stop()
	assert.Equal(t, nil, l.serving.Err()) // the node leaves first

	l.startLeaving()
	assert.T(t, l.reached(phaseLeaving) && !l.reached(phaseRefusing))
	assert.T(t, l.serving.Err() != nil && l.ctx.Err() == nil)
	l.advance(phaseRefusing)
	l.startLeaving() // a phase never goes back
	assert.T(t, l.reached(phaseRefusing) && !l.reached(phaseClosed))
	l.close()
	assert.T(t, l.reached(phaseClosed) && l.ctx.Err() != nil)
}

// TestCloseWaits: close waits for the goroutines of links and snapshots, and none begins
// afterwards.
func TestCloseWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l lifecycle
		l.init(t.Context())
		ended := false
		l.spawn(func() {
			<-l.ctx.Done()
			time.Sleep(time.Hour)
			ended = true
		})
		l.close()
		assert.T(t, ended)
		l.spawn(func() { t.Error("a goroutine began in a node that is closed") })
		assert.T(t, !l.addRoutine())
		synctest.Wait()
	})
}

func TestFirstFailureCounts(t *testing.T) {
	var l lifecycle
	l.init(t.Context())
	first := errors.New("first")
	l.fail(first)
	l.fail(errors.New("second"))
	assert.Equal(t, first, <-l.failed)
	assert.Equal(t, 0, len(l.failed))
}
