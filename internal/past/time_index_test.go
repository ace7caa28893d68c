package past_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/past/pasttest"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/store"
)

const pulsePath = ctl.Nodes + "/A/" + ctl.Applied

// A reader that skips parts of the history finds the same revisions as a search of all timestamps. Some
// changes have no time, some have that of a wrong clock, and pulses are frequent, rare or absent.
func TestRevAtLikeWholeSearch(t *testing.T) {
	const history = 1500
	modeltest.Run(t, 9, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 1))
		n, pulseEvery := pasttest.NewNode(t, history), []int{5, 100, 1 << 30}[seed%3]
		reader := past.New(n.Store, nil)
		var revTimes []origin.RevTime
		for i := range 3 * history {
			at, path := noon.Add(time.Duration(i)*time.Second), "/x"
			switch {
			case r.IntN(pulseEvery) == 0:
				path = pulsePath
			case r.IntN(20) == 0:
				at = time.Time{}
			case r.IntN(200) == 0:
				at = at.Add(time.Duration(r.IntN(2000)-1000) * time.Second)
			}
			if rev := n.Set(at, path, ""); !at.IsZero() {
				revTimes = append(revTimes, origin.RevTime{Rev: rev, Time: at.UnixNano(), Pulse: path == pulsePath})
			}
			if i%10 != 9 {
				continue
			}

			revTimes = slices.DeleteFunc(revTimes, func(s origin.RevTime) bool { return s.Rev <= n.Store.FirstKept() && i >= history })
			newestFirst := slices.Clone(revTimes)
			slices.Reverse(newestFirst)
			asked := noon.Add(time.Duration(i-r.IntN(history+200)) * time.Second)
			got, _ := reader.RevAt(t.Context(), asked)
			assert.Equal(t, origin.RevAt(slices.Values(newestFirst), asked), got, i, asked)
		}
	})
}

// After a first search, RevAt reads neither the revisions after the time, nor those between the pulses
// before it. Each part of the history that is read costs at least one allocation.
func TestRevAtSkipsTheHistory(t *testing.T) {
	const changes = 30_000
	n := pasttest.NewNode(t, changes)
	for i := range changes {
		path := "/x"
		if i%2000 == 0 {
			path = pulsePath
		}
		n.Set(noon.Add(time.Duration(i)*time.Second), path, "")
	}
	reader := past.New(n.Store, nil)
	allocs := testing.AllocsPerRun(1, func() {
		rev, err := reader.RevAt(t.Context(), noon.Add(changes/2*time.Second))
		assert.T(t, rev == changes/2+2 && err == nil, rev, err)
	})
	assert.T(t, allocs > 0 && allocs < 100, allocs)
}

// A revision has a time even if only a later one of its changes carries it.
func TestRevAtFindsTimeInThirdChange(t *testing.T) {
	n := pasttest.NewNode(t, 100)
	n.Set(noon, "/x", "")
	var steps []store.Step
	for _, path := range []string{"/a", "/b", "/c"} {
		steps = append(steps, store.Step{Kind: store.Set, Path: path, Rev: store.Clobber})
	}
	(&origin.Origin{Time: noon.Add(time.Minute)}).AddTo(steps[2:])
	m, err := store.EncodeTxn(steps)
	assert.Equal(t, nil, err)
	want := n.CommitMutation(m)
	n.Set(noon.Add(time.Hour), "/x", "")

	got, err := past.New(n.Store, nil).RevAt(t.Context(), noon.Add(2*time.Minute))
	assert.Equal(t, []any{want, nil}, []any{got, err})
}
