package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		begun := time.Now()
		assert.T(t, Sleep(ctx, -time.Second))
		assert.T(t, Sleep(ctx, 50*time.Second))
		assert.T(t, !Sleep(ctx, 50*time.Second))
		assert.Equal(t, time.Minute, time.Since(begun))
	})
}
