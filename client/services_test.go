package client

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// expectServices follows a service, and waits until that many are as expected.
func expectServices(t *testing.T, c *Client, service string, exp ...string) {
	t.Helper()
	var got []string
	for all, err := range c.Services(shortContext(t), service) {
		if err != nil {
			t.Fatalf("%v; the latest are %v, not %v", err, got, exp)
		}
		got = nil
		for _, s := range all {
			got = append(got, s.ID+" "+string(s.Value))
		}
		if fmt.Sprint(got) == fmt.Sprint(exp) {
			return
		}
	}
}

func registerService(t *testing.T, c *Client, id, value string) *Registration {
	t.Helper()
	r, err := c.Register(shortContext(t), "/services/web", id, []byte(value))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close(shortContext(t)) })
	return r
}

// A registration creates its file, restores it after any damage, and deletes it with Close.
func TestRegistry(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		expectServices(t, c, "/services/web")
		a, b := registerService(t, c, "a", "10.0.0.1"), registerService(t, c, "b", "10.0.0.2")
		expectServices(t, c, "/services/web", "a 10.0.0.1", "b 10.0.0.2")

		_, rev, err := c.Get(shortContext(t), "/services/web/a")
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, c.Del(shortContext(t), "/services/web/a", Clobber))
		poll.Until(t, "it is made anew", func() bool {
			_, now := nodes[0].Store.View().Get("/services/web/a")
			return now > rev
		})
		setFile(t, c, "/services/web/a", "nonsense")
		expectServices(t, c, "/services/web", "a 10.0.0.1", "b 10.0.0.2")
		a.Update([]byte("10.0.0.3"))
		expectServices(t, c, "/services/web", "a 10.0.0.3", "b 10.0.0.2")
		owner := func() string {
			v, _ := nodes[0].Store.View().Get(ctl.Links + "/services/web/b")
			return string(v)
		}
		assert.Equal(t, nil, c.Del(shortContext(t), ctl.Links+"/services/web/b", Clobber))
		setFile(t, c, "/services/web/b", "10.0.0.2") // a file of no session, as in a tree that was imported
		poll.Until(t, "it is tied to a session again", func() bool { return owner() != "" })
		assert.Equal(t, nil, b.Err())
		first := owner()
		assert.Equal(t, nil, c.Del(shortContext(t), ctl.Sessions+"/"+first, Clobber))
		poll.Until(t, "it has another session", func() bool { return owner() != first && owner() != "" })
		poll.Until(t, "what the first one left is gone", func() bool { return !nodes[0].hasFile("/ctl/gone/" + first) })
		expectServices(t, c, "/services/web", "a 10.0.0.3", "b 10.0.0.2")

		other := registerService(t, c, "b", "10.0.0.9")
		waitForEnd(t, "the one before", b.Done())
		assert.T(t, errors.Is(b.Err(), ErrReplaced), b.Err())
		assert.Equal(t, nil, b.Close(shortContext(t)))
		expectServices(t, c, "/services/web", "a 10.0.0.3", "b 10.0.0.9")
		assert.Equal(t, nil, other.Err())
		assert.Equal(t, nil, other.Close(shortContext(t)))
		assert.T(t, errors.Is(other.Err(), ErrClosed), other.Err())
		expectServices(t, c, "/services/web", "a 10.0.0.3")

		_, err = c.Register(shortContext(t), "/services/web/a", "x", nil)
		assert.T(t, errors.Is(err, ErrNotDir), err)
		assert.Equal(t, nil, a.Close(shortContext(t)))
		c.Close()
		noneLeft(t)
	})
}

// A program that was cut off for longer than its session lives registers again when it is
// back, unless another one has taken its place.
func TestRegistrationHeals(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := clusterWithLease(t, 1, "6s")
		n := newNetwork(t)
		addr := nodes[0].Started.Addr
		c := dialClient(t, Config{DialContext: n.dial}, addr)
		a, b := registerService(t, c, "a", "1"), registerService(t, c, "b", "2")
		direct := dialClient(t, Config{}, addr)
		n.stall(addr)
		expectServices(t, direct, "/services/web")
		taken := registerService(t, direct, "b", "3")
		n.resume(addr)
		expectServices(t, direct, "/services/web", "a 1", "b 3")
		waitForEnd(t, "the registration that was replaced", b.Done())
		assert.T(t, errors.Is(b.Err(), ErrReplaced), b.Err())
		assert.Equal(t, nil, a.Err())
		assert.Equal(t, nil, taken.Err())
		c.Close()
		waitForEnd(t, "a registration of a closed client", a.Done())
		assert.T(t, errors.Is(a.Err(), ErrClosed), a.Err())
		expectServices(t, direct, "/services/web", "b 3")
	})
}

