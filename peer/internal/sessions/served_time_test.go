package sessions

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/membership"
)

// journaledTree returns a tree with recovery on, and a file with a lifetime.
func journaledTree(t *testing.T, path string, lifetime time.Duration) *tree {
	l := newTree(t)
	l.put(t, ctl.Journals, "J")
	l.put(t, path, "")
	l.put(t, ctl.Links+path, string(ctl.FormatLifetime(lifetime)))
	return l
}

func (l *tree) has(path string) bool {
	_, rev := l.st.View().Get(path)
	return rev > 0
}

// runMember starts a member, and ends it after a time, or when the file at path is gone. It returns
// how long the member ran.
func (l *tree) runMember(t *testing.T, node Node, path string, most time.Duration) time.Duration {
	k := l.keeper(0)
	k.Node, k.Now = node, func() int64 { return 1 + time.Now().UnixNano() }
	ctx, stop := context.WithCancel(t.Context())
	done, began := make(chan struct{}), time.Now()
	go func() { defer close(done); k.ExpireFiles(ctx) }()
	for l.has(path) && time.Since(began) < most {
		time.Sleep(time.Second)
	}
	stop()
	<-done
	return time.Since(began)
}

// Promise: ttl-never-expires-early
func TestLifetimeCountsAcrossRestarts(t *testing.T) {
	const lifetime = time.Hour
	for run, latest := range map[time.Duration]time.Duration{
		50 * time.Minute: lifetime + 2*lifetime/32,
		time.Minute:      2 * lifetime, // shorter than the time between two checkpoints
	} {
		synctest.Test(t, func(t *testing.T) {
			l := journaledTree(t, "/f", lifetime)
			var lived time.Duration
			for l.has("/f") && lived <= latest {
				lived += l.runMember(t, member{tree: l, delay: 20 * time.Millisecond}, "/f", run)
				time.Sleep(24 * time.Hour)
			}
			assert.T(t, lived >= lifetime && lived <= latest, run, lived)
		})
	}
}

// A write of the file, or of its lifetime, counts after a restart, too.
func TestRenewalCountsAcrossRestarts(t *testing.T) {
	for _, path := range []string{"/f", ctl.Links + "/f"} {
		synctest.Test(t, func(t *testing.T) {
			l := journaledTree(t, "/f", time.Minute)
			l.runMember(t, member{tree: l}, "/f", 50*time.Second)
			l.put(t, path, "for 1m")
			lived := l.runMember(t, member{tree: l}, "/f", time.Hour)
			assert.T(t, lived >= time.Minute && lived <= 62*time.Second, path, lived)
		})
	}
}

// cutOff is a member that has no majority from one time to another.
type cutOff struct {
	member
	from, to time.Time
}

func (m cutOff) Turn(context.Context) (membership.Turn, bool) {
	return m.at, time.Now().Before(m.from) || time.Now().After(m.to)
}

func TestLifetimePausesWithoutMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := journaledTree(t, "/f", time.Minute)
		from := time.Now().Add(30 * time.Second)
		lived := l.runMember(t, cutOff{member{tree: l}, from, from.Add(5 * time.Minute)}, "/f", time.Hour)
		assert.T(t, lived >= 6*time.Minute && lived <= 6*time.Minute+5*time.Second, lived)
	})
}

// Three members count the same time once, and only the first one writes.
func TestMembersCountTimeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := journaledTree(t, "/f", 10*time.Minute)
		lived := make(chan time.Duration)
		for before := range int64(3) {
			node := member{l, 20 * time.Millisecond, membership.Turn{Before: before}}
			go func() { lived <- l.runMember(t, node, "/f", time.Hour) }()
		}
		for range 3 {
			took := <-lived
			assert.T(t, took >= 10*time.Minute && took <= 10*time.Minute+time.Second, took)
		}
		assert.T(t, l.failed == 0 && l.at < 45, l.failed, l.at)
	})
}

// Promise: own-lease-restarts-after-outage
func TestOwnLeaseBeginsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const session = ctl.Sessions + "/s"
		l := journaledTree(t, session, time.Minute)
		l.runMember(t, member{tree: l}, session, 10*time.Second)
		assert.T(t, !l.has(ctl.Served), "sessions cause no checkpoints")

		l.put(t, "/f", "")
		l.put(t, ctl.Links+"/f", "for 2m")
		l.runMember(t, member{tree: l}, session, 50*time.Second)
		assert.T(t, l.has(ctl.Served))
		lived := l.runMember(t, member{tree: l}, session, time.Hour)
		assert.T(t, lived >= time.Minute, lived)
	})
}

// Checkpoints become rare again when the file with a short lifetime is gone.
func TestCheckpointsAreRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := journaledTree(t, "/f", 30*24*time.Hour)
		l.put(t, "/short", "")
		l.put(t, ctl.Links+"/short", "for 5s")
		l.runMember(t, member{tree: l}, "/f", 2*time.Hour)
		assert.T(t, l.at < 35, l.at)
		text, _ := l.st.View().Get(ctl.Served)
		assert.T(t, len(text) < 40, string(text))
	})
}
