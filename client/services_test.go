package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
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

// startByHand returns a registration with a session, whose requests the test sends.
func startByHand(t *testing.T, c *Client) *Registration {
	r := require.Value(c.newRegistration("web", "a", []byte("10.0.0.1:80"), HealthCheck{}))(t)
	t.Cleanup(r.stop)
	assert.Equal(t, nil, r.replaceSession(t.Context()))
	assert.Equal(t, nil, r.sendRequest(t.Context()))
	return r
}

// An earlier session of a registration is no successor, although the cluster has not ended it yet. That holds
// after a session without a request, and after one whose answer was lost.
func TestRegistrationKnowsItsEarlierSessions(t *testing.T) {
	for _, isSent := range []bool{false, true} {
		virtual.Run(t, func(t *testing.T) {
			n := startNode(t, steadyConfig())
			r := startByHand(t, dialClient(t, Config{}, n.Started.Addr))
			loseSession := func() {
				r.session.stop(ErrSessionLost)
				assert.Equal(t, nil, r.replaceSession(t.Context()))
			}
			if loseSession(); isSent {
				known := r.answer
				assert.Equal(t, nil, r.sendRequest(t.Context()))
				r.answer = known
			}
			loseSession()
			assert.Equal(t, nil, r.sendRequest(t.Context()))
			assert.Equal(t, r.session.name, fileValue(n, ctl.Links+r.path))
		})
	}
}

// A registration that needs a lost revision repeats its request. It does not move the whole client to another
// node.
func TestRegistrationMovesNobody(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg := steadyConfig()
		cfg.History = 64
		nodes := startCluster(t, 3, cfg)
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		waitForNodes(t, c, 3)
		r := startByHand(t, c)
		for range 200 {
			setFile(t, c, "/noise", "")
		}

		at := c.conns.Current()
		err := r.repeatRequests(shortContext(t))
		assert.T(t, errors.Is(err, ErrTooLate), err)
		assert.Equal(t, at.Inspect().Addr, c.conns.Current().Inspect().Addr)
	})
}

// The start of a registration takes one request and a watch, a new value one request, and a failover only the
// watch.
func TestRegistrationRequests(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 3, steadyConfig())
		var requests atomic.Int32
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := virtual.Dialer(t)(ctx, network, addr)
			return triggerConn{conn, "/services/web/a", func() { requests.Add(1) }}, err
		}
		expectRequests := func(want int32, step string) {
			t.Helper()
			time.Sleep(30 * time.Second)
			assert.Equal(t, want, requests.Swap(0), step)
		}
		c := dialClient(t, Config{DialContext: dial}, nodes[0].Started.Addr)
		waitForNodes(t, c, 3)

		r := registerService(t, c, "a", "10.0.0.1:80")
		expectRequests(2, "start")
		r.Update([]byte("10.0.0.1:81"))
		expectRequests(1, "update")
		its, _ := nodeOf(t, c, nodes)
		its.Kill(t)
		expectRequests(1, "failover")
		expectServices(t, c, "web", "a 10.0.0.1:81")
	})
}

// A program that restarts after a kill takes the id before the old session expires. A running program keeps it.
func TestReplaceAbandoned(t *testing.T) {
	const skipped = 30 * 365 * 24 * time.Hour // virtual time begins in 2000, when renewals get no time
	virtual.RunWithin(t, skipped+time.Hour, func(t *testing.T) {
		time.Sleep(skipped)
		n, address := clusterWithLease(t, 1, "6s")[0], []byte("10.0.0.1:80")
		killed := dialClient(t, Config{Log: slog.New(slog.DiscardHandler)}, n.Started.Addr)
		c := dialClient(t, Config{ReplaceAbandoned: true}, n.Started.Addr)
		asking := dialClient(t, Config{}, n.Started.Addr)
		predecessor := func() *proto.Predecessor {
			return require.Value(asking.Predecessor(t.Context(), "web", "a", address))(t)
		}
		assert.T(t, predecessor() == nil)

		from := n.Store.View().Applied() + 1
		first := registerService(t, killed, "a", string(address))
		early := registerService(t, c, "a", string(address))
		waitForEnd(t, "the early one", early.Done())
		assert.Equal(t, ErrReplaced, early.Err())
		assert.Equal(t, nil, first.Problem())
		assert.Equal(t, proto.Predecessor{Address: string(address), Owner: killed.cfg.SessionLabel}, *predecessor())

		killed.Close()
		poll.Until(t, "the session has missed its renewals", func() bool { return predecessor().Abandoned })
		check := newSwitchedCheck("").check()
		check.Passed = true
		r := registerChecked(t, c, "a", string(address), check)
		time.Sleep(20 * time.Second)
		assert.Equal(t, nil, r.Problem())
		assert.Equal(t, r.session.name, fileValue(n, ctl.Links+r.path))
		for change, err := range c.PastChanges(t.Context(), r.path, from, n.Store.View().Applied()) {
			assert.T(t, err == nil && !change.Del, change, err)
		}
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
// request.
func TestWishIsTakenOnce(t *testing.T) {
	r := &Registration{wished: make(chan struct{}, 1)}
	r.Update([]byte("new"))
	assert.Equal(t, "new", string(r.nextRequest().Value))
	assert.Equal(t, 0, len(r.wished))

	r.setHealth("its disk is full", "")
	assert.Equal(t, 1, len(r.wished))
}

// A registered value can fill a transaction, although it grows by a third in the JSON of the request.
func TestRegisterLargestValue(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := startNode(t, steadyConfig())
		c := dialClient(t, Config{Log: slog.New(slog.DiscardHandler)}, n.Started.Addr)
		const size = proto.MaxValue - ctl.GeneratedNameLen // the link to the session is in the same transaction
		first, second := strings.Repeat("a", size), strings.Repeat("b", size)
		r := registerService(t, c, "a", first)
		assert.T(t, fileValue(n, "/services/web/a") == first)
		r.Update([]byte(second))
		poll.Until(t, "the second value", func() bool { return fileValue(n, "/services/web/a") == second })
		assert.Equal(t, nil, r.Problem())

		_, err := c.Register(t.Context(), "web", "b", []byte(first+"a"))
		assert.T(t, errors.Is(err, ErrValueTooLarge), err)
	})
}
