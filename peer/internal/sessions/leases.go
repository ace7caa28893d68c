package sessions

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/leases"
	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// table holds the time at which this node saw each session renewed, by the clock of its expirer. Expiry
// depends on no other clock, not even on the deadline in the session's file, which is for people to
// read.
type table struct {
	lives map[string]life
	queue []renewal // sorted by time; only a session's last entry is valid
}

// life is the latest renewal of a session.
type life struct {
	rev int64 // the revision of the session's file
	silence
}

func newLife(rev, seen int64) life { return life{rev, silence{seen: seen}} }

type renewal struct {
	name string
	life
}

func newTable() *table { return &table{lives: make(map[string]life)} }

// noteRenewal adds a session that was created or renewed.
func (s *table) noteRenewal(name string, l life) {
	s.lives[name] = l
	s.queue = append(s.queue, renewal{name, l})
	if len(s.queue) > 2*len(s.lives)+maxOutdated {
		s.queue = slices.DeleteFunc(s.queue, s.isOutdated)
	}
}

// maxOutdated is how many outdated renewals are kept in addition to the number of sessions.
const maxOutdated = 1024

func (s *table) isOutdated(at renewal) bool { return s.lives[at.name] != at.life }

// replaceAll replaces the table's sessions by those in found. A known session whose revision is
// unchanged keeps its renewal time.
func (s *table) replaceAll(found []renewal) {
	known := s.lives
	s.lives, s.queue = make(map[string]life), s.queue[:0]
	for i, at := range found {
		if l, ok := known[at.name]; ok && l.rev == at.rev {
			found[i].life = l
		}
	}
	slices.SortStableFunc(found, func(a, b renewal) int { return cmp.Compare(a.seen, b.seen) })
	for _, at := range found {
		s.noteRenewal(at.name, at.life)
	}
}

// remove removes a session that has ended.
func (s *table) remove(name string) { delete(s.lives, name) }

func (s *table) noteOutage(now int64, leaseAt func(rev int64) int64) {
	s.queue = slices.DeleteFunc(s.queue, s.isOutdated)
	for i := range s.queue {
		at := &s.queue[i]
		at.noteOutage(now, leaseAt(at.rev))
		s.lives[at.name] = at.life
	}
}

// listExpired returns the sessions that were not renewed for their lease plus grace, limited to the
// number most. present is the current lease. leaseAt returns the lease of a session that was renewed at
// a revision, which is at least present. Expired sessions stay in the table until they are removed or
// renewed, since a deletion can be lost while there is no quorum.
func (s *table) listExpired(now, present, grace int64, leaseAt func(rev int64) int64, most int) (over []renewal) {
	var kept []renewal
	n := 0
	for ; n < len(s.queue) && len(over) < most; n++ {
		at := s.queue[n]
		if s.isOutdated(at) {
			continue
		}
		if now-at.seen < present+grace {
			break
		}
		kept = append(kept, at)
		// The session may still have an earlier, longer lease, or an outage may have restarted its lease.
		if at.timeLeft(now, leaseAt(at.rev), grace) <= 0 {
			over = append(over, at)
		}
	}

	s.queue = s.queue[n-copy(s.queue[n-len(kept):], kept):]
	return over
}

// liveSessions is the set of all sessions that use the cluster-wide lease.
type liveSessions struct {
	*Keeper
	*table
	grace *grace
}

// Expire ends sessions with the cluster-wide lease that were not renewed, until ctx ends. ExpireFiles
// ends sessions with a lease of their own.
func (k *Keeper) Expire(ctx context.Context) { k.sessionExpirer().run(ctx) }

func (k *Keeper) sessionExpirer() *expirer {
	g := new(grace)
	all := liveSessions{k, newTable(), g}
	return &expirer{Keeper: k, all: all, grace: g, name: "sessions", glob: ctl.Sessions + "/*"}
}

func (s liveSessions) isEmpty() bool { return len(s.lives) == 0 }

func (s liveSessions) restoreLeases(seen sample, _ bool) {
	history := leases.Read(seen.v)
	s.noteOutage(seen.now, func(rev int64) int64 { return int64(history.At(rev)) })
}

func (s liveSessions) pace() (pause, most time.Duration) {
	return checkPause(s.Store), api.Lease(s.Store.View()) / 4
}

// checkPause returns the time between two checks of sessions, which is a small fraction of the session
// lease.
func checkPause(st *store.Store) time.Duration {
	return min(max(api.Lease(st.View())/20, 10*time.Millisecond), 100*time.Millisecond)
}

