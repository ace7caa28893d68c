package sim

import (
	"fmt"
	"runtime"
	"testing"
	"time"
)

// TestQuorumServes runs schedules whose faults never end, of fixed and of new seeds, or replays one.
//
// Promise: From 10 s after the last change of the network, each member of a connected quorum completes
// a read and a write within 10 s. So does a follower that reaches them.
func TestQuorumServes(t *testing.T) {
	if *seed != 0 {
		replay(t, RunLasting, *seed)
		return
	}

	workers := runtime.GOMAXPROCS(0)
	report(t, "lasting faults, fixed seeds", runSeeds(RunLasting, 1, 30, time.Time{}, workers))
	if testing.Short() && *schedules == 0 {
		return
	}
	first := uint64(time.Now().UnixNano())
	report(t, fmt.Sprintf("lasting faults, seeds from %d on", first),
		runSeeds(RunLasting, first, *schedules, time.Now().Add(*simtime/2), workers))
}
