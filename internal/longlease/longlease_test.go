package longlease

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/peer"
)

func TestLeaseReturns(t *testing.T) {
	ctx := t.Context()
	c, err := client.Dial(ctx, memcluster.StartNode(t, peer.Config{}).Addr)
	assert.Equal(t, nil, err)
	defer c.Close()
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
	_, err = c.NewSession(ctx)
	assert.Equal(t, nil, err)
	begin(time.Minute, "5m0s")
	begin(time.Minute, "5m0s") // after an interruption
	end(true, "1m")

	begin(time.Minute, "5m0s")
	set("10m")
	end(true, "10m")
	begin(0, "10m")
	end(false, "10m")
}

func TestUnprotectedSessions(t *testing.T) {
	ctx, addr := t.Context(), memcluster.StartNode(t, peer.Config{}).Addr
	withSessions := func(lease time.Duration, sessions int) *client.Client {
		c, err := client.Config{SessionLease: lease}.Dial(ctx, addr)
		assert.Equal(t, nil, err)
		t.Cleanup(func() { c.Close() })
		for range sessions {
			_, err = c.NewSession(ctx)
			assert.Equal(t, nil, err)
		}
		return c
	}
	withSessions(0, 1)
	withSessions(Lease, 1)
	first, count, err := Unprotected(ctx, withSessions(time.Minute, maxListed+1))
	assert.Equal(t, nil, err)
	assert.Equal(t, maxListed+1, count)
	assert.Equal(t, maxListed, len(first))
	for _, s := range first {
		assert.T(t, s.Name != "" && s.Label != "" && s.Lease == time.Minute, s)
	}
}