// A session that was lost before it had the file does not make a stranger of the one that had it.
func TestRegistrationLosesTwoSessions(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		first, second := newSession(t, c), newSession(t, c)
		r := &Registration{
			client:     c,
			paths:      [places]string{"/services/web/a", "/ctl/unhealthy/services/web/a"},
			session:    second,
			ownerNames: []string{first.name},
			value:      []byte("x"),
		}

		r.life, r.stop = context.WithCancel(t.Context())
		_, err := first.Set(shortContext(t), r.paths[listed], Missing, []byte("x"))
		assert.Equal(t, nil, err)
		first.stop(ErrSessionLost)
		second.stop(ErrSessionLost)
		ended := make(chan error)
		go func() { ended <- r.keepFile() }()
		poll.Until(t, "a third session has it", func() bool {
			v, _ := nodes[0].Store.View().Get(ctl.Links + r.paths[listed])
			return string(v) != first.name && string(v) != ""
		})

		r.stop()
		err = <-ended
		assert.T(t, errors.Is(err, context.Canceled), err)
		assert.Equal(t, nil, r.session.Close(shortContext(t)))
	})
}

// A registration that needs a lost revision reads the file again. It does not move the whole client
// to another node.
func TestRegistrationMovesNobody(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg := steadyConfig()
		cfg.History = 64
		nodes := startCluster(t, 3, cfg)
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		waitForNodes(t, c, 3)
		s := newSession(t, c)
		r := &Registration{
			client:     c,
			paths:      [places]string{"/services/web/a", "/ctl/unhealthy/services/web/a"},
			session:    s,
			ownerNames: []string{s.name},
		}

		rev, err := s.Set(shortContext(t), r.paths[listed], Missing, nil)
		assert.Equal(t, nil, err)
		old := new(View).withChanges([]Event{{Path: r.paths[listed], Rev: rev}})
		for range 200 {
			setFile(t, c, "/noise", "")
		}

		at := c.conns.Current()
		err = r.repairFiles(shortContext(t), &[places]*View{old}, r.wantedFile())
		assert.T(t, errors.Is(err, ErrTooLate), err)
		assert.Equal(t, at.Inspect().Addr, c.conns.Current().Inspect().Addr)
	})
}

// A registration whose session is lost after it wrote the file, but before it has seen that, is no
// stranger to it.
func TestRegistrationKnowsWhatItWrote(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		first, second := newSession(t, c), newSession(t, c)
		r := &Registration{
			client:     c,
			paths:      [places]string{"/services/web/a", "/ctl/unhealthy/services/web/a"},
			session:    second,
			ownerNames: []string{first.name},
			value:      []byte("x"),
		}

		r.life, r.stop = context.WithCancel(t.Context())
		// the second writes it, and sees nothing any more
		assert.Equal(t, nil, r.repairFiles(t.Context(), &[places]*View{new(View)}, r.wantedFile()))
		first.stop(ErrSessionLost)
		second.stop(ErrSessionLost)
		ended := make(chan error, 1)
		go func() { ended <- r.keepFile() }()
		poll.Until(t, "a third session has it", func() bool {
			v, _ := nodes[0].Store.View().Get(ctl.Links + r.paths[listed])
			return len(ended) > 0 || string(v) != second.name
		})

		r.stop()
		err := <-ended
		assert.T(t, !errors.Is(err, ErrReplaced), err)
		r.session.Close(shortContext(t))
	})
}

// A restore brings back a file outside of /services with the ended session of an earlier process. That is no
// successor.
func TestRegistrationReplacesFileOfEndedSession(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		r := registerService(t, c, "a", "new")
		const path = "/services/web/a"
		_, err := c.Commit(t.Context(), new(Txn).Set(path, Clobber, []byte("old")).Set(ctl.Links+path, Clobber, []byte("ended")))
		assert.Equal(t, nil, err)
		expectServices(t, c, "/services/web", "a new")
		assert.Equal(t, nil, r.Problem())
	})
}

// When a registration has ended its file is gone, even if the reason was another program. A refused value
// does not end it.
func TestRegistrationEndsWithItsFile(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		r := registerService(t, c, "a", "x")
		r.Update(make([]byte, 2<<20))
		poll.Until(t, "the refusal", func() bool { return errors.Is(r.Problem(), ErrValueTooLarge) })
		r.Update([]byte("y"))
		poll.UntilNil(t, "the next value", r.Problem)
		expectServices(t, c, "/services/web", "a y")
		assert.Equal(t, nil, r.Close(t.Context()))
		assert.Equal(t, 0, nodes[0].countWaiting(ctl.Sessions), "sessions")
		poll.Until(t, "its file is gone", func() bool { return !nodes[0].hasFile("/services/web/a") })

		first := registerService(t, c, "b", "x")
		registerService(t, c, "b", "y")
		waitForEnd(t, "the one before", first.Done())
		assert.T(t, errors.Is(first.Err(), ErrReplaced), first.Err())
		assert.Equal(t, 1, nodes[0].countWaiting(ctl.Sessions), "sessions")
		expectServices(t, c, "/services/web", "b y")
	})
}

// A new value that the registration has already read does not wake it again. It would repeat the
// write with a view from before it.
func TestWishIsTakenOnce(t *testing.T) {
	r := &Registration{wished: make(chan struct{}, 1)}
	r.Update([]byte("new"))
	assert.Equal(t, "new", string(r.wantedFile().value))
	assert.Equal(t, 0, len(r.wished))

	r.setUnhealthy("its disk is full")
	assert.Equal(t, 1, len(r.wished))
}
