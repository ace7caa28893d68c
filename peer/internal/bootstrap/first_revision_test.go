package bootstrap

import (
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// recoveryAbove returns a recovery whose nodes know the revisions up to above.
func recoveryAbove(above int64, hasAbsent bool) *recovery.RecoveredCluster {
	next := &recovery.RecoveredCluster{Above: above, Members: map[string]string{"JA": "A", "JB": "B"}}
	if hasAbsent {
		next.Members["JC"] = ""
	}
	return next
}

func TestFirstAbove(t *testing.T) {
	const clock = 30_000_000_000_000
	for name, c := range map[string]struct {
		above     int64
		hasAbsent bool
		want      int64
	}{
		"an old cluster":          {clock - 5_000_000, true, clock},
		"a quick restart":         {clock - 100_000, false, clock},
		"the same without a node": {clock - 100_000, true, clock + 900_000},
		"a slightly slow clock":   {clock + 7, false, clock + 50_007},
		"a wrong clock":           {clock + 5_000_000, false, clock + 1_005_000_000},
		"no revisions are left":   {store.MaxRev - 10_000, false, 0},
	} {
		first, err := firstAbove(recoveryAbove(c.above, c.hasAbsent), clock, 512)
		assert.Equal(t, []any{c.want, c.want == 0}, []any{first, err != nil}, name)
	}
}

// Recoveries and restores of any earlier snapshot follow each other quickly. Each cluster begins
// above all earlier revisions, also those that no journal or snapshot knows.
func TestQuickClustersBeginInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)))
		cfg, rnd := &Config{Log: slog.New(slog.DiscardHandler)}, rand.New(rand.NewPCG(1, 1))
		first := cfg.clockRev()
		var snapshots []*journal.Head
		for range 1000 {
			saved := first + 16_400 // a founder skips alpha revisions at once
			snapshots = append(snapshots, &journal.Head{Rev: saved, LastTime: time.Now().UnixNano()})
			life := 20 + rnd.Int64N(1000)
			time.Sleep(time.Duration(life) * time.Millisecond)
			used := saved + 150*life

			var err error
			if rnd.IntN(5) == 0 {
				first, err = snapshots[rnd.IntN(len(snapshots))].RestoreRev(time.Now())
			} else {
				first, err = firstAbove(recoveryAbove(saved, rnd.IntN(2) == 0), cfg.clockRev(), 512)
			}
			assert.Equal(t, nil, err)
			assert.Equal(t, nil, cfg.awaitClock(t.Context(), first))
			assert.Tf(t, first > used, "a cluster begins at %d, and the one before has used %d", first, used)
		}
	})
}
