package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func TestForChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		change, begun := make(chan struct{}), time.Now()
		assert.T(t, ForChange(ctx, change, time.Second))
		assert.Equal(t, time.Second, time.Since(begun))
		go func() {
			time.Sleep(time.Hour)
			change <- struct{}{}
			time.Sleep(time.Hour)
			stop()
		}()
		assert.T(t, ForChange(ctx, change, 0))
		assert.Equal(t, time.Hour+time.Second, time.Since(begun))
		assert.T(t, !ForChange(ctx, change, 0))
		assert.Equal(t, 2*time.Hour+time.Second, time.Since(begun))
	})
}
