package web

import (
	"bufio"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/store"
)

// watch opens a watch. It returns a function that returns the next change, and skips events without
// data.
func watch(t *testing.T, url, query string, header ...string) func() event {
	t.Helper()
	resp := get(t, url+"/v1/watch"+query, header...)
	assert.Equal(t, http.StatusOK, resp.StatusCode)
	assert.Equal(t, "text/event-stream", resp.Header.Get("Content-Type"))
	r := reader{in: bufio.NewReader(resp.Body)}
	return func() event {
		for {
			ev, err := r.next()
			assert.Equal(t, nil, err)
			if ev.data != "" {
				recordExchange(t, exchange{EventKind: ev.kind, EventData: ev.data})
				return ev
			}
		}
	}
}

// Wherever a connection breaks, the next one continues after the last event, even inside a
// transaction.
func TestWatchResumes(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set("/a", "one")
	m, err := store.EncodeTxn([]store.Step{
		{Kind: store.Set, Path: "/a", Value: []byte("<two>\n"), Rev: store.Clobber},
		{Kind: store.Set, Path: "/other/a", Rev: store.Clobber},
		{Kind: store.Set, Path: "/b", Value: []byte{0xff}, Rev: store.Clobber},
		{Kind: store.Set, Path: "/c", Rev: store.Clobber},
	})

	w.apply(m, err)
	w.set("/other/b", "")
	w.del("/a")
	w.set("/z", "last")
	want := []event{
		{"set", "1", `{"path":"/a","rev":1,"value":"one"}`},
		{"set", "2.1", `{"path":"/a","rev":2,"value":"\u003ctwo\u003e\n","more":true}`},
		{"set", "2.2", `{"path":"/b","rev":2,"base64":"/w==","more":true}`},
		{"set", "2", `{"path":"/c","rev":2,"value":""}`},
		{"del", "4", `{"path":"/a","rev":4}`},
		{"set", "5", `{"path":"/z","rev":5,"value":"last"}`},
	}

	for i := range want {
		header := []string{}
		if i > 0 {
			header = []string{"Last-Event-ID", want[i-1].id}
		}
		next := watch(t, url, "?rev=1&glob=/?", header...)
		for _, ev := range want[i:] {
			assert.Equal(t, ev, next())
		}
	}

	next := watch(t, url, "?glob=/z", "Last-Event-ID", "4")
	assert.Equal(t, want[5], next())
	next = watch(t, url, "")
	w.set("/new", "")
	assert.Equal(t, `{"path":"/new","rev":6,"value":""}`, next().data)
}

// A watch that saw no change for a long time can still resume, because beats keep its position up
// to date.
func TestQuietWatchKnowsItsPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t, store.Config{History: 10})
		g, err := store.CompileGlob("/quiet")
		assert.Equal(t, nil, err)
		changes, err := w.Watch(g, 1)
		assert.Equal(t, nil, err)
		var said []string
		f := watchStream{
			period:  usualBeat,
			Server:  &Server{cfg: configOf(w.Store), limits: fewStreams(1)},
			changes: visible.NewChanges(changes, g, nil),
			out: frames{write: func(p []byte) error {
				said = append(said, string(p))
				return nil
			}},
		}

		go f.run(t.Context(), f.out)
		synctest.Wait()
		assert.Equal(t, []string{": up to here\nid: 0\n\n"}, said)
		for range 100 {
			w.set("/busy", "")
		}
		time.Sleep(usualBeat)
		synctest.Wait()
		assert.Equal(t, ": up to here\nid: 100\n\n", said[len(said)-1])
	})
}

func TestWatchTooLate(t *testing.T) {
	w := newWriter(t, store.Config{History: 10})
	_, url := start(t, Config{Store: w.Store})
	for range 20 {
		w.set("/x", "")
	}
	got := call(t, "GET", url+"/v1/watch?rev=5", "")
	assert.Equal(t, http.StatusGone, got.status)
	assert.Equal(t,
		`{"error":"TOO_LATE","detail":"too late: cannot watch from revision 5, the earliest possible revision is 11"}`,
		got.body)

	all, err := store.CompileGlob("/**")
	assert.Equal(t, nil, err)
	changes, err := w.Watch(all, 20)
	assert.Equal(t, nil, err)
	var said []string
	f := watchStream{
		period:  usualBeat,
		Server:  &Server{cfg: configOf(w.Store), limits: fewStreams(1)},
		changes: visible.NewChanges(changes, all, nil),
		out: frames{write: func(p []byte) error {
			for range 300 { // meanwhile the history moves past the client
				w.set("/x", "")
			}
			said = append(said, string(p))
			return nil
		}},
	}
	assert.Equal(t, nil, f.run(t.Context(), f.out))
	assert.Equal(t, 2, len(said))
	assert.Equal(t, "event: set\nid: 20\ndata: {\"path\":\"/x\",\"rev\":20,\"value\":\"\"}\n\n", said[0])
	assert.Equal(t, "event: end\ndata: {\"error\":\"TOO_LATE\",\"detail\":\"too late\"}\n\n", said[1])
}

