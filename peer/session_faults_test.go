package peer

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// together runs f for 0 to n-1, many at a time.
func together(t *testing.T, n int, f func(i int) error) {
	t.Helper()
	slots, errs := make(chan struct{}, 200), make(chan error, n)
	for i := range n {
		slots <- struct{}{}
		go func() { errs <- f(i); <-slots }()
	}
	for range n {
		assert.Equal(t, nil, <-errs)
	}
}

// ephemeralCluster starts members with n ephemeral files, of which file names the i-th. If
// linksOnly is set, only their links exist. It restores them, which costs a part of writing them.
func ephemeralCluster(t *testing.T, members, n int, linksOnly bool, file func(int) (path, owner string)) []*running {
	t.Helper()
	files := func(yield func(store.File, error) bool) {
		more := yield(store.File{Path: ctl.Format, Value: []byte(ctl.FormatText(store.Format, store.Format))}, nil)
		for i := 0; more && i < n; i++ {
			path, session := file(i)
			more = yield(store.File{Path: ctl.Links + path, Value: []byte(session)}, nil) &&
				(linksOnly || yield(store.File{Path: path}, nil))
		}
	}

	return cluster(t, members, func(attach ...string) Config {
		cfg := testConfig(attach...)
		if len(attach) == 0 {
			cfg.Restore = &Restore{Rev: 1000, Files: files}
		}
		return cfg
	})
}

// Many sessions that fall silent at once end after one session time, and not lot by lot. The time
// in which the members end some of them does not count as a pause. If there is a single member, no
// other can act for it.
func TestManySessionsExpireAtOnce(t *testing.T) {
	testenv.SkipIfShort(t)
	for _, members := range []int{1, 3} {
		t.Run(fmt.Sprint(members), func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) { expireMany(t, members) })
		})
	}
}

func expireMany(t *testing.T, members int) {
	const lease, n, files = 2 * time.Second, 700, 20 / slowdown
	nodes := ephemeralCluster(t, members, n*files, false, func(i int) (path, session string) {
		session = fmt.Sprint("s", i/files)
		return fmt.Sprintf("/e/%s/%d", session, i%files), session
	})
	c := nodes[0].dial(t)
	setLease(t, c, lease)
	assert.T(t, here(nodes[0], "/e/s0/0"))

	together(t, n, func(i int) error { // as CHECKINs do
		_, err := c.Set(t.Context(), fmt.Sprint("/ctl/sess/s", i), client.Clobber, nil)
		return err
	})

	begun, left := time.Now(), n
	poll.Until(t, "all have ended", func() bool {
		if now, _ := nodes[0].Store.View().Stat("/ctl/sess"); now < left {
			left = now
			t.Log(left, "left after", time.Since(begun).Round(time.Millisecond))
		}
		return left == 0
	})

	took := time.Since(begun)
	poll.Until(t, "all is cleared", func() bool { return !here(nodes[0], "/ctl/gone") && !here(nodes[0], "/e") })
	t.Logf("ended after %v, cleared after %v", took, time.Since(begun))
	assert.T(t, took < 3*lease, took)
}

// A silent session ends, too, in a cluster with many ephemeral files in which other sessions end
// all the time. To clear away what those left takes a while; that is no sleep.
func TestExpiryWhileClearing(t *testing.T) {
	const lease, links = proto.MinLease, 400_000 / slowdown
	nodes := ephemeralCluster(t, 1, links, true, func(i int) (path, session string) {
		return fmt.Sprintf("/workers/%03d/%04d", i/1000, i%1000), "somebody"
	})
	c := nodes[0].dial(t)
	setLease(t, c, lease)
	assert.T(t, here(nodes[0], "/ctl/link/workers/000/0999"))

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ends := 0
	var busy sync.WaitGroup
	busy.Go(func() {
		for ctx.Err() == nil {
			if c.Checkin(ctx, "other", client.Missing) == nil {
				c.Del(ctx, "/ctl/sess/other", client.Clobber)
				ends++
			}
			time.Sleep(5 * time.Millisecond)
		}
	})

	assert.Equal(t, nil, nodes[0].dial(t).Checkin(t.Context(), "silent", client.Missing))
	begun := time.Now()
	poll.Until(t, "the silent session ends", func() bool { return !here(nodes[0], "/ctl/sess/silent") })
	took := time.Since(begun)
	stop()
	busy.Wait()
	t.Logf("it took %v, in which %d other sessions ended", took, ends)
}

