package coordination

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

// applyTimes returns when a pacer lets changes pass that arrive at some times. Applying takes the time step. All
// times are in milliseconds.
func applyTimes(p pacer, step int, changes ...int) (applied []int) {
	begun := time.Now()
	now := func() int { return int(time.Since(begun).Milliseconds()) }
	for len(changes) > 0 || p.isWaiting() {
		for ; len(changes) > 0 && changes[0] <= now(); changes = changes[1:] {
			p.noteChange()
		}
		if p.isWaiting() && p.timeLeft() == 0 {
			applied = append(applied, now())
			time.Sleep(time.Duration(step) * time.Millisecond)
			p.noteApplied()
		}
		time.Sleep(time.Millisecond)
	}
	return applied
}

// every returns count times, which begin at 0.
func every(gap, count int) (times []int) {
	for i := range count {
		times = append(times, i*gap)
	}
	return times
}

func TestPacer(t *testing.T) {
	usual := pacer{quiet: time.Second, maxDelay: 5 * time.Second}
	synctest.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			pace          pacer
			step          int
			changes, want []int
		}{
			"rare changes":    {usual, 0, []int{0, 1000, 3000}, []int{0, 1000, 3000}},
			"a short burst":   {usual, 0, []int{0, 100, 200}, []int{0, 1200}},
			"a long burst":    {usual, 0, every(300, 40), []int{0, 5300, 10400, 12700}},
			"a slow reload":   {usual, 2000, []int{0, 100, 2500}, []int{0, 3500}},
			"no quiet period": {pacer{}, 0, []int{0, 1, 2}, []int{0, 1, 2}},
		} {
			assert.Equal(t, c.want, applyTimes(c.pace, c.step, c.changes...), name)
		}
	})
}

// Later changes neither draw another delay nor extend the first one.
func TestPacerSpreads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var firsts []int
		for range 100 {
			p := pacer{quiet: 10 * time.Millisecond, maxDelay: time.Second, spread: 40 * time.Millisecond}
			firsts = append(firsts, applyTimes(p, 0, every(1, 50)...)[0])
		}
		assert.T(t, slices.Min(firsts) <= 10 && slices.Max(firsts) >= 30 && slices.Max(firsts) <= 40, firsts)
	})
}
