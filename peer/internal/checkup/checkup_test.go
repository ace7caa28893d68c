package checkup

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestRestarts(t *testing.T) {
	for _, c := range []struct {
		restarts []int // in seconds
		upgrades bool
		reported int // for so many seconds
	}{
		{[]int{5, 10}, false, 0},
		{[]int{5, 10, 15}, false, 20},
		{[]int{5, 10, 15}, true, 0},
		{[]int{100, 200, 300, 400}, false, 300},
		{[]int{100, 600, 1100}, false, 0},
	} {
		r, m, reported := make(Record), Member{Addr: "a"}, 0
		for s := range 2000 {
			if slices.Contains(c.restarts, s) {
				m.ID = fmt.Sprint(s)
			}
			if c.upgrades {
				m.Version = m.ID
			}
			now := time.Duration(s) * time.Second
			r.Observe(now, []Member{m})
			reported += len(r.Faults(now).Restarting)
		}
		assert.Equal(t, c.reported, reported, c)
	}
}

func TestCalls(t *testing.T) {
	r, m := make(Record), Member{ID: "A", Addr: "a", Linked: true}
	for range maxFailures {
		assert.Equal(t, Faults{}, r.Faults(0))
		assert.Equal(t, []Member{m}, r.Observe(0, []Member{m}))
		r.NoteCall(m, false)
	}
	assert.Equal(t, []string{"A"}, r.Faults(0).Uncallable)
	r.NoteCall(m, true)
	assert.Equal(t, Faults{}, r.Faults(0))
	assert.Equal(t, 0, len(r.Observe(callEvery-1, []Member{m})))
	assert.Equal(t, 1, len(r.Observe(callEvery, []Member{m})))
	m.Linked = false
	assert.Equal(t, 0, len(r.Observe(callEvery, []Member{m})))
}
