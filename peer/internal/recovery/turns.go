package recovery

import (
	"slices"
	"time"
)

// This file decides which of the nodes without a tree founds a recovered cluster. Any of them may, and
// at most one of their clusters gets a quorum. The order only keeps several founders from splitting the
// members among their clusters. See "Progress" in the comment of the package.

// awaitedFounder returns the journal of the node that has to found the recovered cluster, or "" if this
// node (own) does. members are the journals of that cluster. free maps a majority of them to the ids of
// their nodes, which have no tree.
//
// Of these nodes, the first in the order of members founds at once. But it may reach no majority itself,
// so the node with members[i] stands in after i times Limits.Turn, unless another node is already
// founding or joining a cluster. A node whose founding has failed comes after all others, since it would
// fail again if its members cannot dial it, or prefer a nearer founder.
func awaitedFounder(own Reply, members JournalGroup, free map[string]string, replies []Reply) string {
	first := slices.IndexFunc(members, func(journal string) bool { return free[journal] != "" })
	turn := slices.IndexFunc(members, func(journal string) bool { return free[journal] == own.ID })
	switch {
	case turn < 0:
		return members[first]
	case own.Failed:
		turn += len(members)
	case turn == first:
		return ""
	}

	hasBegun := func(r Reply) bool { return r.Taking && r.ID != own.ID }
	if own.Turns < turn || slices.ContainsFunc(replies, hasBegun) {
		return members[first]
	}
	return ""
}

// TurnTimer measures the time since enough nodes first answered a node for a recovery. The time starts
// over when more journals answer than before, because the first node in the order of founders may have
// been waiting for exactly those journals.
type TurnTimer struct {
	start    time.Time // when the timer last started; zero after a reset
	journals int       // the most journals of nodes without a tree in any round since the last reset
}

// Turns returns for how many periods of limits.Turn the timer has run. It first starts the timer over if
// it is stopped, or if more journals have answered in this round than before.
func (t *TurnTimer) Turns(now time.Time, round []Reply, limits Limits) int {
	if journals := countFree(round); t.start.IsZero() || journals > t.journals {
		t.start, t.journals = now, journals
	}
	return int(now.Sub(t.start) / limits.Turn)
}

// NoteStep records the step that the node has chosen after a round. It resets the timer if the node has
// no majority.
func (t *TurnTimer) NoteStep(next StartStep) {
	if !next.HasMajority() {
		*t = TurnTimer{}
	}
}

func countFree(round []Reply) (count int) {
	for _, id := range freeProcesses(round) {
		if id != "" {
			count++
		}
	}
	return count
}
