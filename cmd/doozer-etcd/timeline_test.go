package main

import (
	"math"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/internal/sys/wait"
)

func TestTimeline(t *testing.T) {
	var line timeline
	start := time.Now()
	at := func(seconds float64) time.Time { return start.Add(time.Duration(seconds * float64(time.Second))) }
	check := func(rev int64, least, most time.Duration) {
		t.Helper()
		gotLeast, gotMost := line.bounds(rev, at(10))
		assert.Equal(t, []time.Duration{least, most}, []time.Duration{gotLeast, gotMost}, rev)
	}

	check(5, 0, math.MaxInt64)
	line.note(5, at(1), at(1.5))
	line.note(5, at(2), at(2.5))
	line.note(8, at(3), at(3.5))
	check(4, 8500*time.Millisecond, math.MaxInt64)
	check(5, 8500*time.Millisecond, math.MaxInt64)
	check(6, 6500*time.Millisecond, 8*time.Second)
	check(8, 6500*time.Millisecond, 8*time.Second)
	check(9, 0, 7*time.Second)

	for i := range int64(3 * maxMarks) {
		line.note(10+i, at(float64(i)), at(float64(i)))
	}
	assert.T(t, len(line.marks) <= maxMarks, len(line.marks))
	for _, rev := range []int64{100, 5000, 10_000, 12_000} {
		age := time.Duration(3*maxMarks+10-rev) * time.Second
		least, most := line.bounds(rev, at(3*maxMarks))
		assert.T(t, least <= age && age <= most && most-least <= age/2+time.Minute, rev, age, least, most)
	}
}

// TestLeaseOfOtherClock renews a lease as a doozer-etcd does whose clock is wrong.
func TestLeaseOfOtherClock(t *testing.T) {
	t.Parallel()
	begun := time.Now()
	ctx, node := patientContext(t), startNode(t)
	addr, s := startServerWith(t, node, &options{dir: "/etcd"})
	c := dialClient(t, addr)
	other, err := client.Dial(ctx, node)
	assert.Equal(t, nil, err)
	defer other.Close()

	const ttl = 10_000 // seconds
	lease, err := c.Grant(ctx, ttl)
	assert.Equal(t, nil, err)
	// The server can limit the age only of changes after a revision that it has asked for.
	for {
		if _, most := s.times.bounds(math.MaxInt64, time.Now()); most < math.MaxInt64 {
			break
		}
		assert.T(t, wait.Sleep(ctx, 10*time.Millisecond), "the server does not ask for the revision")
	}

	for _, wrong := range []time.Duration{-10 * ttl * time.Second, 10 * ttl * time.Second} {
		file := keyDir("/etcd").sessionFile(int64(lease.ID))
		text := (&ctl.Session{Deadline: time.Now().Add(wrong + ttl*time.Second)}).Text()
		_, err := other.Set(ctx, file, client.Clobber, text)
		assert.Equal(t, nil, err)
		a, err := c.TimeToLive(ctx, lease.ID)
		assert.Equal(t, nil, err)
		least := ttl - int64(time.Since(begun)/time.Second) - 1
		assert.Tf(t, a.TTL >= least && a.TTL <= ttl, "%d s are left, want %d to %d", a.TTL, least, ttl)
	}
	_, err = c.Revoke(ctx, clientv3.LeaseID(lease.ID))
	assert.Equal(t, nil, err)
}

// A recovery gives a lease its full time again, however old the renewal is that it has kept.
func TestTimeLeftAfterRecovery(t *testing.T) {
	s := &leaseServer{times: new(timeline)}
	session := client.File{Rev: 5, Value: (&ctl.Session{Deadline: time.Now().Add(-time.Hour)}).Text()}
	cluster := client.File{Rev: 1, Fields: (&origin.Origin{Time: time.Now().Add(-time.Hour)}).AppendFields(nil)}
	assert.Equal(t, time.Duration(0), s.timeLeft(&session, &cluster, 10*time.Hour))
	cluster.Rev = 9
	assert.Equal(t, 9*time.Hour, s.timeLeft(&session, &cluster, 10*time.Hour).Round(time.Hour))
}

// A lease that has outlived its time in an outage still has what was left before.
func TestTimeLeftAfterOutage(t *testing.T) {
	s, now := &leaseServer{times: new(timeline)}, time.Now()
	renewed := now.Add(-20 * time.Hour)
	s.times.note(5, renewed, renewed)
	s.times.note(6, now, now)
	for lifetime, want := range map[time.Duration]time.Duration{10: 10, 30: 10} {
		session := client.File{Rev: 5, Value: (&ctl.Session{Deadline: renewed.Add(lifetime * time.Hour)}).Text()}
		assert.Equal(t, want*time.Hour, s.timeLeft(&session, new(client.File), lifetime*time.Hour).Round(time.Hour))
	}
}
