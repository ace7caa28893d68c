package peer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// leased starts members with a lease for sessions.
func leased(t *testing.T, n int, lease time.Duration) []*running {
	t.Helper()
	nodes := cluster(t, n, testConfig)
	setLease(t, nodes[0].dial(t), lease)
	return nodes
}

func setLease(t *testing.T, c *client.Client, lease time.Duration) {
	t.Helper()
	_, err := c.Set(t.Context(), ctl.Lease, store.Clobber, []byte(lease.String()))
	assert.Equal(t, nil, err)
}

// alive renews a session through any node that answers until the context ends. It does so on each
// answer, as a client of 2011 does. The error says why the session was lost.
func alive(ctx context.Context, c *client.Client, name string) error {
	for {
		if err := c.Checkin(ctx, name, client.Clobber); ctx.Err() != nil {
			return nil
		} else if err != nil {
			return err
		}
	}
}

func here(r *running, path string) bool {
	_, rev := r.Store.View().Get(path)
	return rev != store.Missing
}

// The sessions are made under a long lease, which both keep until they are prolonged: so it does
// not matter how long that takes. Then one is prolonged all the time, and the other one once.
//
// Promise: unrenewed-session-ends
func TestSessionExpires(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const lease = 1500 * time.Millisecond
		nodes := leased(t, 3, time.Hour)
		c := nodes[1].dial(t)
		for _, name := range []string{"kept", "left"} {
			assert.Equal(t, nil, c.Checkin(t.Context(), name, client.Missing))
			for i := range 300 {
				_, err := c.SetEphemeral(t.Context(), fmt.Sprintf("/e/%s/%d", name, i), client.Missing, nil, name)
				assert.Equal(t, nil, err)
			}
			_, err := c.Set(t.Context(), "/lock/"+name, client.Missing, []byte(name))
			assert.Equal(t, nil, err)
		}

		_, err := c.Set(t.Context(), ctl.Lease, client.Clobber, []byte(lease.String()))
		assert.Equal(t, nil, err)
		ctx, stop := context.WithCancel(t.Context())
		var busy sync.WaitGroup
		defer busy.Wait()
		defer stop()

		busy.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				c.Set(ctx, "/ctl/sess/kept", client.Clobber, nil)
			}
		})

		begun := time.Now()
		assert.Equal(t, nil, c.Checkin(t.Context(), "left", client.Clobber))
		poll.Until(t, "the session ends", func() bool { return !here(nodes[2], "/ctl/sess/left") })
		took := time.Since(begun)
		assert.T(t, took >= lease, took)
		poll.Until(t, "what it left goes", func() bool { return !here(nodes[2], "/ctl/gone") })
		t.Logf("ended %v after it was prolonged, cleared after %v", took, time.Since(begun))
		v := nodes[2].Store.View()
		for path, want := range map[string]int{"/e": 1, "/e/kept": 300, "/lock": 1, "/ctl/link/e": 1, "/ctl/sess": 1} {
			n, _ := v.Stat(path)
			assert.Equal(t, want, n, path)
		}
	})
}

// Another member continues a cleanup that one member began.
//
// Promise: session-files-are-deleted
func TestMemberDiesWhileClearing(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 3, testConfig)
		c := nodes[1].dial(t)
		assert.Equal(t, nil, c.Checkin(t.Context(), "s", client.Missing))
		const files = 2000
		errs := make(chan error, files)
		for i := range files {
			go func() {
				_, err := c.SetEphemeral(t.Context(), fmt.Sprintf("/e/%d", i), client.Missing, nil, "s")
				errs <- err
			}()
		}

		for range files {
			assert.Equal(t, nil, <-errs)
		}
		assert.Equal(t, nil, c.Del(t.Context(), "/ctl/sess/s", store.Clobber))
		first := nodes[0]
		for _, r := range nodes {
			if r.ID < first.ID {
				first = r
			}
		}

		poll.Until(t, "it is begun", func() bool {
			n, _ := nodes[1].Store.View().Stat("/e")
			return n < files
		})

		first.kill(t)
		for _, r := range nodes {
			if r != first {
				poll.Until(t, "it is ended", func() bool {
					return !here(r, "/e") && !here(r, "/ctl/gone") && !here(r, "/ctl/link")
				})
			}
		}
	})
}

