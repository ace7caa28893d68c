package web

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/store"
)

// A watch that is handed over ends with the node's latest revision: the next node may have no
// earlier history.
func TestHandOverEndsWatchWithItsPosition(t *testing.T) {
	w := newWriter(t, store.Config{})
	s, url := start(t, Config{Store: w.Store})
	stream := bufio.NewReader(get(t, url+"/v1/watch?glob=/a").Body)
	_, err := stream.ReadString('\n') // the watch has begun
	assert.Equal(t, nil, err)
	rev := w.set("/b", "other")

	s.limits.HandOver.Run(t.Context(), 0)
	rest, err := io.ReadAll(stream)
	assert.Equal(t, nil, err)
	assert.T(t, strings.HasSuffix(string(rest), fmt.Sprintf("id: %d\n\n", rev)), string(rest))
	assert.Equal(t, http.StatusServiceUnavailable, get(t, url+"/v1/watch?glob=/a").StatusCode)
	assert.Equal(t, http.StatusOK, get(t, url+"/v1/files/b").StatusCode)
}

// At its turn, a connection ends with a refused renewal, or with a served one if that is late or from a
// script. The next connection is served.
func TestHandOverMovesRenewals(t *testing.T) {
	for _, tc := range []struct {
		since     time.Duration
		isLibrary bool
		want      int
	}{
		{20 * time.Minute, true, http.StatusServiceUnavailable},
		{40 * time.Minute, true, http.StatusOK},
		{20 * time.Minute, false, http.StatusOK},
	} {
		w := newWriter(t, store.Config{})
		w.set(ctl.Lease, "1h")
		s, url := start(t, Config{Store: w.Store, Node: lone{w}})
		renew := func() (status int, closes bool) {
			file := ctl.Session{Deadline: time.Now().Add(time.Hour - tc.since)}
			w.set(ctl.Sessions+"/s", string(file.Text()))
			got := callBy(t, func(r *http.Request) (*http.Response, error) {
				if tc.isLibrary {
					r.Header.Set(leaseHeader, "3600000")
				}
				answer, err := http.DefaultClient.Do(r)
				closes = err == nil && answer.Close
				return answer, err
			}, "PUT", url+"/v1/sessions/s", "")
			return got.status, closes
		}
		check := func(status int, closes bool) {
			t.Helper()
			gotStatus, gotCloses := renew()
			assert.Equal(t, []any{status, closes}, []any{gotStatus, gotCloses}, tc)
		}
		check(http.StatusOK, false)

		for i := range 10_000 { // These streams keep the handover running.
			s.limits.HandOver.Add(idleStream(i))
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { s.limits.HandOver.Run(ctx, time.Hour) })
		poll.Until(t, "the handover has begun", func() bool { return s.limits.HandOver.Check() != nil })
		check(tc.want, true)
		check(http.StatusOK, false)
		cancel()
		running.Wait()
	}
}

type idleStream int

func (idleStream) SendAway() {}

func TestCountRenewals(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set(ctl.Sessions+"/s", "")
	once, twice, thrice := countRenewals(w.Store, "s", 1), countRenewals(w.Store, "s", 2), countRenewals(w.Store, "s", 3)
	assert.Equal(t, []bool{false, false, false}, []bool{once(), twice(), thrice()})
	w.set(ctl.Sessions+"/s", "")
	assert.Equal(t, []bool{true, false, false}, []bool{once(), twice(), thrice()})
	w.del(ctl.Sessions + "/s")
	assert.Equal(t, []bool{true, true, true}, []bool{once(), twice(), thrice()})
}

// The scripts renew every 2 s, and always return to this node.
func TestScriptsDelayHandOverByFewSeconds(t *testing.T) {
	const scripts, period = 300, 2 * time.Second
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t, store.Config{})
		s, l := serveOnPipes(t, Config{Store: w.Store, Node: lone{w}})
		dial := func(context.Context, string, string) (net.Conn, error) { return l.dial(), nil }

		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		for i := range scripts {
			w.set(fmt.Sprint(ctl.Sessions, "/s", i), "")
			running.Go(func() {
				c := &http.Client{Transport: &http.Transport{DialContext: dial}}
				defer c.CloseIdleConnections()
				for pause := period * time.Duration(i) / scripts; wait.Sleep(ctx, pause); pause = period {
					got := callBy(t, c.Do, "PUT", fmt.Sprint("http://localhost/v1/sessions/s", i), "")
					assert.Equal(t, http.StatusOK, got.status, got.body)
				}
			})
		}
		time.Sleep(2 * period)

		begun := time.Now()
		turns := s.limits.HandOver.Run(ctx, time.Minute)
		assert.T(t, turns >= scripts/2 && time.Since(begun) <= 2*period, turns, time.Since(begun))
	})
}
