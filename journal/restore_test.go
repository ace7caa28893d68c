package journal

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// A restored cluster begins above all revisions of the lost one, even if those were ahead of the
// clock.
func TestRestoreRev(t *testing.T) {
	heard := time.Unix(1_800_000_000, 0)
	line := store.FirstRev(heard)
	for _, c := range []struct {
		last  int64
		after time.Duration
		want  int64
	}{
		{1000, 0, line},
		{1000, time.Second, line + 1_000_000},
		{1000, -time.Hour, line - 3_600_000_000},
		{line - 1, 0, line},
		{line - 1, time.Hour, line + 3_600_000_000},
		{line, 0, line + 1_000_000},
		{line, time.Hour, line + 3_601_000_000},
		{line + 1_000_000, 0, line + 1_001_000_000},
		{line + 1_000_000, time.Hour, line + 4_601_000_000},
		{line - 1, -time.Hour, line + 999_999_999},
	} {
		rev, err := (&Head{Rev: 500, Last: c.last, LastTime: heard.UnixNano()}).RestoreRev(heard.Add(c.after))
		assert.Equal(t, nil, err)
		assert.Equal(t, c.want, rev, c)
	}

	for _, last := range []int64{1 << 53, 1<<53 - 1_000_000_000, math.MaxInt64, -1} {
		_, err := (&Head{Last: last, Rev: last, LastTime: heard.UnixNano()}).RestoreRev(heard)
		assert.NotEqual(t, nil, err, last)
	}

	rev, err := (&Head{Last: 1}).RestoreRev(heard) // nobody knows when
	assert.T(t, err == nil && rev == line, rev, err)
	rev, err = (&Head{Last: line}).RestoreRev(heard) // since 1970
	assert.T(t, err == nil && rev > 1_800_000_000_000_000, rev, err)
}

// Each new or restored cluster begins above all revisions of the earlier ones, in any order and at
// any distance.
func TestClustersBeginInOrder(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	now := time.Unix(1_800_000_000, 0)
	last := int64(0)
	for range 1000 {
		first := store.FirstRev(now)
		if last > 0 && rnd.IntN(2) == 0 {
			var err error
			first, err = (&Head{Rev: last - rnd.Int64N(20_000), LastTime: now.UnixNano()}).RestoreRev(now)
			assert.Equal(t, nil, err)
		}
		assert.T(t, first > last, first, last)
		last = first + 16_391 + rnd.Int64N(80_000)
		now = now.Add(100*time.Millisecond + time.Duration(rnd.Int64N(int64(time.Second))))
	}
}
