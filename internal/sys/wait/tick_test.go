package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func TestUntilTick(t *testing.T) {
	const ms = time.Millisecond
	whole := time.Unix(1_800_000_000, 0)
	for after, want := range map[time.Duration]time.Duration{
		0: 1000 * ms, ms: 999 * ms, 875 * ms: 125 * ms, 999 * ms: 1001 * ms,
	} {
		assert.Equal(t, want, UntilTick(whole.Add(after), time.Second), after)
	}
}

func TestTicksShareWakeUps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		woken := make(chan time.Time)
		for i, period := range []time.Duration{time.Second, 5 * time.Second} {
			go func() {
				time.Sleep(time.Duration(4100+300*i) * time.Millisecond / time.Duration(1+i))
				Tick(t.Context(), period)
				woken <- time.Now()
			}()
		}
		assert.Equal(t, <-woken, <-woken)

		ended, end := context.WithCancel(t.Context())
		end()
		assert.Equal(t, false, Tick(ended, time.Second))
	})
}