// readAll reads all sessions from the tree. A known session whose revision is unchanged keeps its
// renewal time.
func (s liveSessions) readAll(seen sample, sessions store.Glob) {
	var found []renewal
	seen.v.Walk(sessions, func(path string, _ []byte, rev int64) bool {
		if name := strings.TrimPrefix(path, ctl.Sessions+"/"); !hasOwnLease(seen.v, name) {
			found = append(found, renewal{name, newLife(rev, seen.now)})
		}
		return true
	})
	s.replaceAll(found)
}

func (s liveSessions) applyEvents(events []store.Event, now int64) {
	lease := int64(api.Lease(s.Store.View()))
	for _, ev := range events {
		name := strings.TrimPrefix(ev.Path, ctl.Sessions+"/")
		if ev.Del || hasOwnLease(s.Store.View(), name) {
			s.remove(name)
			continue
		}
		before, ok := s.lives[name]
		if ok {
			s.grace.noteRenewal(now, before.seen, lease)
		}
		s.noteRenewal(name, newLife(ev.Seqn, now))
	}
}

// hasOwnLease reports whether a session has a lease of its own. Then its file has a TTL, and ExpireFiles
// ends it.
func hasOwnLease(v store.View, session string) bool {
	_, rev := v.Stat(ctl.SessionLease(session))
	return rev > 0
}

// expireBatch ends sessions that were not renewed for their lease. A standby member waits longer. A
// session that was renewed after all is not deleted, because its file has another revision.
func (s liveSessions) expireBatch(ctx context.Context, at membership.Turn, seen sample) (more bool, err error) {
	history, present := leases.Read(seen.v), int64(api.Lease(seen.v))
	standby := at.Delay(present)
	leaseAt := func(rev int64) int64 { return int64(history.At(rev)) + standby }
	over := s.listExpired(seen.now, present+standby, s.grace.extraTime(seen.now, present), leaseAt, maxEnding)
	var due []deletion
	for _, o := range over {
		due = append(due, deletion{{Kind: store.Del, Path: ctl.Sessions + "/" + o.name, Rev: o.rev}})
	}

	results, err := s.deleteAll(ctx, due)
	if err != nil {
		return false, err
	}

	for i, err := range results {
		if err == nil {
			s.remove(over[i].name)
			s.Log.Info("a session expired", "session", over[i].name)
		} else if !errors.Is(err, store.ErrRevMismatch) {
			return false, err
		}
	}
	return len(over) == maxEnding, nil
}

// tidyRetry is the time between two attempts to write ctl.LeaseHistory, and between two checks of
// whether it is this member's turn to do so.
const tidyRetry = time.Second

// changeChecks is how many checks TidyLeases waits before it corrects a history that announces a longer
// lease than ctl.Lease. A change of the lease that is in progress finishes sooner.
const changeChecks = 15

// TidyLeases keeps the history of the leases correct and short, until ctx ends: see leases.Tidy. The
// first healthy member does so. The others stand by, in case it cannot.
func (k *Keeper) TidyLeases(ctx context.Context) {
	waited := int64(0) // number of checks in which this member has put off the write
	wait.Loop(ctx, k.Log, k.Store, ctl.Lease+"*", func() time.Duration {
		v := k.Store.View()
		h := leases.Read(v)
		if h.IsTidy() {
			waited = 0
			return 0
		}

		steps := leases.Tidy(v, oldestRenewal(v))
		if steps == nil { // a session still has an earlier lease
			waited = 0
			return max(h.Longest()/4, tidyRetry)
		}

		most := int64(0)
		if h.IsAhead() {
			most = changeChecks
		}
		if at, ok := k.Node.Turn(ctx); !ok || most+at.Before > waited {
			waited++
			return tidyRetry
		}

		k.Wall.AddTime(v, steps)
		m, err := store.EncodeTxn(steps)
		if err == nil {
			_, err = k.Node.WriteChecked(ctx, m)
		}
		if err != nil {
			k.Log.Debug("the history of the leases stays for now", "err", err)
		}
		return tidyRetry
	})
}

// oldestRenewal returns the lowest revision of all sessions that have the lease of the cluster.
func oldestRenewal(v store.View) int64 {
	oldest := int64(math.MaxInt64)
	for name := range registry.Names(v, ctl.Sessions) {
		if _, rev := v.Get(ctl.Sessions + "/" + name); rev > 0 && rev < oldest && !hasOwnLease(v, name) {
			oldest = rev
		}
	}
	return oldest
}
