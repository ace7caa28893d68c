package memnet

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/sys/wait"
)

// A route delays packets in one direction. A packet that is lost delays those behind it, too.
func TestRoute(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		took := func(from io.Reader, text string) time.Duration {
			begun, got := time.Now(), make([]byte, len(text))
			_, err := io.ReadFull(from, got)
			assert.Equal(t, nil, err)
			assert.Equal(t, text, string(got))
			return time.Since(begun) - delay
		}
		const way = 35 * time.Millisecond
		p.SetRoute(p.near, p.far, Route{Way: way, Loss: 1})
		send(t, p.toServer, "a")
		p.SetRoute(p.near, p.far, Route{Way: way, Jitter: time.Millisecond})
		send(t, p.toServer, "b")
		assert.Equal(t, 2*way+resendAfter, took(p.toClient, "ab"))

		send(t, p.toServer, "c")
		assert.Equal(t, way, took(p.toClient, "c").Truncate(time.Millisecond))
		send(t, p.toClient, "d")
		assert.Equal(t, time.Duration(0), took(p.toServer, "d"))
	})
}

// Dial takes the round trips of its route, and a step limit applies to each of them.
func TestDialTrips(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.SetRoute(p.near, p.far, Route{Way: 400 * time.Millisecond, DialTrips: 3})
		assert.T(t, errors.Is(p.dial(), context.DeadlineExceeded))

		ctx, cancel := wait.WithStepLimit(t.Context(), time.Second, io.ErrNoProgress)
		defer cancel()
		begun := time.Now()
		_, err := p.client.Dial(ctx, serverAddr)
		assert.Equal(t, nil, err)
		assert.Equal(t, 1200*time.Millisecond, time.Since(begun))
	})
}

// A process has the clock rate that its host had at its start.
func TestClockRate(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.near.SetClockRate(80)
		for process, sleep := range map[*Process]time.Duration{p.client: 4, p.near.Start(): 5} {
			ctx := netenv.With(t.Context(), process)
			now := netenv.Clock(ctx, nil)
			begun := now()
			time.Sleep(sleep * time.Second)
			assert.Equal(t, 4*time.Second, time.Duration(now()-begun))
			assert.Equal(t, sleep*time.Second, netenv.TimerFor(ctx, 4*time.Second))
		}
	})
}

// The seed determines the delays of a route, whatever other routes carry.
func TestSeedRepeatsDelays(t *testing.T) {
	draw := func(seed uint64, answers int) (delays []time.Duration) {
		n := &Network{Seed: seed}
		a, b := n.AddHost("10.0.0.1"), n.AddHost("10.0.0.2")
		lossy := Route{Jitter: time.Second, Loss: 0.5}
		n.SetRoute(a, b, lossy)
		n.SetRoute(b, a, lossy)
		for range 20 {
			delays = append(delays, n.drawWay(a, b))
			for range answers {
				n.drawWay(b, a)
			}
		}
		return delays
	}
	assert.Equal(t, draw(1, 0), draw(1, 3))
	assert.NotEqual(t, draw(1, 0), draw(2, 0))
}
