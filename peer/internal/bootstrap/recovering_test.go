package bootstrap

import (
	"errors"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// answerOf returns the reply of the node next to a journal, which may have a tree.
func answerOf(journal string, stage proto.Stage, s recovery.State) seedReply {
	return seedReply{
		Addr:     strings.ToLower(journal) + ":1",
		ID:       journal + "1",
		Stage:    stage,
		Answered: true,
		Journal:  journal,
		Offer:    &proto.Offer{State: handshake.EncodeState(s), Highest: s.Rev},
	}
}

// A node with a copy of the journal of a living node does not join, not even before it has read the
// copy.
func TestCopyOfLivingNodesJournal(t *testing.T) {
	state := recovery.State{Root: "R", Cluster: "R", First: 1, Rev: 7, Groups: []recovery.JournalGroup{{"A", "B", "C"}}}
	living := answerOf("B", proto.Stage_TREE, state)
	living.Offer.Quorum = true
	copied := answerOf("B", proto.Stage_TAKING, state)
	copied.ID, copied.Addr = "C1", "c:1"
	for _, progress := range []journalState{journalReady, journalReading} {
		own := ownState{id: "C1", journal: "B", cluster: "R", state: progress}
		next := decideNext(own, 2, nil, []seedReply{living, copied})
		assert.Equal(t,
			waitFor("an operator: this node and b:1 have the same journal, B: "+
				"stop the node with the copy, and delete the copy"), next)
		own.journal, copied.Journal = "C", "C"
		assert.Equal(t, []string{"b:1"}, decideNext(own, 2, nil, []seedReply{living, copied}).AttachTo)
		copied.Journal = "B"
	}
}

func TestDecideRecovery(t *testing.T) {
	state := func(rev int64) recovery.State {
		return recovery.State{
			Root:    "R",
			Cluster: "R",
			First:   1,
			Rev:     rev,
			Groups:  []recovery.JournalGroup{{"A", "B", "C"}},
		}
	}

	none, taking, tree := proto.Stage_NONE, proto.Stage_TAKING, proto.Stage_TREE
	silent := seedReply{Addr: "c:1", Problem: errors.New("connection refused")}
	a, b := answerOf("A", none, state(5)), answerOf("B", none, state(7))
	plain := func(w seedReply) seedReply { w.Offer, w.Journal = nil, ""; return w }
	reading := func(w seedReply) seedReply { w.Offer = new(proto.Offer); return w }
	quorum := func(w seedReply) seedReply { w.Offer.Quorum = true; return w }
	empty := recovery.State{}

	for name, c := range map[string]struct {
		self string
		now  []seedReply
		want string
	}{
		"a majority": {"A1", []seedReply{a, b, silent}, "continue"},
		"another one founds": {
			"B1",
			[]seedReply{a, b, silent},
			"the node with the journal A, which founds",
		},
		"the founder makes the tree": {
			"B1",
			[]seedReply{answerOf("A", taking, state(5)), b, silent},
			"the node with the journal A, which founds",
		},
		"a minority": {"A1", []seedReply{a, silent, silent}, "missing: B, C"},
		"one still reads its journal": {
			"A1",
			[]seedReply{a, reading(answerOf("B", taking, empty)), silent},
			"missing: B, C",
		},
		"a node without a journal": {
			"A1",
			[]seedReply{a, plain(answerOf("B", none, empty)), silent},
			"missing: B, C",
		},
		"a living cluster": {
			"A1",
			[]seedReply{a, quorum(answerOf("B", tree, state(9))), silent},
			"attach b:1",
		},
		"a survivor alone": {
			"A1",
			[]seedReply{a, answerOf("B", tree, state(9)), silent},
			"missing: C; in use by a node that still runs: B",
		},
		"a cluster without recovery": {
			"A1",
			[]seedReply{answerOf("A", none, empty), plain(answerOf("B", tree, empty)), silent},
			"attach b:1",
		},
		"nobody has data": {
			"A1",
			[]seedReply{answerOf("A", none, empty), answerOf("B", none, empty)},
			"found",
		},
		"a survivor, and a node with no data": {
			"A1",
			[]seedReply{answerOf("A", none, empty), answerOf("B", tree, state(9)), silent},
			"missing: C; in use by a node that still runs: B",
		},
		"one of the founders is not ready yet": {
			"A1",
			[]seedReply{answerOf("A", none, empty), answerOf("B", taking, empty)},
			"b:1: it is about to join",
		},
	} {
		next := decideNext(ownState{id: c.self}, len(c.now), c.now, c.now)
		got := waitReason{Obstacle: next.Obstacle}.describe().For
		switch {
		case next.Kind == recovery.StartRecover:
			got = "continue"
			assert.Equal(t, map[string]string{"A": "A1", "B": "B1", "C": ""}, next.Continue.Members)
			assert.Equal(t, "b:1", next.Continue.From.Addr)
		case next.Kind == recovery.StartFound:
			got = "found"
		case next.Kind == recovery.StartAttach:
			got = "attach " + strings.Join(next.AttachTo, " ")
		}
		assert.T(t, strings.Contains(got, c.want) && got != "", name, got)
	}
}

// A founder waits for offers that may be newer, and not for members that are gone.
func TestOfferTimeout(t *testing.T) {
	some := &recovery.RecoveredCluster{Members: map[string]string{"A": "A1", "B": ""}}
	all := &recovery.RecoveredCluster{Members: map[string]string{"A": "A1", "B": "B1"}}
	a := answerOf("A", proto.Stage_NONE, recovery.State{})
	reads := answerOf("B", proto.Stage_TAKING, recovery.State{})
	reads.Offer = new(proto.Offer)
	assert.Equal(t, waitForStart, offerTimeout(some, []seedReply{a}))
	assert.Equal(t, waitForOffer, offerTimeout(some, []seedReply{a, reads}))
	assert.T(t, offerTimeout(all, []seedReply{a}) == 0)
}

// A restored cluster descends from the first one of the lost cluster, and recovery is off until its
// nodes have journals.
func TestRestoreKeepsRoot(t *testing.T) {
	st := foundAt(t, 1000, foundersOf("A", "B")).Store
	st = continueAt(t, st.View(), 1_000_000, foundersOf("A", "B")).Store
	mark(t, st)
	was := recovery.StateOf(st.View())
	assert.NotEqual(t, was.Root, was.Cluster)
	r := &Restore{Rev: 2_000_000, FromID: was.Cluster, FromRev: was.Rev, Files: filesOf(st.View())}
	o, err := bootWith(t.Context(), r)
	assert.Equal(t, nil, err)
	v := o.Store.View()
	now := recovery.StateOf(v)
	assert.Equal(t, was.Root, now.Root)
	assert.Equal(t, valueOf(v, ctl.ID), now.Cluster)
	assert.Equal(t, 0, len(now.Groups))
	assert.T(t, now.Compare(was) > 0 && recovery.IsServing(v))
	_, rev := v.Get(ctl.Journals)
	assert.Equal(t, store.Missing, rev)
}
