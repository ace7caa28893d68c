package sessions

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/leases"
	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/store"
)

func names(over []renewal) string {
	var list []string
	for _, s := range over {
		list = append(list, fmt.Sprint(s.name, s.rev))
	}
	return strings.Join(list, " ")
}

func TestSessionsExpire(t *testing.T) {
	s, lease := newTable(), func(int64) int64 { return 10 }
	s.noteRenewal("a", newLife(1, 0))
	s.noteRenewal("b", newLife(2, 5))
	s.noteRenewal("a", newLife(3, 6))
	s.noteRenewal("c", newLife(4, 7))
	s.noteRenewal("d", newLife(5, 7))
	s.remove("c")
	assert.Equal(t, "", names(s.listExpired(9, 10, 0, lease, 9)))
	assert.Equal(t, "b2", names(s.listExpired(15, 10, 0, lease, 9)))
	assert.Equal(t, "b2 a3", names(s.listExpired(20, 10, 0, lease, 2)))
	s.remove("a")
	assert.Equal(t, "b2 d5", names(s.listExpired(20, 10, 0, lease, 9)), "a failed deletion is no renewal")
	s.noteOutage(26, lease)
	assert.Equal(t, "", names(s.listExpired(35, 10, 0, lease, 9)))
	assert.T(t, len(s.listExpired(36, 10, 0, lease, 9)) == 2)
}

// A session with an earlier, longer lease lives on, and delays no other one.
func TestSessionsOfAnotherLease(t *testing.T) {
	s := newTable()
	lease := func(rev int64) int64 { return map[int64]int64{1: 100, 2: 10, 3: 100, 4: 10}[rev] }
	for rev, name := range []string{"a", "b", "c", "d"} {
		s.noteRenewal(name, newLife(int64(rev+1), int64(5*rev)))
	}
	assert.Equal(t, "", names(s.listExpired(14, 10, 0, lease, 9)))
	assert.Equal(t, "b2", names(s.listExpired(16, 10, 0, lease, 9)))
	s.remove("b")
	assert.Equal(t, "d4", names(s.listExpired(50, 10, 0, lease, 1)))
	s.remove("d")
	assert.Equal(t, "a1", names(s.listExpired(100, 10, 0, lease, 9)))
	s.remove("a")
	assert.Equal(t, "c3", names(s.listExpired(110, 10, 0, lease, 9)))
}

// A member that begins after the lease was lowered knows the earlier one. It counts for a session
// until that is renewed.
func TestNewMemberKnowsEarlierLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTree(t)
		l.put(t, "/ctl/sess/s", "")
		l.put(t, ctl.Lease, "2s")
		l.put(t, ctl.LeaseHistory, "20s\n2s")
		k := l.keeper(0)
		k.Now = func() int64 { return 1 + time.Now().UnixNano() }
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); k.Expire(ctx) }()
		go k.TidyLeases(ctx)

		for _, lease := range []time.Duration{20 * time.Second, 2 * time.Second} {
			begun := time.Now()
			for _, rev := l.st.View().Get("/ctl/sess/s"); rev > 0; _, rev = l.st.View().Get("/ctl/sess/s") {
				time.Sleep(10 * time.Millisecond)
			}
			took := time.Since(begun)
			assert.T(t, took >= lease && took < lease+time.Second, lease, took)
			l.put(t, "/ctl/sess/s", "")
		}

		time.Sleep(time.Minute)
		history, _ := l.st.View().Get(ctl.LeaseHistory)
		assert.Equal(t, "2s", string(history), "no session has the earlier lease")
		stop()
		<-done
	})
}

// The members before this one do not tidy the history.
func TestTidyLeasesStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTree(t)
		l.put(t, ctl.Lease, "2s")
		k := l.keeper(0)
		k.Node = member{tree: l, at: membership.Turn{Before: 2}}
		ctx, stop := context.WithCancel(t.Context())
		begun := time.Now()
		go k.TidyLeases(ctx)
		for leases.Read(l.st.View()).Longest() > 2*time.Second {
			time.Sleep(10 * time.Millisecond)
		}
		assert.T(t, time.Since(begun) >= 2*tidyRetry)
		stop()
	})
}

// Compares a random history with a simple model. No session expires before it was silent for its
// time, and each does soon after.
func TestSessionsRandom(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	s, last := newTable(), map[string]int64{}
	restored := map[string]bool{}
	const wait = 30
	expired, renewed := 0, make(map[string]int64)
	for now := int64(1); now < 20_000; now++ {
		for range r.IntN(3) {
			name := fmt.Sprint(r.IntN(40))
			if r.IntN(8) == 0 {
				s.remove(name)
				delete(last, name)
			} else if r.IntN(3) > 0 || last[name] == 0 {
				s.noteRenewal(name, newLife(now, now))
				last[name], renewed[name], restored[name] = now, now, false
			}
		}

		if r.IntN(50) == 0 {
			s.noteOutage(now, func(int64) int64 { return wait })
			for name := range last {
				if (!restored[name] || now-renewed[name] < wait) && last[name] < now {
					last[name], restored[name] = now, true
				}
			}
		}

		for _, o := range s.listExpired(now, wait, 0, func(int64) int64 { return wait }, 1000) {
			expired++
			assert.T(t, now-last[o.name] >= wait, o, now)
			s.remove(o.name)
			delete(last, o.name)
		}

		for name, seen := range last {
			assert.T(t, now-seen < wait, name)
		}
		assert.T(t, len(s.queue) < 40*wait*3, len(s.queue))
	}
	assert.T(t, expired > 100, expired)
}

