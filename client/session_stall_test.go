package client

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// Many sessions begin and are renewed while their client reaches no node, again and again. Each one
// begins. Stalls of less than 0.46 of a lease end none. Longer ones end some, but only a lease
// after their last renewal, and only after the client has given them up.
func TestManySessionsThroughStalls(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	for name, longest := range map[string]time.Duration{
		"short":     proto.DefaultLease * 45 / 100,
		"long":      proto.DefaultLease * 2 / 3,
		"very long": proto.DefaultLease * 4 / 3,
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				const count = 600
				lost := stallSessions(t, rand.New(rand.NewPCG(1, 1)), count, longest)
				t.Logf("%d of %d sessions are lost", lost, count)
				assert.Equal(t, name != "short", lost > 0, "whether sessions are lost")
			})
		})
	}
}

// The race detector sees fewer sessions, of which the stalls end some and spare others.
func TestFewSessionsThroughStalls(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const count = 60
		lost := stallSessions(t, rand.New(rand.NewPCG(1, 1)), count, proto.DefaultLease*2/3)
		t.Logf("%d of %d sessions are lost", lost, count)
		assert.T(t, 0 < lost && lost < count, "want some lost sessions, but not all")
	})
}

// stallSessions begins sessions at random times, between stalls of up to longest. It returns how
// many are lost.
func stallSessions(t *testing.T, r *rand.Rand, count int, longest time.Duration) (lost int) {
	const lease = proto.DefaultLease
	nodes := startCluster(t, 3, steadyConfig())
	n := newNetwork(t)
	c := dialClient(t, Config{DialContext: n.dial}, nodes[0].Started.Addr)
	waitForNodes(t, c, 3)
	var sessions sync.Map // by their files
	checkEnds(t, nodes[0].pinnedClient(t), &sessions)

	var beginning sync.WaitGroup
	for range count {
		delay := time.Duration(r.Int64N(int64(lease)))
		beginning.Go(func() {
			time.Sleep(delay)
			s, err := c.NewSession(t.Context())
			if err != nil {
				t.Errorf("a session does not begin: %v", err)
				return
			}
			sessions.Store(s.filePath(), s)
		})
	}

	for _, stall := range []time.Duration{time.Duration(r.Int64N(int64(longest))), longest} {
		time.Sleep(lease/3 + time.Duration(r.Int64N(int64(lease/3))))
		for _, node := range nodes {
			n.stall(node.Started.Addr)
		}
		time.Sleep(stall)
		for _, node := range nodes {
			n.resume(node.Started.Addr)
		}
	}

	beginning.Wait()
	time.Sleep(lease * 5 / 4)
	for _, value := range sessions.Range {
		s := value.(*Session)
		if s.Err() != nil {
			lost++
			continue
		}
		assert.Tf(t, nodes[0].hasFile(s.filePath()), "the cluster lacks the live session %s", s.Name())
	}
	return lost
}

// checkEnds fails the test if the cluster ends a session within its lease, or while its client
// counts on it. sessions has the sessions by the paths of their files.
func checkEnds(t *testing.T, c *Client, sessions *sync.Map) {
	ctx, stop := context.WithCancel(t.Context())
	w, err := c.Watch(ctx, ctl.Sessions+"/*", 1)
	assert.Equal(t, nil, err)
	var watching sync.WaitGroup
	t.Cleanup(func() {
		stop()
		watching.Wait()
		w.Close()
	})

	watching.Go(func() {
		deadlines := make(map[string]time.Time)
		for {
			ev, err := w.Next()
			if err != nil {
				if ctx.Err() == nil {
					t.Errorf("the watch of the sessions has ended: %v", err)
				}
				return
			}
			if !ev.Del {
				deadlines[ev.Path] = ctl.ParseSession(string(ev.Value)).Deadline
				continue
			}
			if left := time.Until(deadlines[ev.Path]); left > 0 {
				t.Errorf("%s ended with %v of its lease left, want none", ev.Path, left)
			}
			if s, ok := sessions.Load(ev.Path); ok && s.(*Session).Err() == nil {
				t.Errorf("%s ended before its client gave it up", ev.Path)
			}
		}
	})
}
