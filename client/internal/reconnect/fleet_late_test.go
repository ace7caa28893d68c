//go:build !race

package reconnect

import (
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const fewClients = 18 // their nodes send no hint

// slowDown gives all nodes one latency after another.
func (f *fleet) slowDown(each time.Duration, latencies ...time.Duration) {
	for _, latency := range latencies {
		f.eachNode(func(n *modelNode) { n.latency = latency })
		f.runFor(each)
	}
}

func slowNetwork(f *fleet) {
	f.slowDown(8*time.Second, 300*time.Millisecond, 100*time.Millisecond, time.Second, 0)
}

func overload(f *fleet) {
	f.eachNode(func(n *modelNode) { n.overloaded = true })
	f.slowDown(6*time.Second, 400*time.Millisecond, time.Second, 2*time.Second, 0)
}

// handshakesOf returns all handshakes of a busy fleet, from its start to the end of a trouble.
func handshakesOf(t *testing.T, size int, neverLate bool, trouble func(*fleet)) int {
	f := newFleet(t, size, 0)
	f.neverLate = neverLate
	f.beginCalls(time.Second)
	trouble(f)
	return size + f.computed
}

// A crowd makes at most a third more handshakes than one whose calls are never late.
func TestLateCallsStartNoStorm(t *testing.T) {
	testenv.SkipIfShort(t)
	for name, trouble := range map[string]func(*fleet){
		"slow network": slowNetwork,
		"overload":     overload,
		"hung node":    func(f *fleet) { f.nodes[0].stopped = true; f.runFor(15 * time.Second) },
		"pause":        func(f *fleet) { pauseAll(f, func(recovery) { f.runFor(5 * time.Second) }) },
		"kill under overload": func(f *fleet) {
			f.after(time.Second, f.nodes[0].kill)
			overload(f)
		},
	} {
		for _, size := range []int{450, *fleetSize * 3 / 20} {
			t.Run(fmt.Sprint(name, "/", size), func(t *testing.T) {
				without, with := handshakesOf(t, size, true, trouble), handshakesOf(t, size, false, trouble)
				t.Logf("%d handshakes, and %d without late calls", with, without)
				require.Less(t, with, without*4/3)
			})
		}
	}
}

// The planted bug: a crowd ignores the hint of its node.
func TestLateCallsWithoutHintStorm(t *testing.T) {
	const size = 450
	require.Less(t, size*4/3, handshakesOf(t, size, false, func(f *fleet) {
		f.ignoresHints = true
		f.runFor(StableAfter)
		slowNetwork(f)
	}))
}

// Few clients cannot tell a sudden delay from a failure. Each pays one handshake for it, stays at its
// node, and pays nothing while the delay lasts.
func TestFewClientsLearnLatency(t *testing.T) {
	f := newFleet(t, fewClients, 0)
	f.beginCalls(100 * time.Millisecond)
	f.slowDown(5*time.Minute, time.Second)
	assert.Equal(t, []int{0, fewClients}, []int{f.moves, f.computed})
}

func TestFewClientsLeaveFailedNodeAtOnce(t *testing.T) {
	for _, hangs := range []bool{true, false} {
		f := newFleet(t, fewClients, 0)
		f.beginCalls(100 * time.Millisecond)
		failed, moving := f.nodes[0], f.nodes[0].clients
		failed.stopped, failed.cutOff = hangs, !hangs
		f.runFor(10 * time.Second)
		assert.Equal(t, []int{moving, moving}, []int{f.moves, f.computed})
		require.Less(t, f.longestCall, 250*time.Millisecond)
	}
}
