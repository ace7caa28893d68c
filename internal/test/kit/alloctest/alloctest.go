// Package alloctest checks how much operations allocate. Unlike times, these figures are the same
// on all machines. Tests that use it need the build constraint "!race && !msan && !asan", because
// these detectors allocate too.
package alloctest

import (
	"runtime"
	"testing"
)

// slackBytes is how much more than twice its bytes an operation may allocate, because slices that
// grow add some to all operations.
const slackBytes = 64

// Check fails if op allocates twice as often as it should, or twice as many bytes and over 64 more.
// The figures are averages of many runs, so an operation with 0 allocations may make one in a few
// of them. They include what other goroutines allocate meanwhile, so no test may run in parallel.
func Check(t *testing.T, name string, allocs, bytes int, op func()) {
	t.Helper()
	runs := 1024
	if allocs >= runs { // then a few more in some runs do not matter
		runs = 16
	}

	gotAllocs, gotBytes := measureAllocs(runs, op)
	if exceedsUsual(gotAllocs, allocs, 0) || exceedsUsual(gotBytes, bytes, slackBytes) {
		t.Errorf("%s: %d allocations with %d bytes, and %d with %d are usual", name, gotAllocs, gotBytes, allocs, bytes)
		return
	}
	t.Logf("%s: %d allocations, %d bytes", name, gotAllocs, gotBytes)
}

func measureAllocs(runs int, op func()) (allocs, bytes int) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	allocs = int(testing.AllocsPerRun(runs, op))
	runtime.ReadMemStats(&after)
	return allocs, int(after.TotalAlloc-before.TotalAlloc) / runs
}

func exceedsUsual(got, usual, slack int) bool { return got >= 2*usual && got > usual+slack }
