package sessions

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/membership"
)

// troubledMember is one of three members.
type troubledMember struct {
	member
	failed  atomic.Int64 // members
	slept   atomic.Int64 // the sum of its pauses
	before  atomic.Int64 // healthy members
	hasSlow atomic.Bool
}

func (m *troubledMember) Turn(context.Context) (membership.Turn, bool) {
	healthy := 3 - int(m.failed.Load())
	before := m.before.Load()
	return membership.Turn{First: before == 0, Before: before, Healthy: healthy, HasSlow: m.hasSlow.Load()}, healthy >= 2
}

// graceCase is a program that dies at the time 0, with a lease of 6 s.
type graceCase struct {
	trouble func(m *troubledMember, at time.Duration) // called at each step; nil: the member starts
	// From 5 s on, so many other sessions return, one after each gap.
	others int
	gap    time.Duration
	ends   time.Duration // when the dead session ends, or up to a second later
}

// Promise: grace-period
func TestGrace(t *testing.T) {
	const s = time.Second
	healthy := func(*troubledMember, time.Duration) {}
	failover := func(m *troubledMember, _ time.Duration) { m.failed.Store(1) }
	standsBy := func(m *troubledMember, _ time.Duration) { m.before.Store(1) }
	slowPeer := func(m *troubledMember, _ time.Duration) { m.hasSlow.Store(true) }
	pause := func(d time.Duration) func(*troubledMember, time.Duration) {
		return func(m *troubledMember, at time.Duration) {
			if at == 2*s {
				m.slept.Add(int64(d))
			}
		}
	}
	noQuorum := func(m *troubledMember, at time.Duration) {
		m.failed.Store(0)
		if at < 3*s {
			m.failed.Store(2)
		}
	}

	lapses := func(length, period time.Duration) func(*troubledMember, time.Duration) {
		return func(m *troubledMember, at time.Duration) {
			m.failed.Store(0)
			if at%period >= period-length {
				m.failed.Store(2)
			}
		}
	}

	for name, c := range map[string]graceCase{
		"healthy, late clients":        {healthy, 21, s / 2, 6 * s},
		"failover":                     {failover, 0, 0, 6 * s},
		"failover, a late client":      {failover, 1, 0, 6 * s},
		"failover, many late clients":  {failover, 21, s / 2, 21 * s},
		"overload":                     {pause(s / 3), 21, s / 2, 21 * s},
		"failover, three late clients": {failover, 3, 0, 8 * s},
		"slow member":                  {slowPeer, 0, 0, 6 * s},
		"slow member, late clients":    {slowPeer, 21, s / 2, 21 * s},
		"stands by":                    {standsBy, 0, 0, 7*s + s/2},
		"stands by, late clients":      {standsBy, 21, s / 2, 21 * s},
		"pause":                        {pause(10 * s), 0, 0, 8 * s},
		"pause, late clients":          {pause(10 * s), 3, 5 * s, 21 * s},
		"no quorum, late clients":      {noQuorum, 3, 5 * s, 21 * s},
		"short lapses":                 {lapses(s/2, 2*s), 0, 0, 7*s + s/2},
		"more lapses than quorum":      {lapses(s/2, 3*s/4), 0, 0, 17*s + s/2},
		"short lapses, late clients":   {lapses(s/2, 4*s), 21, s / 2, 22 * s},
		"outages without end":          {lapses(2*s, 6*s), 0, 0, 75 * s},
		"start, late clients":          {nil, 3, 5 * s, 21 * s},
		"late clients without end":     {pause(10 * s), 100, 5 * s, 47 * s},
	} {
		for _, ownLease := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/own lease=", ownLease), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { c.run(t, ownLease) })
			})
		}
	}
}

func (c graceCase) run(t *testing.T, ownLease bool) {
	const step = 250 * time.Millisecond
	l := newTree(t)
	l.put(t, ctl.Lease, "6s")
	m := &troubledMember{member: member{tree: l}}
	k := l.keeper(0)
	k.Node, k.Now = m, func() int64 { return time.Now().UnixNano() + m.slept.Load() }
	expire := k.Expire
	if ownLease {
		expire = k.ExpireFiles
	}
	if c.trouble != nil {
		go expire(t.Context())
		time.Sleep(time.Minute) // a time without sessions is no pause
	}

	path := func(i int) string { return fmt.Sprint(ctl.Sessions, "/s", i) }
	lives := func(i int) bool {
		_, rev := l.st.View().Get(path(i))
		return rev > 0
	}
	for i := range c.others + 1 { // the last one is dead
		l.put(t, path(i), "")
		if ownLease {
			l.put(t, ctl.Links+path(i), "for 6s")
		}
	}
	if c.trouble == nil {
		go expire(t.Context())
	}

	synctest.Wait()
	var at time.Duration
	for ; lives(c.others) && at < 2*time.Minute; at += step {
		if c.trouble != nil {
			c.trouble(m, at)
		}
		for i := range c.others {
			assert.T(t, lives(i) || at >= c.ends, "a living session has ended", i, at)
			if at >= 5*time.Second+time.Duration(i)*c.gap {
				l.put(t, path(i), "")
			}
		}
		time.Sleep(step)
		synctest.Wait()
	}
	assert.T(t, at >= c.ends && at <= c.ends+time.Second, at)
}

// A member that pauses again and again still ends sessions.
func TestGraceInEndlessTrouble(t *testing.T) {
	var g grace
	for now := range int64(100) {
		g.noteOutage(now * int64(time.Second))
		assert.Equal(t, int64(45*time.Second), g.extraTime(now*int64(time.Second), int64(time.Hour)))
		assert.Equal(t, int64(8*time.Second), g.extraTime(now*int64(time.Second), int64(time.Second)))
	}
}

// The lease is so long that the grace period cannot stand in for it.
func TestOutageAfterOwnLapseRestoresLease(t *testing.T) {
	lapse := func(m *troubledMember) {
		m.failed.Store(2)
		time.Sleep(3 * time.Second)
		m.failed.Store(0)
	}
	pause := func(m *troubledMember) { m.slept.Add(int64(3 * time.Second)) }
	for _, outage := range []func(*troubledMember){lapse, pause} {
		synctest.Test(t, func(t *testing.T) {
			l := newTree(t)
			l.put(t, ctl.Lease, "2m")
			l.put(t, ctl.Sessions+"/plain", "")
			l.put(t, ctl.Sessions+"/own", "")
			l.put(t, ctl.Links+ctl.Sessions+"/own", "for 2m")
			m := &troubledMember{member: member{tree: l}}
			k := l.keeper(0)
			k.Node, k.Now = m, func() int64 { return time.Now().UnixNano() + m.slept.Load() }
			go k.Expire(t.Context())
			go k.ExpireFiles(t.Context())
			expectAfter := func(d time.Duration, lives bool) {
				time.Sleep(d)
				for _, name := range []string{"/plain", "/own"} {
					_, rev := l.st.View().Get(ctl.Sessions + name)
					assert.Equal(t, lives, rev > 0, name, d)
				}
			}
			time.Sleep(time.Second)
			lapse(m)
			time.Sleep(100 * time.Second)
			outage(m)
			expectAfter(119*time.Second, true)
			expectAfter(2*time.Second, false)
		})
	}
}
