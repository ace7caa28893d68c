package client

import (
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/proto"
)

// namesSpread makes a node ask its clients to spread over so many milliseconds.
func namesSpread(millis int32) func(*fakeMember) {
	return func(a *fakeMember) {
		a.answer = func(q *proto.Request) []*proto.Response {
			if q.GetVerb() != proto.Request_PROGRESS {
				return nil
			}
			r := answerTo(q, 3)
			r.Len = &millis
			return []*proto.Response{r}
		}
	}
}

const crowdSize = 200

// crowd returns clients of the node a:1 that know its spread, and the node b:1. Each has a
// watch, of the list of nodes.
func (w *fakeCluster) crowd(cfg Config, millis int32) (clients []*Client) {
	w.do("a:1", namesSpread(millis))
	for range crowdSize {
		c := w.client(cfg, "a:1")
		w.t.Cleanup(func() { c.Close() })
		synctest.Wait()
		c.conns.nodes.setAddr("b:1", "b:1")
		clients = append(clients, c)
	}
	time.Sleep(stableAfter)
	return clients
}

// expectSpread calls begin, and checks that each client dials once within a time, and that each
// quarter of that time has its share.
func (w *fakeCluster) expectSpread(t *testing.T, spread time.Duration, begin func()) {
	t.Helper()
	w.do("a:1", func(*fakeMember) { w.dials = nil })
	begun := time.Now()
	begin()
	time.Sleep(spread)
	synctest.Wait()
	assert.Equal(t, crowdSize, w.dialed())
	var quarters [4]int
	for _, at := range w.dials {
		quarters[min(3, 4*at.Sub(begun)/spread)]++
	}
	assert.T(t, slices.Min(quarters[:]) >= crowdSize/20, quarters)
}

func TestLossIsSpreadAsTheNodeAsks(t *testing.T) {
	for name, c := range map[string]struct {
		cfg    Config
		millis int32
		want   time.Duration
	}{
		"as asked":          {Config{}, 1500, 1500 * time.Millisecond},
		"up to MaxBackoff":  {Config{}, 3000, DefaultMaxBackoff},
		"within GiveUp":     {Config{GiveUp: 2 * time.Second}, 3000, time.Second / 2},
		"a huge number":     {Config{MaxBackoff: time.Hour}, math.MaxInt32, maxSpread},
		"a negative number": {Config{}, -1000, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, "a:1", "b:1")
				c.cfg.DialContext = w.dial
				w.crowd(c.cfg, c.millis)
				w.expectSpread(t, c.want+firstJitter, func() { w.cut("a:1") })
			})
		})
	}
}

func TestLeavingIsSpreadAsTheNodeAsks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		clients := w.crowd(w.config(), 3000)
		w.expectSpread(t, 3*time.Second+leaveSpread, func() {
			for _, c := range clients {
				c.conns.moveFromLeavingNode("a:1")
			}
		})
	})
}

// A call does not wait for the spread. The next loss is spread again, even if it comes before the
// next node has named a spread, and after all nodes have failed.
func TestCallEndsThePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		clients := w.crowd(w.config(), 2000)
		w.cut("a:1")
		begun := time.Now()
		results := make(chan error)
		for _, c := range slices.Concat(clients, clients) {
			go func() { results <- c.Nop(t.Context()) }()
		}
		for range 2 * crowdSize {
			assert.Equal(t, nil, <-results)
		}
		assert.T(t, time.Since(begun) <= firstJitter, time.Since(begun))

		w.expectSpread(t, 2*time.Second+firstBackoff, func() { w.cut("b:1") })
	})
}