// A short history ends the members' own watches of the sessions; that must not keep silent sessions
// alive.
func TestShortHistoryExpiresSessions(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const lease = 2 * time.Second
		nodes := cluster(t, 1, func(attach ...string) Config {
			cfg := testConfig(attach...)
			cfg.History = 20
			return cfg
		})

		c := nodes[0].dial(t)
		_, err := c.Set(t.Context(), ctl.Lease, store.Clobber, []byte(lease.String()))
		assert.Equal(t, nil, err)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()

		var busy sync.WaitGroup
		for i := range 30 {
			busy.Go(func() { // a session that is well, and is prolonged now and then; other writes
				name := fmt.Sprint("s", i)
				c.Checkin(ctx, name, client.Missing)
				for ctx.Err() == nil {
					c.Set(ctx, "/ctl/sess/"+name, client.Clobber, []byte("0"))
					for range 3 {
						c.Set(ctx, "/x", client.Clobber, nil)
					}
					time.Sleep(20 * time.Millisecond)
				}
			})
		}

		assert.Equal(t, nil, c.Checkin(t.Context(), "silent", client.Missing))
		begun := time.Now()
		poll.Until(t, "the silent session ends", func() bool { return !here(nodes[0], "/ctl/sess/silent") })
		took := time.Since(begun)
		stop()
		busy.Wait()
		t.Logf("it took %v", took)
	})
}

// A client that checks in again on each answer, as the protocol says, keeps its session when the
// session time becomes shorter.
func TestShorterLeaseLosesNobody(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 1, testConfig) // 6 s
		c := nodes[0].dial(t)
		assert.Equal(t, nil, c.Checkin(t.Context(), "s", client.Missing))
		ctx, stop := context.WithCancel(t.Context())
		lost := make(chan error, 1)
		go func() { lost <- alive(ctx, c, "s") }()
		poll.Until(t, "it is prolonged", func() bool { return nodes[0].file("/ctl/sess/s") != "" })
		time.Sleep(100 * time.Millisecond)
		_, err := c.Set(t.Context(), ctl.Lease, store.Clobber, []byte("1s"))
		assert.Equal(t, nil, err)
		select {
		case err := <-lost:
			t.Fatal("lost:", err)
		case <-time.After(4 * time.Second):
		}
		stop()
		assert.Equal(t, nil, <-lost)
	})
}

// A directory under /ctl/sess is not a session. Deleting a file in it must not block a name.
func TestDirectoryOfSessionsBlocksNoName(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := leased(t, 1, 300*time.Millisecond)
		c := nodes[0].dial(t)
		nodes[0].writeUnchecked(t, "/ctl/sess/a/b", "") // as in a tree that release 1.9.0 has stored
		assert.Equal(t, nil, c.Del(t.Context(), "/ctl/sess/a/b", client.Clobber))
		poll.Until(t, "the name a is free", func() bool { return !here(nodes[0], "/ctl/gone/a") })
	})
}

// While one member deletes leftovers, the others do not. They would only add writes that fail, and
// each of those takes a revision and a place in the history.
func TestOneMemberClears(t *testing.T) { virtual.Run(t, oneMemberClears) }

func oneMemberClears(t *testing.T) {
	const files = 20_000 / slowdown
	nodes := ephemeralCluster(t, 3, files, false, func(i int) (path, session string) {
		return fmt.Sprintf("/e/%02d/%03d", i/500, i%500), "s"
	})
	c := nodes[0].dial(t)
	assert.T(t, here(nodes[0], "/e/00/000"))

	_, err := c.Set(t.Context(), "/ctl/sess/s", client.Missing, nil)
	assert.Equal(t, nil, err)
	g, err := store.CompileGlob("/ctl/err")
	assert.Equal(t, nil, err)
	w, err := nodes[0].Store.Watch(g, 0)
	assert.Equal(t, nil, err)
	defer w.Close()

	assert.Equal(t, nil, c.Del(t.Context(), "/ctl/sess/s", client.Clobber))
	failed := 0
	poll.Until(t, "it is cleared", func() bool {
		events, err := w.Next(nil, 1<<20)
		assert.Equal(t, nil, err)
		failed += len(events)
		return !here(nodes[0], "/ctl/gone")
	})
	assert.Equal(t, 0, failed)
	assert.T(t, !here(nodes[0], "/e"))
}

// The note of a session's end stays until all files of the session are deleted, even if a client
// tied the note to the session.
func TestNoteOutlivesWhatIsLeft(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 1, testConfig)
		c := nodes[0].dial(t)
		assert.Equal(t, nil, c.Checkin(t.Context(), "s", client.Missing))
		together(t, 1000, func(i int) error {
			_, err := c.SetEphemeral(t.Context(), fmt.Sprint("/e/", i), client.Missing, nil, "s")
			return err
		})
		if _, err := c.Set(t.Context(), "/ctl/link/ctl/gone/s", client.Missing, []byte("s")); err != nil {
			return // it is refused
		}
		assert.Equal(t, nil, c.Del(t.Context(), "/ctl/sess/s", client.Clobber))
		poll.Until(t, "the note is gone", func() bool { return !here(nodes[0], "/ctl/gone/s") })
		n, _ := nodes[0].Store.View().Stat("/e")
		assert.Equal(t, 0, n)
	})
}