// The memory for renewals depends on the number of sessions, and not on how often and for how long
// each was renewed.
func TestRenewalsTakeNoRoom(t *testing.T) {
	s := newTable()
	for now := range int64(1_000_000) {
		s.noteRenewal("s", newLife(now+1, now))
		if now%100 == 0 {
			s.listExpired(now, 3_600_000_000_000, 0, func(int64) int64 { return 3_600_000_000_000 }, maxEnding)
		}
	}
	assert.T(t, len(s.queue) < 10_000, len(s.queue))
}

// A session that is prolonged while a member looks at its clock has a whole lease from then on.
func TestProlongedBesideTheClock(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	now, seqn := int64(1), int64(0)
	prolong := func() {
		seqn++
		m, err := store.EncodeSet("/ctl/sess/s", nil, store.Clobber)
		assert.Equal(t, nil, err)
		assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: seqn, Mutation: m}}, seqn, nil))
	}

	prolong()
	busy := false
	r := (&Keeper{Store: st, Now: func() int64 {
		at := now
		if busy {
			now += int64(time.Second)
			prolong()
		}
		return at
	}}).sessionExpirer()

	catchUp := func() {
		_, err := r.catchUp()
		assert.Equal(t, nil, err)
	}

	assert.Equal(t, nil, r.readAll())
	defer r.watch.Close()
	catchUp()
	busy = true
	catchUp()
	busy = false
	prolonged := now
	catchUp()
	now += int64(time.Second)
	catchUp()
	lives := r.all.(liveSessions).lives
	assert.T(t, r.clock.Now-lives["s"].seen <= now-prolonged, r.clock.Now, lives)
}

// While there are no sessions and no leftovers, no check runs. Each check reads the clock, so the
// test counts that.
func TestNobodyLooksForNoSessions(t *testing.T) {
	for name, keep := range map[string]func(*Keeper, context.Context){
		"expire":   (*Keeper).Expire,
		"clean up": (*Keeper).CleanUp,
	} {
		synctest.Test(t, func(t *testing.T) {
			st, err := store.New(store.Config{})
			assert.Equal(t, nil, err)
			checks := 0
			ctx, stop := context.WithTimeout(t.Context(), time.Hour)
			defer stop()
			keep(&Keeper{Store: st, Now: func() int64 { checks++; return 1 }}, ctx)
			assert.T(t, checks <= 1, name, checks) // one at the beginning
		})
	}
}

// One check ends all expired sessions, however many.
func TestOneLookEndsAll(t *testing.T) {
	const n = 3*maxEnding + 1
	l := newTree(t)
	for i := range n {
		l.put(t, fmt.Sprint("/ctl/sess/s", i), "")
	}
	r := l.keeper(0).sessionExpirer()
	assert.Equal(t, nil, r.readAll())
	defer r.watch.Close()
	r.clock.Now += int64(time.Hour)
	assert.Equal(t, nil, r.expireAll(t.Context()))
	left, _ := l.st.View().Stat(ctl.Sessions)
	assert.Equal(t, 0, left)
}

// A session ends after one lease, even if the store has dropped its last renewal before the member
// has read that.
func TestSessionEndsAfterDroppedRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st, err := store.New(store.Config{History: 8})
		assert.Equal(t, nil, err)
		l := &tree{st: st}
		l.put(t, ctl.Format, fmt.Sprint(store.RenewalsFormat))
		l.put(t, ctl.Lease, "6s")
		l.put(t, "/ctl/sess/s", "")
		l.put(t, "/ctl/sess/other", "")
		k := l.keeper(0)
		k.Now = func() int64 { return 1 + time.Now().UnixNano() }
		go k.Expire(t.Context())

		time.Sleep(3*time.Second + time.Millisecond)
		for _, name := range []string{"s", "other", "other"} {
			l.put(t, "/ctl/sess/"+name, "")
		}
		time.Sleep(5900 * time.Millisecond)
		_, rev := st.View().Get("/ctl/sess/s")
		assert.T(t, rev > 0, "it has ended early")
		time.Sleep(time.Second)
		_, rev = st.View().Get("/ctl/sess/s")
		assert.Equal(t, int64(store.Missing), rev)
	})
}
