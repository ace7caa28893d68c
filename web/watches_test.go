package web

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/store"
)

// sharedReader sorts the events of a shared stream by their watches.
type sharedReader struct {
	t      *testing.T
	in     *bufio.Reader
	unread map[string][]event
}

func watchList(watches ...string) string { return `{"watches":[` + strings.Join(watches, ",") + `]}` }

func watchAfter(glob string, after any) string {
	return fmt.Sprintf(`{"glob":%q,"after":"%v"}`, glob, after)
}

func openShared(t *testing.T, url string, watches ...string) *sharedReader {
	t.Helper()
	resp, err := (&http.Client{Timeout: patience}).Post(url+"/v1/watches", jsonType, strings.NewReader(watchList(watches...)))
	assert.Equal(t, nil, err)
	t.Cleanup(func() { resp.Body.Close() })
	assert.Equal(t, http.StatusOK, resp.StatusCode)
	return &sharedReader{t, bufio.NewReader(resp.Body), map[string][]event{}}
}

// next returns the next event of a watch.
func (r *sharedReader) next(watch int) event {
	r.t.Helper()
	key := fmt.Sprintf("watch: %d\n", watch)
	for len(r.unread[key]) == 0 {
		first, err := r.in.ReadString('\n')
		assert.Equal(r.t, nil, err)
		ev, err := (&reader{in: r.in}).next()
		assert.Equal(r.t, nil, err)
		r.unread[first] = append(r.unread[first], ev)
	}
	ev := r.unread[key][0]
	r.unread[key] = r.unread[key][1:]
	return ev
}

// nextData is next for events with data.
func (r *sharedReader) nextData(watch int) (ev event) {
	r.t.Helper()
	for ev.data == "" {
		ev = r.next(watch)
	}
	recordExchange(r.t, exchange{EventKind: ev.kind, EventData: ev.data})
	var told struct{ Watch *int } // all that a standard parser shows of the index
	assert.Equal(r.t, nil, json.Unmarshal([]byte(ev.data), &told))
	assert.Equal(r.t, &watch, told.Watch)
	return ev
}

// A large value is written from the buffer that all watches share.
func TestLargeChangeHasIndexOfEachWatch(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	value := strings.Repeat("x", 2*maxCopied)
	w.set("/a", value)
	r := openShared(t, url, watchAfter("/a", 0), watchAfter("/?", 0))
	for watch := range 2 {
		require.Contains(t, r.nextData(watch).data, `"`+value+`"`)
	}
}

func TestSharedWatchesHaveTheirOwnPositions(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set("/a", "")
	w.apply(store.EncodeTxn([]store.Step{
		{Kind: store.Set, Path: "/a", Rev: store.Clobber}, {Kind: store.Set, Path: "/b", Rev: store.Clobber},
	}))
	checked := call(t, "GET", url+"/v1/watch?glob=/a", "", checkHeader, "1")
	assert.Equal(t, http.StatusNoContent, checked.status)

	r := openShared(t, url, watchAfter("/?", 0), watchAfter("/?", "2.1"), watchAfter("/a", checked.header.Get(positionHeader)))
	w.del("/a")
	for watch, ids := range [][]string{{"1", "2.1", "2", "3"}, {"2", "3"}, {"3"}} {
		for _, id := range ids {
			assert.Equal(t, id, r.nextData(watch).id, watch)
		}
	}
}

// An error ends only its watch. A withdrawn secret ends the stream, so that the client can continue
// all watches with a newer one.
func TestSharedWatchEndsAlone(t *testing.T) {
	n := newGuardedNode(t, newWriter(t, store.Config{History: 20}).Store)
	n.node.t = t
	for range 50 {
		n.node.set("/a/x", "")
	}
	n.setRules("read /a/**\nread /b/**")
	now := n.node.View().Applied()
	url := strings.Replace(n.url, "//", "//deploy:"+strings.ReplaceAll(userPassword, " ", "%20")+"@", 1)
	r := openShared(t, url, watchAfter("/c/*", now), watchAfter("/a/*", 1), watchAfter("/b/*", now),
		fmt.Sprintf(`{"glob":"/?/*","after":"%d","until":"rights-change"}`, now), watchAfter("/a/*", now))
	n.setRules("read /a/**")
	for watch, why := range []string{"PERMISSION_DENIED", "TOO_LATE", "PERMISSION_DENIED", "RIGHTS_CHANGED"} {
		require.Contains(t, r.nextData(watch).data, why)
	}
	n.node.set("/a/x", "news")
	require.Contains(t, r.nextData(4).data, "news")

	n.ask("rw", "DELETE", "/v1/files"+rights.FilePath("deploy"), "")
	rest, err := io.ReadAll(r.in)
	assert.T(t, err == nil && !strings.Contains(string(rest), "event"), string(rest), err)
}

func TestSharedWatchesCountAndAreHandedOver(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.Most = apitest.FewStreams(2)
	s, url := start(t, Config{Store: w.Store, Node: lone{w}})
	one := watchAfter("/a", 0)
	r := openShared(t, url, one, one, one)
	assert.Equal(t, 1, strings.Count(r.next(0).data+r.next(1).data+r.next(2).data, "NODE_FULL"))
	assert.Equal(t, 2, s.limits.Usage().Watches)

	rev := w.set("/b", "")
	s.limits.HandOver.Run(t.Context(), 0)
	rest, err := io.ReadAll(r.in)
	assert.Equal(t, nil, err)
	require.Contains(t, string(rest), fmt.Sprintf("watch: 0\nid: %d\n", rev))
	require.Contains(t, string(rest), "\n\nevent: leave\n")
	assert.Equal(t, http.StatusServiceUnavailable, call(t, "POST", url+"/v1/watches", watchList(one)).status)
	poll.Until(t, "no watch counts", func() bool { return s.limits.Usage().Watches == 0 })
}

