package web

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/meta/watchers"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/store"
)

// openMirrors opens a stream with the header of mirrors, and returns its events and its token.
func openMirrors(t *testing.T, url, method, address, body, mirrors string) (*reader, *http.Response) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url+address, strings.NewReader(body))
	assert.Equal(t, nil, err)
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set(programHeader, "shop[31]@web7")
	r.Header.Set(mirrorsHeader, mirrors)
	resp, err := (&http.Client{Timeout: patience}).Do(r)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { resp.Body.Close() })
	return &reader{in: bufio.NewReader(resp.Body)}, resp
}

func listWatchers(t *testing.T, url, query string) (s watchers.Summary) {
	resp := get(t, url+"/v1/watchers?"+query)
	if err := json.NewDecoder(resp.Body).Decode(&s); err != nil || resp.StatusCode != http.StatusOK {
		t.Errorf("%s: status %d, %v", query, resp.StatusCode, err)
	}
	return s
}

// Both kinds of stream ask after the change, and the answer decides the outcome.
func TestMirrorOverHTTPIsAskedAndListed(t *testing.T) {
	for _, c := range []struct {
		method, address, body, mirrors, ask string
		watch                               int
	}{
		{"GET", "/v1/watch?glob=/c", "", "id 1", `{"rev":2}`, 0},
		{"POST", "/v1/watches", watchList(watchAfter("/other", 1), watchAfter("/c", 1)), "id ,1", `{"watch":1,"rev":2}`, 1},
	} {
		w := newWriter(t, store.Config{})
		w.set("/c/a", "1")
		_, url := start(t, configOf(w.Store))
		events, stream := openMirrors(t, url, c.method, c.address, c.body, c.mirrors)
		w.set("/c/a", "100%")

		listed := make(chan watchers.Summary)
		go func() { listed <- listWatchers(t, url, "path=/none&path=/c/a&rev=2&wait=30") }()
		var kinds []string
		for ev := (event{}); ev.data != c.ask; {
			var err error
			ev, err = events.next()
			assert.Equal(t, nil, err)
			kinds = append(kinds, ev.kind)
		}
		assert.Equal(t, "setask", strings.Join(kinds, ""))

		report := fmt.Sprintf(`{"stream":%q,"reports":[{"watch":%d,"number":1,"checked":2,"rev":1,"rejection":"no number"}]}`,
			stream.Header.Get(streamHeader), c.watch)
		assert.Equal(t, http.StatusNoContent, call(t, "POST", url+"/v1/reports", report, "Content-Type", "application/json").status)
		s := <-listed
		s.Rows[0].SinceMS = 0
		assert.Equal(t, []any{watchers.Rejected, []watchers.Row{{
			Count: 1, Program: "shop", PID: 31, Hosts: []string{"web7"}, HostCount: 1, Glob: "/c", Port: "http",
			State: "rejected", Rev: 1, Message: "no number",
		}}}, []any{s.Outcome, s.Rows})
		require.Contains(t, body(t, get(t, url+"/metrics")), "\ndoozerd_mirrors_rejecting 1\n")

		stream.Body.Close()
		poll.Until(t, "the mirror is unlisted", func() bool { return listWatchers(t, url, "path=/&ask=0").Programs == 0 })
		assert.Equal(t, 1, listWatchers(t, url, "path=/c&wait=1&since_ms=60000").Counts.Gone)
		require.Contains(t, body(t, get(t, url+"/metrics")), "\ndoozerd_mirrors_rejecting 0\n")
	}
}

// A shared stream carries the watches that its client has ended, and those that are unlisted.
func TestEndedAndUnlistedWatchesAreNoFollowers(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/c/a", "1")
	_, url := start(t, configOf(w.Store))
	watch := watchAfter("/c", 1)
	_, stream := openMirrors(t, url, "POST", "/v1/watches", watchList(watch, watch, watch, watch), "id 1,,-,2")
	countsAfter := func(reports string) watchers.Counts {
		text := fmt.Sprintf(`{"stream":%q,"reports":[%s]}`, stream.Header.Get(streamHeader), reports)
		assert.Equal(t, http.StatusNoContent, call(t, "POST", url+"/v1/reports", text, "Content-Type", "application/json").status)
		return listWatchers(t, url, "path=/c&ask=0").Counts
	}

	const rejection = `{"watch":0,"number":%d,"checked":1,"rejection":"no"}`
	assert.Equal(t, watchers.Counts{Rejected: 1, Plain: 1, Behind: 1}, countsAfter(fmt.Sprintf(rejection, 1)))
	assert.Equal(t, watchers.Counts{Behind: 1}, countsAfter(`{"ended":true},{"watch":1,"ended":true},{"watch":2,"ended":true}`))
	assert.Equal(t, watchers.Counts{Behind: 1}, countsAfter(`{"ended":true},`+fmt.Sprintf(rejection, 2)))
	require.Contains(t, body(t, get(t, url+"/metrics")), "\ndoozerd_mirrors_rejecting 0\n")
}

func TestLongPollIsListedAsAPlainWatch(t *testing.T) {
	w := newWriter(t, store.Config{})
	rev := w.set("/c/a", "1")
	s, url := start(t, configOf(w.Store))
	send(t, url, fmt.Sprintf("GET /v1/files/c/a?newer=%d&wait=50 HTTP/1.1\r\nHost: localhost\r\n\r\n", rev))
	poll.Until(t, "the request waits", func() bool { return listWatchers(t, url, "path=/c").Counts.Plain == 1 })
	rev = w.set("/c/a", "2")
	poll.Until(t, "the request has ended", func() bool { return s.limits.Followers.Len() == 0 })

	// The wait for that change still names it, and the wait for the next one does not.
	const query = "path=/c&wait=30&since_ms=60000&rev="
	assert.Equal(t, watchers.Unconfirmed, listWatchers(t, url, fmt.Sprint(query, rev)).Outcome)
	assert.Equal(t, watchers.Nobody, listWatchers(t, url, fmt.Sprint(query, w.set("/c/a", "3"))).Outcome)
}

func TestInvalidQueriesAndReportsNameTheirCause(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/c/a", "1")
	s, url := start(t, configOf(w.Store))
	for _, c := range []struct{ method, address, body, mirrors, want string }{
		{"GET", "/v1/watchers", "", "", "needs 1 to 1000 paths"},
		{"GET", "/v1/watchers?path=/c/*", "", "", "BAD_PATH"},
		{"GET", "/v1/watchers?path=/c&rev=99", "", "", "has not reached revision 99"},
		{"GET", "/v1/watchers?path=/c&since_ms=5", "", "", "since_ms needs wait"},
		{"GET", "/v1/watch", "", "id 1,2", "2 entries for 1 watches"},
		{"GET", "/v1/watch", "", "id x", "not a number"},
		{"POST", "/v1/reports", `{"reports":[{"number":1}]}`, "", streamHeader},
		{"POST", "/v1/reports", `{"stream":"a.b","reports":[{"checked":1}]}`, "", "needs a number"},
	} {
		_, resp := openMirrors(t, url, c.method, c.address, c.body, c.mirrors)
		assert.Equal(t, http.StatusBadRequest, resp.StatusCode, c)
		require.Contains(t, body(t, resp), c.want)
	}
	assert.Equal(t, 0, s.limits.Followers.Len())
}
