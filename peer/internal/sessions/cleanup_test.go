package sessions

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lockqueue"
	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/store"
)

// tree is a store to which several members write, in virtual time.
type tree struct {
	st *store.Store

	mu     sync.Mutex
	at     int64
	failed int
}

func newTree(t *testing.T) *tree {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	return &tree{st: st}
}

func (l *tree) put(t *testing.T, path, value string) {
	m, err := store.EncodeSet(path, []byte(value), store.Clobber)
	assert.Equal(t, nil, err)
	assert.Equal(t, []error{nil}, l.apply([][]byte{m}))
}

func (l *tree) apply(writes [][]byte) []error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var errs []error
	for _, m := range writes {
		l.at++
		err := l.st.Apply([]store.Entry{{Seqn: l.at, Mutation: m}}, l.at, nil)[0]
		if err != nil {
			l.failed++
		}
		errs = append(errs, err)
	}
	return errs
}

// member is a Node whose writes take a while.
type member struct {
	tree  *tree
	delay time.Duration
	at    membership.Turn
}

func (m member) WriteAll(_ context.Context, writes [][]byte) ([]error, error) {
	time.Sleep(m.delay)
	return m.tree.apply(writes), nil
}

func (m member) WriteChecked(_ context.Context, write []byte) (int64, error) {
	time.Sleep(m.delay)
	err := m.tree.apply([][]byte{write})[0]
	return m.tree.st.View().Rev(), err
}

func (m member) Turn(context.Context) (membership.Turn, bool) { return m.at, true }

func (l *tree) keeper(delay time.Duration) *Keeper {
	return &Keeper{
		Node:  member{l, delay, membership.Turn{First: true}},
		Store: l.st,
		Log:   slog.New(slog.DiscardHandler),
		Now:   func() int64 { return 1 },
	}
}

// endedSession returns a tree in which a session that ended has left files.
func endedSession(t *testing.T, files int) *tree {
	l := newTree(t)
	for i := range files {
		l.put(t, fmt.Sprintf("/e/%05d", i), "")
		l.put(t, fmt.Sprintf("/ctl/link/e/%05d", i), "s")
	}
	l.put(t, "/ctl/gone/s", "")
	return l
}

// clear has a member delete leftovers until none is left. Its writes are applied after a delay.
func (l *tree) clear(t *testing.T, at membership.Turn, delay time.Duration) {
	c := l.keeper(delay).newCleaner()
	begun := time.Now()
	for c.hasEnded() {
		c.clock.Advance(1+int64(time.Since(begun)), int64(time.Second))
		more, err := c.cleanUp(t.Context(), at)
		assert.Equal(t, nil, err)
		if !more {
			time.Sleep(100 * time.Millisecond)
		}
	}
}

// Members that take the first one for gone, since it is slow, or that stand by, hardly get in its
// way.
func TestCleanersKeepApart(t *testing.T) {
	const files = 3000
	for _, turn := range []int64{0, 1} { // of the second member
		synctest.Test(t, func(t *testing.T) {
			l := endedSession(t, files)
			var members sync.WaitGroup
			members.Go(func() { l.clear(t, membership.Turn{First: true}, 60*time.Millisecond) })
			members.Go(func() { l.clear(t, membership.Turn{Before: turn}, 20*time.Millisecond) })
			members.Go(func() { l.clear(t, membership.Turn{Before: turn + 1}, 30*time.Millisecond) })
			members.Wait()
			t.Logf("%d files, %d failed", files, l.failed)
			assert.T(t, l.failed <= 2*maxShared, l.failed)
		})
	}
}

// Another member soon deletes the leftovers that the first one leaves, whether that one seems to
// have ended or not.
func TestCleanerStepsIn(t *testing.T) {
	for _, turn := range []int64{0, 1, 2} {
		synctest.Test(t, func(t *testing.T) {
			l := endedSession(t, 1000)
			begun := time.Now()
			l.clear(t, membership.Turn{Before: turn}, time.Millisecond)
			took := time.Since(begun)
			t.Log(turn, took)
			assert.Equal(t, 0, l.failed)
			assert.T(t, took < time.Duration(turn)*2*time.Second+time.Second, turn, took)
		})
	}
}

