package nodesim

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// The same seed gives the same scenario, and another seed another one.
func TestDrawIsPure(t *testing.T) {
	for seed := range uint64(100) {
		assert.Equal(t, draw(seed), draw(seed), seed)
		assert.NotEqual(t, draw(seed), draw(seed+1), seed)
		assert.Equal(t, drawIncident(seed), drawIncident(seed), seed)
		assert.Equal(t, drawLasting(seed), drawLasting(seed), seed)
	}
}

// Each kind of random scenario begins with each number of members from three to seven.
func TestDrawHasAllSizes(t *testing.T) {
	for kind, drawKind := range []func(uint64) scenario{draw, drawIncident, drawLasting} {
		seen := make(map[int]bool)
		for seed := range uint64(200) {
			seen[drawKind(seed).layout.members] = true
		}
		for members := 3; members <= 7; members++ {
			assert.Tf(t, seen[members], "kind %d never has %d members", kind, members)
		}
	}
}

// Random scenarios have every kind of step that is within the assumptions.
func TestDrawHasAllActions(t *testing.T) {
	var all []step
	for seed := range uint64(500) {
		all = append(all, draw(seed).steps...)
	}

	for _, a := range []action{
		stop, kill, cutPower, emptyDisk, exchangeDisks, pause, isolate, mute, cutLink, slowNetwork,
		killJournal, pauseJournal, fillDisk, shrinkDisk, slowDisk, breakDisk, failReads, setClock,
		addSlot, removeMember, replaceMember, deleteJournals,
		expectServing, expectWhole, expectList, expectQuota, expectTimes, expectWatch, expectExpired,
		readPast, readDropped, useFastMode, useDurableMode, expectNoStale, expectFresh, moveHost,
		awaitWrite, awaitGrant, awaitGroups, awaitSlot, awaitFounding,
		crowdDisk, holdSnapshot, addSlowClients, expectEnd,
	} {
		assert.Tf(t, has(all, a), "no scenario has %q; want some", a)
	}
	assert.Tf(t, !has(all, skipSyncs), "a scenario has %q; want only disks that keep what they report", skipSyncs)
}

// Random scenarios have distant members, also with bad lines and with wrong clock rates.
func TestDrawHasDistances(t *testing.T) {
	for seed := range uint64(200) {
		l := draw(seed).layout
		if l.members > 1 && l.roundTrip('a', 'b') >= 70*time.Millisecond && l.loss > 0 && l.clockRates != nil {
			return
		}
	}
	t.Error("no scenario has far members, loss and wrong clock rates; want some")
}

// Until the cluster is whole again, only a minority of the members loses its journal.
func TestDrawKeepsMajorityOfJournals(t *testing.T) {
	for seed := range uint64(1000) {
		s := draw(seed)
		slots, fewest, emptied := s.layout.members, s.layout.members, 0
		for _, st := range s.steps {
			switch st.action {
			case addSlot:
				slots++
			case removeMember:
				slots--
				fewest = min(fewest, slots)
			case emptyDisk:
				emptied += len(st.hosts)
			case expectWhole:
				fewest, emptied = slots, 0
			}
			assert.Tf(t, 2*emptied < fewest, "seed %d empties %d of %d journals; want a minority",
				seed, emptied, fewest)
		}
	}
}
