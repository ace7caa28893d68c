package nodesim

import (
	"slices"
	"testing"

	"github.com/bmizerany/assert"
)

// The same seed gives the same scenario, and another seed another one.
func TestDrawIsPure(t *testing.T) {
	for seed := range uint64(100) {
		for _, avoided := range [][]openFault{nil, openFaults} {
			assert.Equal(t, draw(seed, avoided), draw(seed, avoided), seed)
			assert.NotEqual(t, draw(seed, avoided), draw(seed+1, avoided), seed)
		}
	}
}

// Random scenarios have every kind of step that is within the assumptions. Only the open faults
// keep some out.
func TestDrawHasAllActions(t *testing.T) {
	var all, avoiding []step
	for seed := range uint64(200) {
		all = append(all, draw(seed, nil).steps...)
		avoiding = append(avoiding, draw(seed, openFaults).steps...)
	}

	faults := slices.Concat(silencesNode, []action{
		killJournal, pauseJournal, fillDisk, slowDisk, breakDisk, failReads, setClock,
		addSlot, removeMember, replaceMember, expectQuota,
	})
	for _, a := range append(faults, expectServing, expectWhole, readPast, expectTimes, expectWatch, expectExpired) {
		assert.Tf(t, has(avoiding, a), "no scenario has %q; want some, in spite of the open faults", a)
	}
	for _, a := range []action{deleteJournals, readDropped, expectList} {
		assert.Tf(t, has(all, a), "no scenario has %q; want some if no fault is avoided", a)
	}
	assert.Tf(t, !has(all, skipSyncs), "a scenario has %q; want only disks that keep what they report", skipSyncs)
}

// Until the cluster is whole again, only a minority of the members loses its journal.
func TestDrawKeepsMajorityOfJournals(t *testing.T) {
	for seed := range uint64(1000) {
		s := draw(seed, nil)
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