func TestBadListsOfWatches(t *testing.T) {
	_, url := loneNode(t, store.Config{})
	good := watchAfter("/a", 0)
	for body, says := range map[string]string{
		"[]":                                 "not a list of watches",
		"{}":                                 "has no list",
		watchList(good, `{"after":""}`):      "watch 1: the parameter after is",
		watchList(watchAfter("a", 0)):        "watch 0: bad path",
		watchList(`{"rev":1}`):               "rev",
		watchList(`{"after":"1","seen":-1}`): "the parameter seen is -1",
		watchList(strings.Repeat(good+",", maxSharedWatches) + good): "not 1025",
	} {
		got := call(t, "POST", url+"/v1/watches", body)
		assert.Equal(t, http.StatusBadRequest, got.status, says)
		require.Contains(t, got.body, says)
	}
}

// runShared runs a stream in virtual time. heard returns what it has sent since the last call.
func runShared(t *testing.T, s *Server, after int64, globs ...string) (heard func() string) {
	st := &sharedStream{Server: s, meter: new(load.Meter), period: usualBeat, wake: make(chan struct{}, 1)}
	for i, glob := range globs {
		spec := watchSpec{glob: store.MustCompileGlob(glob), after: watchPosition{rev: after}}
		st.watches = append(st.watches, &sharedWatch{stream: st, index: i, spec: spec, sent: spec.after})
	}
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	said := make(chan string, 999)
	go st.run(ctx, frames{write: func(p []byte) error { said <- string(p); return nil }})
	return func() (text string) {
		for synctest.Wait(); len(said) > 0; {
			text += <-said
		}
		return text
	}
}

// No beat or hand-over passes a change that waits for the disks, and the other watches continue.
func TestSharedWatchWaitsForDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newJournaled(t)
		n.set(ctl.Journals, "J")
		saved := n.set(ctl.Durable, ctl.DurableOn)
		n.save(saved)
		rev := n.set("/a", "")
		s := &Server{cfg: configOf(n.Store), limits: fewStreams(2), durable: n.disk}
		heard := runShared(t, s, saved, "/a", "/b")
		assert.T(t, !strings.Contains(heard(), "watch: 0"))
		time.Sleep(usualBeat)
		assert.Equal(t, fmt.Sprintf("id: %d\n\nwatch: 1\nid: %d\n\n", rev-1, rev), heard())
		s.limits.HandOver.Run(t.Context(), 0)
		assert.T(t, !strings.Contains(heard(), "leave"))
		n.save(rev)
		_, rest, _ := strings.Cut(heard(), "watch: 0\nevent: set")
		require.Contains(t, rest, "event: leave")
	})
}

func TestHandOverContinuesWhenWatchEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := withJournal(newWriter(t, store.Config{History: 20}))
		n.set(ctl.Journals, "J")
		saved := n.set(ctl.Durable, ctl.DurableOn)
		n.save(saved)
		rev := n.set("/a", "")
		s := &Server{cfg: configOf(n.Store), limits: fewStreams(2), durable: n.disk}
		heard := runShared(t, s, saved, "/a", "/b")
		heard()
		for range 50 { // the first watch waits for the disks, and falls off the history
			rev = n.set("/a", "")
		}
		s.limits.HandOver.Run(t.Context(), 0)
		heard()
		n.save(rev)
		_, rest, _ := strings.Cut(heard(), "watch: 0\nevent: end")
		require.Contains(t, rest, "event: leave")
	})
}

// A client can reopen its stream although the history is shorter than a beat.
func TestQuietPositionStaysInHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t, store.Config{History: 20})
		heard := runShared(t, &Server{cfg: configOf(w.Store), limits: fewStreams(1)}, 0, "/quiet")
		heard()
		for range 50 {
			w.set("/busy", "")
		}
		time.Sleep(beatGrid)
		assert.Equal(t, "watch: 0\nid: 50\n\n", heard())
	})
}

// Streams that have begun at different times beat together, and none later than its period.
func TestBeatsShareWakeUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Server{cfg: configOf(newWriter(t, store.Config{}).Store), limits: fewStreams(2)}
		first := runShared(t, s, 0, "/a")
		first()
		time.Sleep(beatGrid / 2)
		second := runShared(t, s, 0, "/a")
		second()
		time.Sleep(beatGrid / 2)
		for _, pause := range []time.Duration{usualBeat - beatGrid, usualBeat, usualBeat} {
			time.Sleep(pause - time.Millisecond)
			assert.Equal(t, "", first()+second())
			time.Sleep(time.Millisecond)
			assert.T(t, first() != "" && second() != "")
		}
	})
}

func TestNoCheckOfPositionsWithoutStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var streams sharedStreams
		a, b := new(sharedStream), new(sharedStream)
		streams.add(a)
		streams.add(b)
		streams.remove(a)
		check := streams.check
		assert.T(t, check != nil)
		streams.remove(b)
		assert.T(t, streams.check == nil && !check.Stop())
	})
}