// Clients write files while sessions end and begin again under the same names, and the member that
// deletes files dies. Every file of a live session stays, and none of an ended one.
func TestFilesWhileSessionsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, r := newTree(t), rand.New(rand.NewPCG(1, 1))
		begun := time.Now()
		var members sync.WaitGroup
		defer members.Wait()

		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		dying, die := context.WithCancel(ctx)
		defer die()

		for i, ctx := range []context.Context{dying, ctx} {
			k := l.keeper(time.Duration(1+i) * time.Millisecond)
			k.Node = member{l, time.Millisecond, membership.Turn{First: i == 0, Before: int64(i)}}
			k.Now = func() int64 { return 1 + int64(time.Since(begun)) }
			members.Go(func() { k.CleanUp(ctx) })
		}

		commit := func(steps []store.Step) error {
			m, err := store.EncodeTxn(steps)
			assert.Equal(t, nil, err)
			return l.apply([][]byte{m})[0]
		}

		files, written, refused := make(map[string][]string), 0, 0 // the files by session, for those that live
		for i := range 20_000 {
			session, v := fmt.Sprint("s", r.IntN(30)), l.st.View()
			_, live := files[session]
			switch path := fmt.Sprint("/e/", r.IntN(1000)); {
			case r.IntN(20) > 0:
				_, rev := v.Get(path)
				err := commit(api.EphemeralSteps(path, nil, store.Missing, session))
				assert.Equal(t, live && rev == store.Missing, err == nil, err)
				if err == nil {
					files[session], written = append(files[session], path), written+1
				}
			case live:
				l.apply([][]byte{mustDelete(t, ctl.Sessions+"/"+session)})
				delete(files, session)
			case commit(api.SessionSteps(v, session, store.Missing, 0, "")) == nil:
				files[session] = nil
			default:
				refused++
			}

			time.Sleep(time.Duration(r.IntN(200)) * time.Microsecond)
			if i == 10_000 {
				die()
			}
		}

		for session, paths := range files {
			for _, path := range paths {
				_, rev := l.st.View().Get(path)
				assert.T(t, rev > 0, session, path)
			}
			l.apply([][]byte{mustDelete(t, ctl.Sessions+"/"+session)})
		}

		t.Logf("%d files written, %d sessions refused because files were left", written, refused)
		assert.T(t, written > 1000 && refused > 10, written, refused)
		time.Sleep(10 * time.Second)
		for _, dir := range []string{"/e", ctl.Links, ctl.Ended} {
			n, rev := l.st.View().Stat(dir)
			assert.T(t, rev == store.Missing, dir, n)
		}
		assert.Equal(t, 1, l.st.Sizes().Watches, "for the markers")
	})
}

func mustDelete(t *testing.T, path string) []byte {
	m, err := store.EncodeDel(path, store.Clobber)
	assert.Equal(t, nil, err)
	return m
}

func TestLeftovers(t *testing.T) {
	l := newTree(t)
	for _, session := range []string{"s", "t"} {
		for i := range 5 {
			l.put(t, fmt.Sprintf("/e/%s%d", session, i), "")
			l.put(t, fmt.Sprintf("/ctl/link/e/%s%d", session, i), session)
			l.put(t, fmt.Sprintf("/lock/%s%d", session, i), session)
		}
	}

	l.put(t, "/ctl/link/nothing", "s")
	l.put(t, "/d/x", "")
	l.put(t, "/ctl/link/d", "s") // to a directory
	l.put(t, "/lock/new", "s")
	l.put(t, "/ctl/link/lock/new", "s") // a lock that is an ephemeral file
	l.put(t, "/elsewhere", "s")
	l.put(t, "/lock/other", "s ")
	l.put(t, "/ctl/gone/s", "")
	c := l.keeper(0).newCleaner()
	rounds := 0

	for {
		v, ended := c.readEnded(maxEnding)
		assert.Equal(t, 1, len(ended))
		left, all := c.leftoversOf(v, ended, 3)
		assert.T(t, all == (len(left) < 3) || len(left) == 3, all)
		if len(left) == 0 {
			break
		}
		assert.T(t, len(left) <= 3, len(left))
		rounds++
		undone, err := c.writeLeftovers(t.Context(), left)
		assert.T(t, !undone && err == nil, err)
	}

	assert.T(t, rounds >= 4, rounds)
	assert.Equal(t, 0, l.failed)
	var rest []string
	g, _ := store.CompileGlob("/**")
	l.st.View().Walk(g, func(path string, value []byte, _ int64) bool {
		if strings.Contains(path, "s") || string(value) == "s" {
			rest = append(rest, path)
		}
		return true
	})
	assert.Equal(t, "[/ctl/gone/s /elsewhere]", fmt.Sprint(rest))
	n, _ := l.st.View().Stat("/e")
	assert.Equal(t, 5, n)
}