// A client can give the members' own files to a session, or a lifetime. They stay, and all others
// end as usual.
func TestMembersFilesHaveNoEnd(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 1, testConfig)
		c := nodes[0].dial(t)
		assert.Equal(t, nil, c.Checkin(t.Context(), "s", client.Missing))
		for path, value := range map[string]string{
			"/a":                             "",
			"/b":                             "",
			"/ctl/link/a":                    "s",
			"/ctl/link/b":                    "for 1s",
			"/ctl/link/ctl/id":               "s",
			"/ctl/link/ctl/format":           "for 1s",
			ctl.Durable:                      "false",
			"/ctl/link/ctl/recovery/durable": "s",
		} {
			nodes[0].writeUnchecked(t, path, value) // A tree of release 1.9.0 can have these links.
		}

		assert.Equal(t, nil, c.Del(t.Context(), "/ctl/sess/s", client.Clobber))
		poll.Until(t, "the others are gone", func() bool {
			return !here(nodes[0], "/ctl/gone") && !here(nodes[0], "/ctl/link") && !here(nodes[0], "/a") &&
				!here(nodes[0], "/b")
		})
		assert.T(t, here(nodes[0], ctl.ID) && here(nodes[0], ctl.Format) && here(nodes[0], ctl.Durable))
	})
}

// A session that begins again after a restart of its whole lease is not taken for silent: what a
// member saw of an earlier session of that name does not count.
func TestNewSessionOfOldName(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const lease = 400 * time.Millisecond
		nodes := leased(t, 3, lease)
		c := nodes[1].dial(t)
		for i := range 30 {
			var begun time.Time // before the session
			poll.Until(t, "the name is free", func() bool {
				begun = time.Now()
				return c.Checkin(t.Context(), "s", client.Missing) == nil
			})
			time.Sleep(lease * time.Duration(i%10) / 12)
			lives := here(nodes[1], "/ctl/sess/s")
			if time.Since(begun) < lease {
				assert.T(t, lives, i)
			}
			assert.Equal(t, nil, c.Del(t.Context(), "/ctl/sess/s", client.Clobber))
		}
	})
}

// Sessions that are renewed all the time, through any member that runs, outlive members that stop
// and continue.
func TestStoppedMembersExpireNobody(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const lease, n = 500 * time.Millisecond, 20
		nodes := leased(t, 3, lease)
		g, err := store.CompileGlob("/ctl/gone/*")
		assert.Equal(t, nil, err)
		w, err := nodes[0].Store.Watch(g, 0)
		assert.Equal(t, nil, err)
		defer w.Close()

		ctx, stop := context.WithCancel(t.Context())
		var busy sync.WaitGroup
		for _, r := range nodes {
			for i := range n {
				busy.Go(func() {
					for ctx.Err() == nil {
						one, end := context.WithTimeout(ctx, 150*time.Millisecond)
						r.node.Write(one, mustSet(t, fmt.Sprint("/ctl/sess/s", i), ""))
						end()
						time.Sleep(50 * time.Millisecond)
					}
				})
			}
		}

		for i := range 12 {
			resume := pauseLoops(t, nodes[i%3])
			time.Sleep(lease / 4 * time.Duration(1+i%7))
			resume()
			time.Sleep(lease / 5 * time.Duration(1+i%4))
		}

		stop()
		busy.Wait()
		events, err := w.Next(nil, 1<<20)
		assert.Equal(t, nil, err)
		assert.Equal(t, 0, len(events), fmt.Sprint(events))
	})
}

// After all members slept, or no two of them heard each other, a session lives on, though nothing
// of its client's is on its way. Of the sleep two looks may count, a quarter of the lease each: one
// that fell into it, and the one after it.
func TestSessionOutlivesSleep(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const lease = 1200 * time.Millisecond
		for _, stopped := range []int{2, 3} {
			nodes := leased(t, 3, lease)
			begun := time.Now()
			assert.Equal(t, nil, nodes[0].dial(t).Checkin(t.Context(), "s", client.Missing))
			for _, r := range nodes {
				poll.Until(t, "all have it", func() bool { return here(r, "/ctl/sess/s") })
			}
			resume := pauseLoops(t, nodes[:stopped]...)
			slept := time.Now()
			time.Sleep(2 * lease)
			woke := time.Now()
			resume()
			poll.Until(t, "the session ends", func() bool { return !here(nodes[1], "/ctl/sess/s") })
			awake := time.Since(woke) + slept.Sub(begun)
			t.Logf("%d stopped: it ended %v after they woke, awake for %v", stopped, time.Since(woke), awake)
			assert.T(t, awake >= lease/2, stopped, awake)
		}
	})
}
