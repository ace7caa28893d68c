package peer

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

func mustSet(t *testing.T, path, value string) []byte {
	t.Helper()
	m, err := store.EncodeSet(path, []byte(value), store.Clobber)
	assert.Equal(t, nil, err)
	return m
}

func mustDel(t *testing.T, path string) []byte {
	t.Helper()
	m, err := store.EncodeDel(path, store.Clobber)
	assert.Equal(t, nil, err)
	return m
}

func newStore(t *testing.T, history int) *store.Store {
	t.Helper()
	st, err := store.New(store.Config{History: history})
	assert.Equal(t, nil, err)
	return st
}

// The applier against a dumb twin, that applies one seqn at a time and looks
// after each: the same results, tree and changes, however short the history.
func TestApplierModel(t *testing.T) {
	testenv.SkipIfRace(t)
	rnd := rand.New(rand.NewPCG(5, 6))
	ids := []string{"AAAAAAAAAAAAAAAA", "BBBBBBBBBBBBBBBB", "CCCCCCCCCCCCCCCC", ""}
	mutation := func() []byte {
		id := ids[rnd.IntN(len(ids)-1)]
		switch rnd.IntN(8) {
		case 0:
			return mustSet(t, ctl.SlotFile(fmt.Sprint(rnd.IntN(3))), ids[rnd.IntN(len(ids))])
		case 1:
			return mustSet(t, ctl.NodeFile(id, ctl.Addr), "somewhere")
		case 2:
			return mustDel(t, ctl.NodeFile(id, ctl.Addr))
		case 3:
			return []byte("no mutation")
		case 4:
			return store.EncodeNop()
		}
		return mustSet(t, "/other", "x")
	}

	for range 100 {
		applied := int64(0)
		changed := make(chan struct{}, 1)
		a := applier{st: newStore(t, 1), changed: changed}
		twin := newStore(t, 0)
		last := fmt.Sprint(registry.Members(twin.View()))
		for range 20 {
			var entries []consensus.Entry
			var codes []int32
			exp := ""
			for range rnd.IntN(6) {
				applied += 1 + rnd.Int64N(3)
				m := mutation()
				entries = append(entries, consensus.Entry{Seqn: applied, Value: m})
				codes = append(codes, store.ResultCode(twin.Apply([]store.Entry{{Seqn: applied, Mutation: m}}, applied, nil)[0]))
				if now := fmt.Sprint(registry.Members(twin.View())); now != last {
					last = now
					exp += fmt.Sprintln(applied, now)
				}
			}

			applied += rnd.Int64N(2)
			got, changes := a.apply(entries, applied)
			assert.Equal(t, fmt.Sprint(codes), fmt.Sprint(got))
			act := ""
			for _, c := range changes {
				act += fmt.Sprintln(c.From, c.Members)
			}
			assert.Equal(t, exp, act)
			assert.Equal(t, applied, a.st.View().Applied())
		}
	}
}

// The reports of a node count exactly while the tree names its journal.
func TestReportsFollowTheJournalOfANode(t *testing.T) {
	st := newStore(t, 0)
	a := applier{st: st, durable: durable.New(st, recovery.DurableNow)}
	apply := func(m []byte) {
		seqn := st.View().Applied() + 1
		a.apply([]consensus.Entry{{Seqn: seqn, Value: m}}, seqn)
	}

	apply(mustSet(t, ctl.Journals, "J"))
	apply(mustSet(t, ctl.NodeFile("A", ctl.Journal), "J"))
	a.durable.NoteSaved("A", 3)
	assert.Equal(t, int64(3), a.durable.Rev())

	apply(mustDel(t, ctl.NodeFile("A", ctl.Journal)))
	a.durable.NoteSaved("A", 5)
	assert.T(t, a.durable.Rev() < 5, a.durable.Rev())
}

func TestConcernsMembers(t *testing.T) {
	for path, want := range map[string]bool{
		"/ctl/cal/0":       true,
		"/ctl/node/A/addr": true,
		"/ctl/sess/s":      false,
		"/ctl/link/a":      false,
		"/a":               false,
		"/cal/node":        false,
	} {
		m, err := store.EncodeSet(path, nil, 0)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, concernsMembers(appendCtlPaths(nil, m)), path)
		m, err = store.EncodeTxn([]store.Step{{Kind: store.Check, Path: "/x"}, {Kind: store.Del, Path: path}})
		assert.Equal(t, nil, err)
		assert.Equal(t, want, concernsMembers(appendCtlPaths(nil, m)), path)
	}
}