// The list of leftovers has no steps yet. Most steps would wait for many batches, or never be proposed.
func TestListingLeftoversAllocatesLittle(t *testing.T) {
	const files = 1000
	c := endedSession(t, files).keeper(0).newCleaner()
	v, ended := c.readEnded(maxEnding)
	allocs := testing.AllocsPerRun(3, func() {
		left, _ := c.leftoversOf(v, ended, maxLeftovers)
		assert.T(t, len(left) == files)
	})
	assert.T(t, allocs < files/20, allocs)
}

// A member that acts on an old view does not undo later changes of a session or a file.
func TestLateDeletions(t *testing.T) {
	l := newTree(t)
	l.put(t, "/ctl/sess/s", "")
	l.put(t, "/ctl/sess/t", "")
	l.put(t, "/e", "")
	l.put(t, "/ctl/link/e", "s")
	l.put(t, "/ctl/gone/s", "")
	_, rev := l.st.View().Get("/ctl/sess/s")
	sessions := liveSessions{l.keeper(0), newTable(), new(grace)}
	sessions.noteRenewal("s", newLife(rev, 0))
	c := l.keeper(0).newCleaner()
	v, ended := c.readEnded(maxEnding)
	left, _ := c.leftoversOf(v, ended, maxEnding)
	assert.Equal(t, 1, len(left))

	l.put(t, "/ctl/sess/s", "")  // it is renewed
	l.put(t, "/ctl/link/e", "t") // and this file belongs to another session now
	_, err := sessions.expireBatch(t.Context(), membership.Turn{First: true}, sample{v, int64(time.Hour)})
	assert.Equal(t, nil, err)
	assert.Equal(t, 1, l.failed, "it has tried")
	undone, err := c.writeLeftovers(t.Context(), left)
	assert.T(t, undone && err == nil, err)
	for _, path := range []string{"/ctl/sess/s", "/e"} {
		_, rev := l.st.View().Get(path)
		assert.T(t, rev > 0, path)
	}
}

func TestLocksOfRevokedSessionGetTTL(t *testing.T) {
	for _, isRevoked := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l := newTree(t)
			l.put(t, ctl.Sessions+"/s", "")
			l.put(t, "/lock/of-2011", "s")
			for _, file := range []string{"/jobs/s-1", "/lock/s-2", "/online/a"} {
				l.put(t, file, "s")
				l.put(t, ctl.Links+file, "s")
			}
			steps := []store.Step{{Kind: store.Del, Path: ctl.Sessions + "/s", Rev: store.Clobber}}
			want := ""
			if isRevoked {
				steps, want = append(steps, lockqueue.Revocation{Session: "s", Lease: 16 * time.Second}.Step()), "for 16s"
			}
			end, err := store.EncodeTxn(steps)
			assert.Equal(t, nil, err)
			assert.Equal(t, []error{nil}, l.apply([][]byte{end}))
			endRev := l.st.View().Rev()

			l.clear(t, membership.Turn{First: true}, 0)
			v := l.st.View()
			for _, lock := range []string{"/jobs/s-1", "/lock/s-2", "/lock/of-2011"} {
				_, rev := v.Get(lock)
				ttl, _ := v.Get(ctl.Links + lock)
				assert.Equal(t, []any{isRevoked, want}, []any{rev > 0 && rev < endRev, string(ttl)}, lock)
			}
			for _, gone := range []string{"/online/a", ctl.SessionLease("s")} {
				_, rev := v.Get(gone)
				assert.Equal(t, int64(store.Missing), rev, gone)
			}
		})
	}
}
