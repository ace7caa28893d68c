package peer

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// The only member hands its slot to a follower, even if that has only just registered.
func TestHandOverToNewFollower(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.Drain = 10 * time.Second
		member := start(t, cfg)
		follower := start(t, testConfig(member.Started.Addr))
		poll.Until(t, "the follower has registered", func() bool { return follower.logs.count("msg=registered") > 0 })
		member.kill(t)
		assert.Equal(t, []string{follower.ID}, follower.members())
	})
}

// A crowd whose dials are slow leaves a few clients at a time, and needs longer than Drain for that. No
// client loses its connection.
func TestCrowdLeavesInTurns(t *testing.T) {
	testenv.SkipIfShort(t)
	const drain = 5 * time.Second
	for name, startCluster := range map[string]func(*testing.T) []*running{
		"with journals": func(t *testing.T) []*running {
			nodes, _ := recoverableCluster(t, drain)
			return nodes
		},
		"in memory": func(t *testing.T) []*running {
			return cluster(t, 3, func(attach ...string) Config {
				cfg := testConfig(attach...)
				cfg.Drain = drain
				return cfg
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				leaving := startCluster(t)[0]
				leaving.node.members.ExtraDrain = time.Minute
				var isSlow atomic.Bool
				dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
					if isSlow.Load() {
						time.Sleep(700 * time.Millisecond)
					} else if addr != leaving.Started.Addr {
						return nil, net.ErrClosed
					}
					return virtual.Dialer(t)(ctx, network, addr)
				}
				clients := make([]*client.Client, 320)
				for i := range clients {
					var err error
					clients[i], err = client.Config{DialContext: dial}.Dial(t.Context(), leaving.Started.Addr)
					assert.Equal(t, nil, err)
					defer clients[i].Close()
				}
				time.Sleep(6 * time.Second)
				remaining := func() (count int) {
					for _, c := range clients {
						if c.Addr() == leaving.Started.Addr {
							count++
						}
					}
					return count
				}

				isSlow.Store(true)
				leaving.stop()
				time.Sleep(drain + time.Second)
				assert.T(t, remaining() >= 32 && remaining() <= 220, remaining())
				assert.Equal(t, 0, len(leaving.done))
				leaving.kill(t)
				assert.Equal(t, 0, remaining())
				assert.Equal(t, 0, leaving.logs.count("exits before a quorum"))
			})
		})
	}
}

// If all members stop, a crowd has nowhere to go. Its node must end while the others still wait for it.
func TestCrowdDoesNotDelayStopOfAllMembers(t *testing.T) {
	testenv.SkipIfShort(t)
	const drain = 5 * time.Second
	for name, delay := range map[string]time.Duration{"at once": 0, "the crowded one first": time.Second} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				nodes, _ := recoverableCluster(t, drain)
				crowded := nodes[0]
				crowded.node.members.ExtraDrain = time.Minute
				dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
					if addr != crowded.Started.Addr {
						return nil, net.ErrClosed
					}
					return virtual.Dialer(t)(ctx, network, addr)
				}
				for range 520 {
					c, err := client.Config{DialContext: dial}.Dial(t.Context(), crowded.Started.Addr)
					assert.Equal(t, nil, err)
					defer c.Close()
				}
				time.Sleep(time.Second)

				crowded.stop()
				time.Sleep(delay)
				begun := time.Now()
				nodes[1].stop()
				nodes[2].stop()
				for _, r := range nodes {
					r.kill(t)
					assert.Equal(t, 0, r.logs.count("exits before a quorum"))
				}
				assert.T(t, time.Since(begun) < drain, time.Since(begun))
			})
		})
	}
}
