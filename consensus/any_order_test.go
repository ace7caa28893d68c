package consensus

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// anyOrder is a cluster whose links deliver all messages in order, but each link at its own pace.
type anyOrder struct {
	*cluster
	rand  *rand.Rand
	links map[[2]ID][][]Message // the frames on their way, from the first node to the second one
	busy  [][2]ID               // the links with frames
}

// drive lets a node do its work, and puts its messages on their links.
func (a *anyOrder) drive(id ID) {
	m := a.ms[id]
	for {
		entries, _, ok := m.Entries()
		if !ok {
			break
		}
		a.logs[id] = append(a.logs[id], entries...)
		m.Applied(a.now, make([]int32, len(entries)), nil)
	}

	m.Take(&a.out)
	a.done[id] = append(a.done[id], a.out.Done...)
	for _, o := range a.out.Messages {
		link := [2]ID{id, o.To}
		if len(a.links[link]) == 0 {
			a.busy = append(a.busy, link)
		}
		a.links[link] = append(a.links[link], slices.Clone(o.Msgs))
	}
}

// deliver delivers up to limit frames, each the next one of any link.
func (a *anyOrder) deliver(limit int) {
	for ; limit > 0 && len(a.busy) > 0; limit-- {
		i := a.rand.IntN(len(a.busy))
		link := a.busy[i]
		frame := a.links[link][0]
		if a.links[link] = a.links[link][1:]; len(a.links[link]) == 0 {
			a.busy = slices.Delete(a.busy, i, i+1)
		}
		a.ms[link[1]].Step(a.now, link[0], frame)
		a.drive(link[1])
	}
}

// TestNobodyWaitsForHeartbeats: once all messages have arrived, all members have applied all
// writes, and all writes and reads have ended. No time passes, so there is no heartbeat that could
// repeat what a member lacks.
func TestNobodyWaitsForHeartbeats(t *testing.T) {
	testenv.SkipIfRace(t)
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 1))
		ids := []ID{"a", "b", "c", "d", "e", "f", "g"}[:2+r.IntN(6)]
		a := &anyOrder{cluster: newCluster(t, 4096, ids...), rand: r, links: map[[2]ID][][]Message{}}
		if r.IntN(2) == 0 {
			for _, m := range a.ms {
				m.cfg.LeaseIdle = 1
			}
			a.pass(2 * DefaultFill)
		}

		writers, writes, ops := r.IntN(len(ids))+1, 0, 0
		for range 60 {
			id := ids[min(r.IntN(writers), r.IntN(writers))]
			for range 1 + r.IntN(3) {
				writes++
				ops++
				a.propose(id, uint64(ops))
			}

			a.drive(id)
			if r.IntN(4) == 0 {
				id := ids[r.IntN(len(ids))]
				ops++
				a.ms[id].Read(a.now, uint64(ops))
				a.drive(id)
			}

			a.deliver(r.IntN(30))
			if r.IntN(8) > 0 {
				continue
			}

			a.deliver(1e6)
			ended := 0
			for _, id := range ids {
				ended += len(a.done[id])
				if len(a.logs[id]) != writes {
					t.Errorf("seed %d: %s of %d members has applied %d of %d writes",
						seed, id, len(ids), len(a.logs[id]), writes)
				}
			}

			if ended != ops {
				t.Errorf("seed %d: %d of %d writes and reads at %d members have ended", seed, ended, ops, len(ids))
			}
			if t.Failed() {
				return
			}
		}
	}
}
