package client

import (
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// A user that may write only the lock's directory holds a lock with a delay, and is cut off. The
// successor waits for the delay, and not much longer.
//
// Promise: lock-delay
func TestLockDelay(t *testing.T) {
	const delay = 30 * time.Second
	for _, name := range []string{
		"waiter", "late successor", "waiter dies", "holder returns", "longer lease", "release",
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				secrets, err := access.New("the secret of the cluster", "")
				assert.Equal(t, nil, err)
				cfg := steadyConfig()
				cfg.Secrets = secrets
				addr, n := startNode(t, cfg).Started.Addr, newNetwork(t)
				admin := dialClient(t, Config{Secret: "the secret of the cluster"}, addr)
				plain := strings.Repeat("x", rights.MinSecret)
				secret, err := rights.NewSecret("1", plain)
				assert.Equal(t, nil, err)
				setFile(t, admin, rights.FilePath("db"), secret.String()+"\nwrite /l/*")
				begin := func(cfg Config) *Session {
					cfg.Secret, cfg.Persistent = "db:"+plain, true
					s, err := dialClient(t, cfg, addr).NewSession(t.Context())
					assert.Equal(t, nil, err)
					return s
				}

				holder, other, next := begin(Config{DialContext: n.dial}), begin(Config{}), begin(Config{})
				l, err := holder.Lock(t.Context(), "/l")
				assert.Equal(t, nil, err)
				assert.NotEqual(t, nil, holder.DelayExpiry(t.Context(), -delay))
				assert.Equal(t, nil, holder.DelayExpiry(t.Context(), delay))
				assert.NotEqual(t, nil, holder.DelayExpiry(t.Context(), delay/2))
				lease := proto.DefaultLease
				switch name {
				case "release":
					assert.Equal(t, nil, l.Unlock(t.Context()))
					_, err = next.TryLock(t.Context(), "/l")
					assert.Equal(t, nil, err)
					return
				case "longer lease":
					lease = 20 * time.Second
					setFile(t, admin, ctl.Lease, lease.String())
				case "waiter dies":
					_, err = other.enqueue(t.Context(), "/l", nil)
					assert.Equal(t, nil, err)
				}

				time.Sleep(proto.DefaultLease)
				n.stall(addr)
				<-l.Done()
				lost := time.Now()
				switch name {
				case "late successor":
					time.Sleep(delay / 2)
				case "waiter dies":
					time.AfterFunc(delay/2, func() { other.client.Close() })
				case "holder returns":
					n.resume(addr)
				}
				_, err = next.Lock(t.Context(), "/l")
				assert.Equal(t, nil, err)
				took, least := time.Since(lost), delay+lease/5
				assert.T(t, took >= least && took < least+(lease+delay)/15, took)
			})
		})
	}
}
