package tally

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestBuckets(t *testing.T) {
	all := Bounds()
	assert.Equal(t, 10*time.Microsecond, all[0])
	assert.T(t, all[len(all)-1] > 10*time.Second)
	for i, bound := range all {
		assert.Equal(t, i, bucketOf(bound), bound)
		assert.Equal(t, i+1, bucketOf(bound+1), bound)
	}
	assert.Equal(t, bounds, bucketOf(1<<62))
}

func TestQuantiles(t *testing.T) {
	var h Histogram
	assert.Equal(t, time.Duration(0), h.Load().Quantile(0.5))

	h.Add(-1, 1) // a clock that went back took no time
	h.Add(time.Hour, 1)
	before := h.Load()
	h.Add(30*time.Microsecond, 98)
	h.Add(time.Second, 2)
	got := h.Load().Since(before)
	assert.Equal(t, int64(100), got.N())
	assert.Equal(t, 98*30*time.Microsecond+2*time.Second, got.Sum)
	half, most, slow := got.Quantile(0.5), got.Quantile(0.98), got.Quantile(0.99)
	assert.T(t, half > 20*time.Microsecond && half < 40*time.Microsecond, half)
	assert.Equal(t, 40*time.Microsecond, most)
	assert.T(t, slow > 600*time.Millisecond && slow < 1400*time.Millisecond, slow)

	assert.Equal(t, 10*time.Microsecond<<20, h.Load().Quantile(1))
}
