//go:build !race

package reconnect

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

func (n *modelNode) loseQuorum() { n.cutOff, n.sick = true, !n.noRedials }

// Redials, and the mark of a node without quorum, cost a crowd at most a third more handshakes.
func TestRedialsStartNoStorm(t *testing.T) {
	testenv.SkipIfShort(t)
	for name, trouble := range map[string]func(*fleet){
		"slow network": slowNetwork,
		"overload":     overload,
		"kill":         func(f *fleet) { f.nodes[0].kill(); f.runFor(15 * time.Second) },
		"hung node":    func(f *fleet) { f.nodes[0].stopped = true; f.runFor(15 * time.Second) },
		"cut off":      func(f *fleet) { f.nodes[0].loseQuorum(); f.runFor(15 * time.Second) },
		"pause":        func(f *fleet) { pauseAll(f, func(recovery) { f.runFor(5 * time.Second) }) },
		"no quorum":    func(f *fleet) { f.eachNode((*modelNode).loseQuorum); f.runFor(30 * time.Second) },
		"one left": func(f *fleet) {
			f.nodes[0].loseQuorum()
			f.nodes[1].kill()
			f.nodes[2].kill()
			f.runFor(30 * time.Second)
		},
	} {
		for _, hidden := range []bool{false, true} {
			if !hidden && name != "cut off" && name != "no quorum" {
				continue // neither rule has an effect
			}
			t.Run(fmt.Sprint(name, "/balancer=", hidden), func(t *testing.T) {
				count := func(noRedials bool) int {
					return handshakesOf(t, 450, false, func(f *fleet) {
						if f.noRedials = noRedials; hidden {
							f.hideNodes()
						}
						trouble(f)
					})
				}
				before, now := count(true), count(false)
				t.Logf("%d handshakes, and %d without redials", now, before)
				require.Less(t, now, before*4/3)
			})
		}
	}
}

func TestFewClientsLeaveFailedNodeBehindBalancer(t *testing.T) {
	for _, fail := range []func(*modelNode){
		(*modelNode).kill, (*modelNode).loseQuorum, func(n *modelNode) { n.stopped = true },
	} {
		f := newFleet(t, 5*fewClients, 0)
		f.hideNodes()
		f.beginCalls(100 * time.Millisecond)
		moving := f.nodes[0].clients
		fail(f.nodes[0])
		f.runFor(10 * time.Second)
		assert.Equal(t, moving, f.moves)
		require.Less(t, f.computed, 2*moving)
		require.Less(t, f.longestCall, 1700*time.Millisecond)
	}
}

// The balancer sends each client to the failed node six times, before the client reaches another one.
func TestCrowdKeepsLocksBehindBalancer(t *testing.T) {
	for name, fail := range map[string]func(*modelNode){
		"kill": (*modelNode).kill, "cut off": (*modelNode).loseQuorum, "hung node": func(n *modelNode) { n.stopped = true },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t, 450, 0)
			f.hideNodes()
			f.holdsLocks = true
			f.runFor(lease)
			for _, c := range f.clients {
				c.route = append(slices.Repeat(f.nodes[:1], 6), slices.Repeat(f.nodes[1:], 5)...)
			}
			fail(f.nodes[0])
			f.runFor(2 * lease)
			for _, c := range f.clients {
				require.Less(t, max(f.oldestSession, f.now-c.renewed), LostAfter(lease))
			}
		})
	}
}

// Each client leaves a stopping node in time, although the balancer first sends it to a closed port.
func TestCrowdLeavesStoppingNodeBehindBalancer(t *testing.T) {
	f := newFleet(t, 450, 0)
	f.hideNodes()
	stopping := f.nodes[0]
	moving, closed := stopping.clients, &modelNode{fleet: f, refuses: true}
	for _, c := range f.clients {
		if c.current.node == stopping {
			c.route = append(slices.Repeat([]*modelNode{closed}, 5), f.nodes[1])
			c.step(NodeLeaves{})
		}
	}
	f.runFor(stopping.hint() + leaveJitter + time.Second)
	assert.Equal(t, []int{0, moving, moving}, []int{stopping.clients, f.moves, f.computed})
}

// A session without locks passes a hung node before its lease ends.
func TestCrowdKeepsSessionsBehindBalancer(t *testing.T) {
	f := newFleet(t, 450, 0)
	f.hideNodes()
	for _, c := range f.clients {
		c.route = append(slices.Repeat(f.nodes[:1], 5), slices.Repeat(f.nodes[1:], 5)...)
	}
	f.nodes[0].stopped = true
	f.runFor(2 * lease)
	for _, c := range f.clients {
		require.Less(t, max(f.oldestSession, f.now-c.renewed), lease)
	}
}

// If all nodes are in trouble, the redials for locks cannot help. They about double the handshakes at worst.
func TestUrgentRedialsStartNoStorm(t *testing.T) {
	testenv.SkipIfShort(t)
	for name, trouble := range map[string]func(*fleet){
		"slow network": slowNetwork,
		"overload":     overload,
		"pause":        func(f *fleet) { pauseAll(f, func(recovery) { f.runFor(5 * time.Second) }) },
		"no quorum":    func(f *fleet) { f.eachNode((*modelNode).loseQuorum); f.runFor(30 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			count := func(noRedials bool) int {
				return handshakesOf(t, 450, false, func(f *fleet) {
					f.noRedials, f.holdsLocks = noRedials, true
					f.hideNodes()
					trouble(f)
				})
			}
			before, now := count(true), count(false)
			t.Logf("%d handshakes, and %d without redials", now, before)
			require.Less(t, now, before*5/2)
		})
	}
}
