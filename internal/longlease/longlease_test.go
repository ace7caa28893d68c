package longlease

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/relay"
	"github.com/ha/doozer/peer"
)

func TestLeaseReturns(t *testing.T) {
	ctx, c := t.Context(), dialNode(t, 0)
	set := func(lease string) {
		_, err := c.Set(ctx, ctl.Lease, client.Clobber, []byte(lease))
		assert.Equal(t, nil, err)
	}
	expect := func(want string) {
		t.Helper()
		lease, _, err := c.Get(ctx, ctl.Lease)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, string(lease))
	}
	begin := func(wantWait time.Duration, want string) {
		t.Helper()
		wait, err := Begin(ctx, c)
		assert.Equal(t, nil, err)
		assert.Equal(t, wantWait, wait)
		expect(want)
	}
	end := func(wantEnded bool, want string) {
		t.Helper()
		ended, err := End(ctx, c)
		assert.Equal(t, nil, err)
		assert.Equal(t, wantEnded, ended)
		expect(want)
	}

	begin(0, "5m0s") // there is no session to wait for
	end(true, "")
	end(false, "")

	set("1m")
	_, err := c.NewSession(ctx)
	assert.Equal(t, nil, err)
	begin(time.Minute, "5m0s")
	begin(time.Minute, "5m0s") // after an interruption
	end(true, "1m")

	begin(time.Minute, "5m0s")
	set("10m")
	end(true, "10m")
	begin(0, "10m")
	end(true, "10m")
	end(false, "10m")
}

// dialNode returns a client whose sessions have a lease.
func dialNode(t *testing.T, lease time.Duration) *client.Client {
	c, err := client.Config{SessionLease: lease}.Dial(t.Context(), memcluster.StartNode(t, peer.Config{}).Addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func TestOwnLeaseIsLonger(t *testing.T) {
	ctx, c := t.Context(), dialNode(t, time.Minute)
	_, err := c.NewSession(ctx)
	assert.Equal(t, nil, err)
	expect := func(want time.Duration) {
		t.Helper()
		_, leaseRev, err := c.Stat(ctx, ctl.Lease)
		assert.Equal(t, nil, err)
		_, plannedRev, err := c.Stat(ctx, ctl.Planned)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, ctl.OwnLease(time.Minute, leaseRev, plannedRev))
	}

	for _, step := range []struct {
		path, value string
		want        time.Duration
	}{
		{ctl.Lease, "6s", Lease},
		{ctl.Lease, "10m", Lease},
		{ctl.NodeFile("AAAAAAAAAAAAAAAA", ctl.Addr), "127.0.0.1:1", Lease}, // a member that is missing since a recovery,
	} {
		_, err = c.Set(ctx, step.path, client.Clobber, []byte(step.value))
		assert.Equal(t, nil, err)
		renewed, err := Begin(ctx, c)
		assert.Equal(t, nil, err)
		assert.Equal(t, 30*time.Second, renewed)
		expect(step.want)
		_, err = End(ctx, c)
		assert.Equal(t, nil, err)
		expect(time.Minute)
	}
}

// The node has no journal, and the connection breaks with the first write.
func TestBeginSurvivesLostAnswer(t *testing.T) {
	var isBroken atomic.Bool
	breakOnce := func(toClient, toNode net.Conn) (net.Conn, net.Conn, error) {
		return relay.Tap(toClient, func(read []byte) {
			if bytes.Contains(read, []byte(ctl.Planned)) && !isBroken.Swap(true) {
				toClient.Close()
			}
		}), toNode, nil
	}
	r := relay.ForTest(t, relay.Config{Target: memcluster.StartNode(t, peer.Config{}).Addr, Wrap: breakOnce})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c, err := client.Dial(ctx, r.Addr())
	assert.Equal(t, nil, err)
	defer c.Close()

	_, err = Begin(ctx, c)
	assert.Equal(t, nil, err)
	assert.T(t, isBroken.Load())
	lease, _, err := c.Get(ctx, ctl.Lease)
	assert.Equal(t, nil, err)
	assert.Equal(t, "5m0s", string(lease))
}