// While there is no majority nothing can be prolonged, so nothing expires, and neither right after.
//
// Promise: no-expiry-without-quorum
func TestNoMajorityExpiresNobody(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const lease = 800 * time.Millisecond
		nodes := leased(t, 3, lease)
		c, err := client.Config{DialContext: virtual.Dialer(t)}.Dial(t.Context(), nodes[0].Started.Addr)
		assert.Equal(t, nil, err)
		defer c.Close()

		assert.Equal(t, nil, c.Checkin(t.Context(), "s", client.Missing))
		ctx, stop := context.WithCancel(t.Context())
		lost := make(chan error, 1)
		go func() { lost <- alive(ctx, c, "s") }()
		resume := pauseLoops(t, nodes[1:]...)
		time.Sleep(lease / 4)
		_, before := nodes[0].Store.View().Get("/ctl/sess/s")
		time.Sleep(3 * lease)
		_, after := nodes[0].Store.View().Get("/ctl/sess/s")
		assert.Equal(t, before, after, "nothing can be prolonged")
		resume()
		time.Sleep(3 * lease)

		for _, r := range nodes {
			assert.T(t, here(r, "/ctl/sess/s"))
		}
		stop()
		if err := <-lost; err != nil && !errors.Is(err, client.ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		poll.Until(t, "the session expires without renewals", func() bool { return !here(nodes[0], "/ctl/sess/s") })
	})
}

// A client that can reach any node keeps its session, whichever die.
//
// Promise: renewed-session-stays
func TestSessionOutlivesItsNodes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := leased(t, 5, 900*time.Millisecond)
		uri := "doozer:?"
		for _, r := range nodes {
			uri += "&ca=" + r.Started.Addr
		}

		c, err := client.Config{DialContext: virtual.Dialer(t)}.Dial(t.Context(), uri)
		assert.Equal(t, nil, err)
		defer c.Close()
		assert.Equal(t, nil, c.Checkin(t.Context(), "s", client.Missing))
		ctx, stop := context.WithCancel(t.Context())
		lost := make(chan error, 1)
		go func() { lost <- alive(ctx, c, "s") }()

		for range 2 {
			for i, r := range nodes {
				if r.Started.Addr == c.Addr() {
					r.kill(t)
					t.Log("killed", r.ID)
					nodes = append(nodes[:i:i], nodes[i+1:]...)
					break
				}
			}
			time.Sleep(1500 * time.Millisecond)
		}

		assert.Equal(t, 3, len(nodes))
		for _, r := range nodes {
			assert.T(t, here(r, "/ctl/sess/s"))
		}
		stop()
		assert.Equal(t, nil, <-lost)
		poll.Until(t, "it ends when nobody keeps it", func() bool { return !here(nodes[0], "/ctl/sess/s") })
	})
}

// The deadlines in the files of sessions, which depend on wall clocks, do not matter.
func TestWallClocksDoNotMatter(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const lease = 600 * time.Millisecond
		nodes := leased(t, 3, lease)
		c := nodes[0].dial(t)
		var begun time.Time // before the last session
		for name, deadline := range map[string]string{"past": "1", "future": "9999999999999999999", "none": "soon"} {
			begun = time.Now()
			_, err := c.Set(t.Context(), "/ctl/sess/"+name, client.Missing, []byte(deadline))
			assert.Equal(t, nil, err)
		}

		poll.Until(t, "all end", func() bool { return !here(nodes[0], "/ctl/sess") })
		took := time.Since(begun)
		assert.T(t, took >= lease, took)
		v := nodes[0].Store.View()
		for _, ev := range nodes[0].Store.Events(1, v.Applied(), nil) {
			if ev.Del && ev.Path == "/ctl/sess/past" {
				return
			}
		}
		t.Error("it did not end by a deletion")
	})
}

// A text that is not a valid session time is logged once.
func TestBadLeaseIsLogged(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := leased(t, 1, time.Second)
		nodes[0].writeUnchecked(t, ctl.Lease, "5")
		poll.Until(t, "it is logged", func() bool { return nodes[0].logs.count(`\"5\" is not a lease`) > 0 })
		time.Sleep(time.Minute) // many looks later
		assert.Equal(t, 1, nodes[0].logs.count(`\"5\" is not a lease`))
	})
}

// A session ends when its client is silent, and is cleared away, also when it is the first one for
// a while.
func TestOneSessionAfterAnother(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := leased(t, 3, proto.MinLease)
		c := nodes[1].dial(t)
		for range 3 {
			assert.Equal(t, nil, c.Checkin(t.Context(), "s", client.Missing))
			_, err := c.SetEphemeral(t.Context(), "/e", client.Missing, nil, "s")
			assert.Equal(t, nil, err)
			for _, r := range nodes {
				poll.Until(t, "nothing is left", func() bool {
					return !here(r, "/ctl/sess") && !here(r, "/e") && !here(r, "/ctl/gone")
				})
			}
		}
	})
}
