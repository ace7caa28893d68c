package keyspace

import (
	"math"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
)

func TestTimeline(t *testing.T) {
	var line Timeline
	start := time.Now()
	at := func(seconds float64) time.Time { return start.Add(time.Duration(seconds * float64(time.Second))) }
	check := func(rev int64, least, most time.Duration) {
		t.Helper()
		gotLeast, gotMost := line.Bounds(rev, at(10))
		assert.Equal(t, []time.Duration{least, most}, []time.Duration{gotLeast, gotMost}, rev)
	}

	check(5, 0, math.MaxInt64)
	line.Note(5, at(1), at(1.5))
	line.Note(5, at(2), at(2.5))
	line.Note(8, at(3), at(3.5))
	check(4, 8500*time.Millisecond, math.MaxInt64)
	check(5, 8500*time.Millisecond, math.MaxInt64)
	check(6, 6500*time.Millisecond, 8*time.Second)
	check(8, 6500*time.Millisecond, 8*time.Second)
	check(9, 0, 7*time.Second)

	for i := range int64(3 * maxMarks) {
		line.Note(10+i, at(float64(i)), at(float64(i)))
	}
	assert.T(t, len(line.marks) <= maxMarks, len(line.marks))
	for _, rev := range []int64{100, 5000, 10_000, 12_000} {
		age := time.Duration(3*maxMarks+10-rev) * time.Second
		least, most := line.Bounds(rev, at(3*maxMarks))
		assert.T(t, least <= age && age <= most && most-least <= age/2+time.Minute, rev, age, least, most)
	}
}

// A recovery gives a lease its full time again, however old the renewal is that it has kept.
func TestTimeLeftAfterRecovery(t *testing.T) {
	s := &LeaseServer{times: new(Timeline)}
	session := client.File{Rev: 5, Value: (&ctl.Session{Deadline: time.Now().Add(-time.Hour)}).Text()}
	cluster := client.File{Rev: 1, Fields: (&origin.Origin{Time: time.Now().Add(-time.Hour)}).AppendFields(nil)}
	assert.Equal(t, time.Duration(0), s.timeLeft(&session, &cluster, 10*time.Hour))
	cluster.Rev = 9
	assert.Equal(t, 9*time.Hour, s.timeLeft(&session, &cluster, 10*time.Hour).Round(time.Hour))
}

// A lease that has outlived its time in an outage still has what was left before.
func TestTimeLeftAfterOutage(t *testing.T) {
	s, now := &LeaseServer{times: new(Timeline)}, time.Now()
	renewed := now.Add(-20 * time.Hour)
	s.times.Note(5, renewed, renewed)
	s.times.Note(6, now, now)
	for lifetime, want := range map[time.Duration]time.Duration{10: 10, 30: 10} {
		session := client.File{Rev: 5, Value: (&ctl.Session{Deadline: renewed.Add(lifetime * time.Hour)}).Text()}
		assert.Equal(t, want*time.Hour, s.timeLeft(&session, new(client.File), lifetime*time.Hour).Round(time.Hour))
	}
}

func TestStaleCopy(t *testing.T) {
	var times Timeline
	start := time.Now()
	at := func(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }
	for second := range 10 {
		times.Note(int64(100+second), at(second), at(second))
	}
	for _, c := range []struct {
		rev     int64
		second  int
		isStale bool
	}{
		{109, 10, false},
		{200, 12, false},
		{107, 10, false},
		{105, 10, true}, // the gateway has a quorum, but a user's connection is at a node without one
		{109, 13, true},
	} {
		if times.isStale(c.rev, at(c.second)) != c.isStale {
			t.Errorf("%+v", c)
		}
	}
}
