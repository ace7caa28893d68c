package modeltest

import (
	"flag"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// The fixed seeds run first, in order, and then different ones until the time is over.
func TestRun(t *testing.T) {
	o := &options{simtime: 200 * time.Millisecond}
	var seeds []uint64
	begun := time.Now()
	o.run(t, 3, func(t *testing.T, seed uint64) {
		seeds = append(seeds, seed)
		time.Sleep(time.Millisecond)
	})
	assert.T(t, time.Since(begun) >= o.simtime)
	assert.Equal(t, []uint64{0, 1, 2}, seeds[:3])
	assert.T(t, len(seeds) > 3, seeds)
	fresh := map[uint64]bool{}
	for _, seed := range seeds[3:] {
		fresh[seed] = true
	}
	assert.Equal(t, len(seeds)-3, len(fresh))
}

// With -seed nothing else runs, also not the rest of the caller's test.
func TestRunGivenSeed(t *testing.T) {
	fs := flag.NewFlagSet("test", flag.ContinueOnError)
	o := addFlags(fs)
	assert.Equal(t, nil, fs.Parse([]string{"-seed", "0", "-seed", "18446744073709551615"}))
	var seeds []uint64
	t.Run("replay", func(t *testing.T) {
		o.run(t, 3, func(_ *testing.T, seed uint64) { seeds = append(seeds, seed) })
		t.Error("it goes on")
	})
	assert.Equal(t, []uint64{0, 1<<64 - 1}, seeds)
}