func TestWatchesAreStreams(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.Most = apitest.FewStreams(1)
	s, url := start(t, Config{Store: w.Store, Node: lone{w}})
	open(t, url, "")
	got := call(t, "GET", url+"/v1/watch", "")
	assert.Equal(t, http.StatusServiceUnavailable, got.status)
	assert.Equal(t, "5", got.header.Get("Retry-After"))
	assert.T(t, strings.HasPrefix(got.body, `{"error":"OTHER","detail":"too many streams`), got.body)
	assert.Equal(t, 1, s.limits.Usage().HTTPStreams)
}

func TestPlaces(t *testing.T) {
	for _, id := range []string{"0", "1", "41", "41.1", "41.128", "9223372036854775807"} {
		p, err := parsePosition(id)
		assert.Equal(t, nil, err)
		assert.Equal(t, id, p.String())
	}
	ofRelease111, err := parsePosition("41.1@17/")
	assert.Equal(t, nil, err)
	assert.Equal(t, "41.1/", ofRelease111.String())
	for _, id := range []string{
		"x", "-1", "01", "1.", "1.0", "1.-1", "0.1", "1.1.1", "1@x", "1@2", " 1",
		"9223372036854775808", "-9223372036854775808.1",
	} {
		_, err := parsePosition(id)
		assert.T(t, err != nil, id)
	}
}

// A client that knows revisions which the cluster never reached has them from another cluster. It
// gets an error, and does not wait.
func TestWatchAfterAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t, store.Config{})
		s, err := New(Config{Store: w.Store, Node: lone{w}})
		assert.Equal(t, nil, err)
		w.set("/a", "")
		assert.Equal(t, nil, s.checkReached(t.Context(), 1))
		err = s.checkReached(t.Context(), 1000)
		assert.Equal(t, "too late: revision 1000 is from another cluster; this cluster is at 1", fmt.Sprint(err))
		assert.Equal(t, http.StatusGone, problemOf(err).status)
		time.AfterFunc(time.Second, func() { w.set("/a", "") }) // another node is ahead
		assert.Equal(t, nil, s.checkReached(t.Context(), 2))
	})
}

func TestWatchNamesItsBeat(t *testing.T) {
	_, url := loneNode(t, store.Config{})
	assert.Equal(t, "3000", get(t, url+"/v1/watch?glob=/a").Header.Get(beatHeader))
	for wish, want := range map[string]string{"1": "1000", "2000": "2000", "60000": "10000"} {
		assert.Equal(t, want, get(t, url+"/v1/watch?glob=/a", beatHeader, wish).Header.Get(beatHeader))
	}
	assert.Equal(t, http.StatusBadRequest, get(t, url+"/v1/watch?glob=/a", beatHeader, "1s").StatusCode)
	assert.Equal(t, 1400*time.Millisecond, beatPeriod(133, quickestBeat))
	assert.Equal(t, 5*time.Second, beatPeriod(500, quickestBeat))
	assert.Equal(t, 10*time.Second, beatPeriod(50_000, usualBeat))
}

// A power cut can drop the latest pulses. A client that has only its last id still resumes then.
func TestBeatNamesNoUnsavedPulse(t *testing.T) {
	n, url := startJournaled(t)
	n.set(ctl.Journals, "J")
	first := n.set(ctl.Durable, ctl.DurableOn)
	saved := n.set(ctl.NodeFile("A", ctl.Applied), "1")
	n.save(saved)
	unsaved := n.set(ctl.NodeFile("A", ctl.Applied), "2")

	firstBeat := func(header ...string) string {
		r := reader{in: bufio.NewReader(get(t, fmt.Sprint(url, "/v1/watch?glob=/a&rev=", first), header...).Body)}
		for {
			ev, err := r.next()
			assert.Equal(t, nil, err)
			if ev.id != "" {
				return ev.id
			}
		}
	}
	assert.Equal(t, fmt.Sprint(saved), firstBeat())
	assert.Equal(t, fmt.Sprint(unsaved), firstBeat(seenHeader, "0"))
}
