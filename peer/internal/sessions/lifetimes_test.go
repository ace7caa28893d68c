package sessions

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/store"
)

// A file with a lifetime is deleted when its last write is one lifetime ago, or at most
// 1/checksPerLife of a lifetime later. Any write renews it. A file without a link stays.
func TestLifetimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTree(t)
		k := l.keeper(time.Millisecond)
		k.Now = func() int64 { return 1 + time.Now().UnixNano() }
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		done := make(chan struct{})
		go func() { defer close(done); k.ExpireFiles(ctx) }()

		r := rand.New(rand.NewPCG(1, 1))
		lives := map[string]time.Duration{}
		last := map[string]time.Time{}
		for i := range 40 {
			path := fmt.Sprint("/f/", i)
			lives[path], last[path] = time.Duration(1+r.IntN(100))*time.Second, time.Now()
			l.put(t, path, "")
			l.put(t, "/ctl/link"+path, fmt.Sprint("for ", lives[path]))
		}
		l.put(t, "/stays", "")
		l.put(t, "/ctl/link/nothing", "for 2s")
		l.put(t, "/ctl/link/stays", "session")
		expired := 0
		for i := range 5000 {
			time.Sleep(100 * time.Millisecond)
			for path, life := range lives {
				_, rev := l.st.View().Get(path)
				age := time.Since(last[path])
				if rev == store.Missing {
					assert.T(t, age >= life, path, age, life)
					delete(lives, path)
					expired++
					continue
				}
				assert.T(t, age <= life+life/checksPerLife+time.Second, path, age, life)
				if i < 2500 && r.IntN(200) == 0 {
					l.put(t, path, "again")
					last[path] = time.Now()
				}
			}
		}
		assert.Equal(t, 40, expired)
		_, rev := l.st.View().Get("/stays")
		assert.T(t, rev > 0)
		links, _ := l.st.View().Stat("/ctl/link")
		assert.Equal(t, 1, links)
		stop()
		<-done
	})
}

// busyFor returns after a while in some cases, as on a busy machine.
func busyFor(most time.Duration, r *rand.Rand) {
	if r.IntN(4) == 0 {
		time.Sleep(time.Duration(r.Int64N(int64(most))))
	}
}

// slowTurn is a member on a busy machine.
type slowTurn struct {
	member
	r *rand.Rand
}

func (m slowTurn) Turn(context.Context) (membership.Turn, bool) {
	busyFor(900*time.Millisecond, m.r)
	return m.at, true
}

// A file that is written while a member waits for its turn, or reads the clock, has a whole
// lifetime from then on, and so does a session.
func TestLifetimesOnBusyMachine(t *testing.T) {
	for path, keep := range map[string]func(*Keeper, context.Context){
		"/f":          (*Keeper).ExpireFiles,
		"/ctl/sess/s": (*Keeper).Expire,
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newTree(t)
			l.put(t, ctl.Lease, "1s")
			l.put(t, ctl.LeaseHistory, "1s")
			l.put(t, "/ctl/link/f", "for 1s")
			k := l.keeper(0)
			k.Node = slowTurn{k.Node.(member), rand.New(rand.NewPCG(1, 2))}
			pause := rand.New(rand.NewPCG(1, 4))
			k.Now = func() int64 {
				now := 1 + time.Now().UnixNano()
				busyFor(300*time.Millisecond, pause)
				return now
			}

			ctx, stop := context.WithCancel(t.Context())
			done := make(chan struct{})
			go func() { defer close(done); keep(k, ctx) }()
			r := rand.New(rand.NewPCG(1, 3))
			ended := 0
			for range 500 {
				l.put(t, path, "")
				if _, rev := l.st.View().Get("/ctl/link/f"); rev == store.Missing {
					l.put(t, "/ctl/link/f", "for 1s")
				}
				time.Sleep(min(time.Duration(r.Int64N(int64(2*time.Second))), 999*time.Millisecond))
				_, rev := l.st.View().Get(path)
				assert.T(t, rev > 0, path, "it ended before its lifetime")
				if r.IntN(10) == 0 {
					time.Sleep(10 * time.Second)
					if _, rev := l.st.View().Get(path); rev == store.Missing {
						ended++
					}
				}
			}
			assert.T(t, ended > 10, path, ended)
			stop()
			<-done
		})
	}
}

// A member that stands by deletes a file only if the first one does not.
func TestLifetimeStandby(t *testing.T) {
	f := &limitedFile{lifetime: 16, rev: unknownRev}
	assert.T(t, !f.isOver(100, 7, 0, 4, 0))
	assert.Equal(t, int64(101), f.next)
	assert.T(t, !f.isOver(119, 7, 0, 4, 0))
	assert.Equal(t, int64(120), f.next)
	assert.T(t, f.isOver(120, 7, 0, 4, 0))
	assert.T(t, !f.isOver(121, 8, 0, 4, 0), "it was written")
}

// The memory for files depends on their number, and not on how often each was written with its
// lifetime.
func TestWritesWithLifetimeTakeNoRoom(t *testing.T) {
	table := newFileTable()
	for now := range int64(10_000) {
		table.add("/a", int64(ctl.MaxLifetime), now)
		for f := table.nextDue(now); f != nil; f = table.nextDue(now) {
			assert.T(t, !f.isOver(now, now+1, 0, 0, 0))
			table.reschedule(f)
		}
		assert.Equal(t, 1, len(table.queue))
	}
	table.remove("/a")
	table.remove("/a")
	assert.Equal(t, 0, len(table.queue)+len(table.files))
}

// Without files with a lifetime no check runs.
func TestNoLifetimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, checks := newTree(t), 0
		l.put(t, "/ctl/link/a", "session")
		k := l.keeper(0)
		k.Now = func() int64 { checks++; return 1 }
		ctx, stop := context.WithTimeout(t.Context(), time.Hour)
		defer stop()
		k.ExpireFiles(ctx)
		assert.T(t, checks <= 1, checks)
	})
}

func TestLongestLeaseDoesNotOverflow(t *testing.T) {
	f, now := &limitedFile{lifetime: int64(ctl.MaxSessionLifetime)}, int64(10*ctl.MaxLifetime)
	assert.T(t, !f.isOver(now, 1, 0, 0, 0) && f.next > now, f)
}

// The links of locks do not wake a member one by one. It sleeps again when they stop, and still finds the
// next TTL.
func TestLinksAreCheckedInBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTree(t)
		var samples atomic.Int64
		k := l.keeper(0)
		k.Now = func() int64 { samples.Add(1); return time.Now().UnixNano() }
		go k.ExpireFiles(t.Context())
		for range 1000 {
			l.put(t, ctl.Links+"/lock/a", "session")
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Second)
		busy := samples.Load()
		assert.T(t, busy < 50, busy)
		time.Sleep(time.Minute)
		assert.Equal(t, busy, samples.Load())

		l.put(t, ctl.Links+"/lock/a", "session")
		synctest.Wait()
		l.put(t, "/f", "")
		l.put(t, ctl.Links+"/f", "for 2s")
		time.Sleep(2*time.Second + 3*checkInterval)
		assert.T(t, !l.has("/f"))
	})
}
