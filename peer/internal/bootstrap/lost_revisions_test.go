package bootstrap

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// serveIn gives a cluster with the journal A its founding record and a mode, both on disk.
func serveIn(t *testing.T, st *store.Store, mode string) {
	mark(t, st)
	set(t, st, ctl.Durable, mode)
	set(t, st, ctl.Saved+"/A", string(formatSaved(st.View().Rev(), recovery.ClusterOf(st.View()))))
}

// recoverTree returns the tree of the next cluster.
func recoverTree(t *testing.T, st *store.Store, fromMajority bool) *store.Store {
	members := foundersOf("A")
	me := identityOf(members[0])
	next := continueTree(treeOf(st.View()), st.View().Applied()+1000, members, registry.NewFiles(me), &recovery.RecoveredCluster{MayLack: !fromMajority})
	o, err := next.build(store.Config{}, me, time.Now())
	assert.Equal(t, nil, err)
	return o.Store
}

func losslessBefore(st *store.Store) []ctl.Lossless {
	text, _ := st.View().Get(ctl.Continues)
	return ctl.ParseContinues(text, recovery.ClusterOf(st.View()))
}

func TestWhichRecoveriesAreLossless(t *testing.T) {
	type story = func(st *store.Store) *store.Store
	plain := func(st *store.Store) *store.Store { return recoverTree(t, st, true) }
	forced := func(st *store.Store) *store.Store { return recoverTree(t, st, false) }
	serves := func(mode string) story {
		return func(st *store.Store) *store.Store { serveIn(t, st, mode); return st }
	}
	writes := func(path, value string) story {
		return func(st *store.Store) *store.Store { set(t, st, path, value); return st }
	}
	on, off := serves(ctl.DurableOn), serves(ctl.DurableOff)

	for name, c := range map[string]struct {
		steps []story
		want  int
	}{
		"durable":                        {[]story{on, plain}, 1},
		"three in a row":                 {[]story{on, plain, on, plain, on, plain}, 3},
		"fast":                           {[]story{on, plain, off, plain}, 0},
		"durable after fast":             {[]story{on, plain, off, plain, on, plain}, 1},
		"the mode is not on disk":        {[]story{off, writes(ctl.Durable, ctl.DurableOn), plain}, 0},
		"false now":                      {[]story{on, writes(ctl.Durable, ctl.DurableOffNow), plain}, 0},
		"recovery is off":                {[]story{on, writes(ctl.Journals, ""), plain}, 0},
		"forced":                         {[]story{on, plain, on, forced}, 0},
		"interrupted":                    {[]story{on, plain, on, plain, plain}, 2},
		"forced and interrupted":         {[]story{on, plain, on, forced, plain}, 0},
		"interrupted, mode not on disk":  {[]story{off, writes(ctl.Durable, ctl.DurableOn), plain, plain}, 0},
		"a founder has kept an old file": {[]story{on, plain, writes(ctl.ID, "OTHER"), on, plain}, 1},
	} {
		st := foundAt(t, 1000, foundersOf("A")).Store
		for _, step := range c.steps {
			st = step(st)
		}
		chain := losslessBefore(st)
		assert.Equal(t, c.want, len(chain), name)
		if len(chain) > 0 {
			last, state := chain[len(chain)-1], recovery.StateOf(st.View())
			assert.Equal(t, []any{state.Cluster, state.Rev}, []any{last.From, last.Last}, name)
			assert.Equal(t, lineage.LostIn(st.View()).LatestBelow(store.MaxRev), last.First, name)
		}
	}
}

// Promise: ttl-restarts-after-loss
func TestOnlyLosslessRecoveryKeepsTheServedTime(t *testing.T) {
	for _, c := range []struct {
		mode               string
		fromMajority, kept bool
	}{{ctl.DurableOn, true, true}, {ctl.DurableOn, false, false}, {ctl.DurableOff, true, false}} {
		st := foundAt(t, 1000, foundersOf("A")).Store
		set(t, st, ctl.Served, "1 0")
		serveIn(t, st, c.mode)
		assert.Equal(t, c.kept, valueOf(recoverTree(t, st, c.fromMajority).View(), ctl.Served) != "", c)
	}
}

// Watches cross each recovery that ctl.Lost does not have, so it has to go further back.
func TestLostHasOneMoreRecovery(t *testing.T) {
	st := foundAt(t, 1000, foundersOf("A")).Store
	for range ctl.MaxLost + 2 {
		serveIn(t, st, ctl.DurableOn)
		st = recoverTree(t, st, true)
	}
	assert.NotEqual(t, int64(0), lineage.LostIn(st.View()).LatestBelow(losslessBefore(st)[0].First))
}

// A recovery changes these files without events, so no watch of them may cross it.
func TestRenewedFilesAreStatusFiles(t *testing.T) {
	st := foundAt(t, 1000, foundersOf("A")).Store
	serveIn(t, st, ctl.DurableOn)
	st = recoverTree(t, st, true)
	serveIn(t, st, ctl.DurableOn)
	count := 0
	st.View().Walk(ctlFiles, func(path string, _ []byte, _ int64) bool {
		if isRenewed(path) {
			count++
			assert.T(t, ctl.IsStatusPath(path), path)
		}
		return true
	})
	assert.T(t, count > 5, count)
}

// The journal B has got the tree of a recovery that was interrupted before A had it. If B was empty
// before, it only has a copy of A's state, and no proof that this lacks nothing.
func TestInterruptedRecoveryFillsNoEmptyJournal(t *testing.T) {
	for _, mode := range []string{ctl.DurableOn, ctl.DurableOff} {
		for _, wasEmpty := range []bool{false, true} {
			st := foundAt(t, 1000, foundersOf("A")).Store
			set(t, st, ctl.Format, "2") // so that the fast mode has all locks
			serveIn(t, st, mode)
			var replies []recovery.Reply
			for i, tree := range []*store.Store{st, recoverTree(t, st, !wasEmpty)} {
				journal := "AB"[i : i+1]
				var o offer
				o.addTree(tree, 0)
				o.state.Groups = []recovery.JournalGroup{{"A", "B", "C"}}
				state := handshake.DecodeState(handshake.EncodeState(o.state))
				replies = append(replies, recovery.Reply{ID: journal, Journal: journal, State: state})
			}
			next := recovery.Decide("A", replies, replies).Continue
			assert.Equal(t, []any{"A", wasEmpty}, []any{next.From.Journal, next.MayLack}, mode)
		}
	}
}

// formatSaved returns a journal's report that it has saved a cluster's tree up to rev.
func formatSaved(rev int64, cluster string) []byte {
	return ctl.SavedReport{Rev: rev, Cluster: cluster, Format: store.Format}.Bytes()
}
