package web

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/balance"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/store"
)

// runCrowdedRounds runs the rounds of some time for a balancer with a crowd, next to an empty member.
// The crowd is always new, so only other clients are asked.
func runCrowdedRounds(b *balance.Balancer, d time.Duration, beforeRound func()) {
	for range d / balance.Round {
		beforeRound()
		crowd := make([]balance.Client, 100)
		for i := range crowd {
			b.Add(&crowd[i])
		}
		b.BeginRound()
		b.AskClients([]balance.Member{{ID: "empty", IsHealthy: true}})
		for i := range crowd {
			b.Remove(&crowd[i])
		}
	}
}

func TestCrowdedNodeAsksInOneAnswer(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/a", "x")
	s, url := start(t, Config{Store: w.Store, Node: lone{w}})
	for path, want := range map[string]string{"/v1/files/a": "1", "/metrics": ""} {
		c, hints := &http.Client{Transport: &http.Transport{MaxConnsPerHost: 1}, Timeout: patience}, ""
		s.limits.Balancer.AskClients(nil)
		runCrowdedRounds(&s.limits.Balancer, 90*time.Second, func() {
			answer, err := c.Get(url + path)
			assert.Equal(t, nil, err)
			defer answer.Body.Close()
			_, err = io.Copy(io.Discard, answer.Body)
			assert.Equal(t, nil, err)
			hints += answer.Header.Get(crowdedHeader)
		})
		assert.Equal(t, want, hints, path)

		c.CloseIdleConnections()
		poll.Until(t, "the connection to end", func() bool { return s.conns.count() == 0 })
		assert.Equal(t, 0, s.limits.Balancer.BeginRound())
	}
}

func TestCrowdedNodeAsksInBeats(t *testing.T) {
	t.Parallel()
	w := newWriter(t, store.Config{})
	s, url := start(t, Config{Store: w.Store, Node: lone{w}})
	c := &http.Client{Transport: new(http.Transport), Timeout: patience}
	single, err := c.Get(url + "/v1/watch?glob=/a")
	assert.Equal(t, nil, err)
	defer single.Body.Close()
	shared, err := c.Post(url+"/v1/watches", jsonType, strings.NewReader(watchList(watchAfter("/a", 0))))
	assert.Equal(t, nil, err)
	defer shared.Body.Close()

	// The rounds take no time here, so the test stands in for the beats before the hint.
	runCrowdedRounds(&s.limits.Balancer, time.Minute+balance.Round, func() {
		for _, c := range s.conns.list(func(*conn) bool { return true }) {
			assert.T(t, !c.balanced.TakeHint())
		}
	})
	for _, stream := range []*http.Response{single, shared} {
		for lines := bufio.NewScanner(stream.Body); lines.Text() != ": crowded"; {
			assert.T(t, lines.Scan(), stream.Request.URL, lines.Err())
		}
	}
}
