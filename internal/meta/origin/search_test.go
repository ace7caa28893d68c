package origin

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

var noon = time.Date(2026, 10, 1, 12, 0, 0, 0, time.UTC)

// revTimesOf returns ten minutes of a cluster whose nodes time their changes by their own clocks, which
// are ahead by some times. The nodes write pulses in turn, and each writes after each pulse. Node 0 has a
// right clock, and writes least. right has the revisions of its changes.
func revTimesOf(ahead ...time.Duration) (revTimes, right []RevTime) {
	add := func(node int, at time.Time, pulse bool) {
		revTimes = append(revTimes, RevTime{int64(len(revTimes) + 1), at.Add(ahead[node]).UnixNano(), pulse})
		if node == 0 {
			right = append(right, revTimes[len(revTimes)-1])
		}
	}
	for i := range 600 * len(ahead) {
		at := noon.Add(time.Duration(i) * time.Second / time.Duration(len(ahead)))
		add(i%len(ahead), at, true)
		for node := range ahead {
			for j := range 1 + 2*node {
				add(node, at.Add(time.Duration(1+10*node+j)*time.Millisecond), false)
			}
		}
	}
	return revTimes, right
}

func revAt(revTimes []RevTime, at time.Time) int64 {
	return RevAt(func(yield func(RevTime) bool) {
		for _, s := range slices.Backward(revTimes) {
			if !yield(s) {
				return
			}
		}
	}, at)
}

// Old journals have changes with the time of a single node. There, a read by time ignores a clock that was
// wrong by more than 3 s, as long as most clocks were right.
func TestRevAtIgnoresWrongClock(t *testing.T) {
	for _, ahead := range [][]time.Duration{
		{0, 0, time.Minute}, {0, 0, -time.Minute}, {0, 0, 3 * time.Second}, {0, 0, -3 * time.Second},
		{0, time.Minute}, {0, 0, 0, 0, -time.Minute},
	} {
		revTimes, right := revTimesOf(ahead...)
		for i := 20; i < len(right); i += 97 {
			got := revAt(revTimes, time.Unix(0, right[i].Time))
			assert.Equalf(t, right[i].Rev, got, "with clocks that are ahead by %v", ahead)
		}
		assert.Equalf(t, int64(0), revAt(revTimes, noon.Add(-time.Second)), "before the first change, with %v", ahead)
	}
}

// After all clocks were set back, a time stands for its latest occurrence.
func TestRevAtAfterAllClocksWereSetBack(t *testing.T) {
	revTimes, _ := revTimesOf(0)
	half := len(revTimes) / 2
	for i := range revTimes[:half] {
		revTimes[i].Time += int64(time.Minute)
	}
	want := revTimes[half+20]
	assert.Equal(t, want.Rev, revAt(revTimes, time.Unix(0, want.Time)))
}

// modelRevAt is the rule in the comment of RevAt, without regard to time and memory.
func modelRevAt(revTimes []RevTime, at int64) int64 {
	refuted := false
	for i, s := range slices.Backward(revTimes) {
		if s.Time == 0 || s.Time > at {
			continue
		}
		pulses, later := 0, 0
		for _, p := range slices.Backward(revTimes[:i]) {
			if p.Pulse && p.Time != 0 && pulses < Witnesses {
				if pulses++; p.Time > s.Time {
					later++
				}
			}
		}
		switch {
		case pulses < Witnesses && refuted:
			return 0
		case pulses < Witnesses, later <= Witnesses/2:
			return s.Rev
		}
		refuted = true
	}
	return 0
}

func TestRevAtEqualsModel(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		revTimes := make([]RevTime, r.IntN(60))
		for i := range revTimes {
			revTimes[i] = RevTime{int64(i + 1), max(0, int64(i-15+r.IntN(30))), r.IntN(3) == 0}
		}
		at := r.Int64N(70)
		assert.Equal(t, modelRevAt(revTimes, at), revAt(revTimes, time.Unix(0, at)), revTimes, at)
	}
}

// Without pulses the search ends, too, and needs little memory.
func TestRevAtWithoutPulses(t *testing.T) {
	var read int
	got := RevAt(func(yield func(RevTime) bool) {
		for rev := int64(1 << 40); yield(RevTime{Rev: rev, Time: rev}); rev-- {
			read++
		}
	}, time.Unix(0, 1<<40-5))
	assert.Equal(t, int64(1<<40-5), got)
	assert.T(t, read < MaxToWitnesses+10, read)
}

func TestTimeOf(t *testing.T) {
	assert.Equal(t, noon.UnixNano(), TimeOf((&Origin{Time: noon, Author: "a@10.0.0.1"}).AppendFields(nil)))
	assert.Equal(t, int64(0), TimeOf((&Origin{Author: "a"}).AppendFields(nil)))
	assert.Equal(t, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixNano(), Earliest)
}
