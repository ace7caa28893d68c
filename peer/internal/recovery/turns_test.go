package recovery

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestAwaitedFounder(t *testing.T) {
	members, free := JournalGroup{"A", "B", "C", "D", "E"}, map[string]string{"B": "b", "C": "c", "D": "d", "X": "x"}
	for _, c := range []struct {
		name       string
		own, other Reply
		want       string
	}{
		{"the first that answers", Reply{ID: "b"}, Reply{}, ""},
		{"before its turn", Reply{ID: "c", Turns: 1}, Reply{}, "B"},
		{"in its turn", Reply{ID: "c", Turns: 2}, Reply{}, ""},
		{"while the first fetches a large tree", Reply{ID: "c", Turns: 9}, Reply{ID: "b", Taking: true}, "B"},
		{"a spare", Reply{ID: "x", Turns: 9}, Reply{}, "B"},
		{"after a failure", Reply{ID: "b", Turns: 5, Failed: true}, Reply{}, "B"},
		{"after a failure and all other turns", Reply{ID: "b", Turns: 6, Failed: true}, Reply{}, ""},
	} {
		assert.Equal(t, c.want, awaitedFounder(c.own, members, free, []Reply{c.own, c.other}), c.name)
	}
}

func TestTurnTimer(t *testing.T) {
	var timer TurnTimer
	round := []Reply{{ID: "a", Journal: "A"}, {ID: "b", Journal: "B"}, {ID: "c", Journal: "C"}}
	turnsAt := func(second int64, answers int) int {
		defer timer.NoteStep(WaitFor(Obstacle{Founder: "A"}))
		return timer.Turns(time.Unix(second, 0), round[:answers], Limits{Turn: time.Second})
	}

	assert.Equal(t, 0, turnsAt(0, 2))
	assert.Equal(t, 3, turnsAt(3, 2))
	assert.Equal(t, 0, turnsAt(4, 3))
	assert.Equal(t, 1, turnsAt(5, 2))
	assert.Equal(t, 2, turnsAt(6, 3)) // a node that comes and goes delays the others once
	timer.NoteStep(WaitFor(Obstacle{Lacks: &Shortage{Running: []string{"B"}}}))
	assert.Equal(t, 0, turnsAt(8, 3)) // the time without a majority does not count
}
