package poll

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
)

func TestUntilReturnsWhenConditionHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		Until(t, "a second has passed", func() bool { return time.Since(began) >= time.Second })
		assert.Equal(t, time.Second, time.Since(began))
	})
}

func TestLimitFailsWithLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		got := require.FailureOf(t, func(t testing.TB) {
			Limit(time.Second).UntilNil(t, "it answers", func() error { return io.EOF })
		})
		assert.Equal(t, "not within 1s: it answers: EOF", got)
		assert.Equal(t, time.Second+minPause, time.Since(began))
	})
}
