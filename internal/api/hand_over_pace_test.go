package api

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

const never = time.Hour

// paceResult is what simulatePace has seen.
type paceResult struct {
	took    time.Duration // until the last turn
	slowest time.Duration // the longest move of a client that has left
}

// simulatePace sends clients to nodes that compute one handshake at a time, each at the given cost. A
// client reaches them after the time way. The clients for which stays is true do not move.
func simulatePace(total int, way, cost, limit time.Duration, stays func(client int) bool) (r paceResult) {
	p, leftAt := newPace[int](total, 0, limit), make([]time.Duration, total)
	var idleAt time.Duration
	for sent := 0; ; r.took += handOverTick {
		now := r.took
		p.advance(now, func(client int, _ time.Duration) bool { return leftAt[client] <= now })
		for range p.room(now, total-sent) {
			if leftAt[sent] = never; stays == nil || !stays(sent) {
				idleAt = max(idleAt, now+way) + cost
				leftAt[sent], r.slowest = idleAt, max(r.slowest, idleAt-now)
			}
			p.noteTurn(sent, now)
			sent++
		}
		if sent == total {
			return r
		}
	}
}

func TestPaceFollowsTheMachine(t *testing.T) {
	for _, way := range []time.Duration{0, 50 * time.Millisecond, 300 * time.Millisecond} {
		for _, cost := range []time.Duration{time.Millisecond, 5 * time.Millisecond, 25 * time.Millisecond} {
			got := simulatePace(2000, way, cost, time.Minute, nil)
			assert.T(t, got.took <= 2000*cost+12*way, "the machine is not kept busy", way, cost, got)
			assert.T(t, got.slowest <= way+16*cost+250*time.Millisecond, "the queue is too long", way, cost, got)
		}
	}
}

func TestFewClientsLeaveAtOnce(t *testing.T) {
	assert.Equal(t, time.Duration(0), simulatePace(100, 0, time.Second, time.Minute, nil).took)
	assert.T(t, simulatePace(101, 0, time.Millisecond, time.Minute, nil).took > 0)
}

func TestPaceKeepsTheLimitEvenly(t *testing.T) {
	const limit = 6 * time.Second
	got := simulatePace(1000, 0, 7*time.Millisecond, limit, nil)
	assert.T(t, got.took <= limit, got)
	assert.T(t, got.slowest < 1100*time.Millisecond, "the queue has only the work that does not fit", got)
	assert.Equal(t, time.Duration(0), simulatePace(1000, 0, time.Millisecond, 0, nil).took)
}

func TestClientsThatStayHoldNobodyUpForLong(t *testing.T) {
	for name, c := range map[string]struct {
		stays func(int) bool
		most  time.Duration
	}{
		"one":          {func(client int) bool { return client == 0 }, 4 * time.Second},
		"the first 16": {func(client int) bool { return client < 16 }, 5 * time.Second},
		"every tenth":  {func(client int) bool { return client%10 == 0 }, 14 * time.Second},
		"all":          {func(int) bool { return true }, 7 * time.Second},
	} {
		got := simulatePace(2000, 0, 2*time.Millisecond, time.Minute, c.stays)
		assert.T(t, got.took <= c.most && got.slowest < 250*time.Millisecond, name, got)
	}
}
