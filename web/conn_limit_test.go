package web

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/store"
)

// withLimits returns the configuration for a node with few places for HTTP alone.
func withLimits(w *writer, clients, memory int) Config {
	return Config{Store: w.Store, Node: &apitest.Node{Tree: w.Store, Most: api.LimitsConfig{
		Clients: clients, HostClients: 1 << 20, Watches: 1 << 20, Memory: memory, Buffers: memory,
		Requests: 4, Waits: 1, Spare: 8, Pages: 1,
	}}}
}

// send opens a connection, and sends some text.
func send(t testing.TB, url, text string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
	return c
}

// Connections without a request make room for new ones. Streams are requests in progress, so they
// stay.
func TestOldestConnMakesRoom(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/a", "1")
	s, url := start(t, withLimits(w, 1, 1<<20))
	p, next := open(t, url, ""), watch(t, url, "")
	p.until(t, map[string]string{"/a": "1 1"})

	first := send(t, url, "")
	for range 20 {
		send(t, url, "")
	}
	_, err := io.Copy(io.Discard, first) // until it is closed
	assert.Equal(t, nil, err)
	assert.Equal(t, http.StatusOK, get(t, url+"/").StatusCode)
	w.set("/a", "2")
	p.until(t, map[string]string{"/a": "2 2"})
	assert.Equal(t, "2", next().id)
	poll.Until(t, "the others have ended", func() bool { return s.conns.count() == 1+4+8 })
	assert.Equal(t, int64(2+21+1-13), s.conns.evicted.Load())
}

// A request without the secret takes no place, even while its body is missing.
func TestStrangersTakeNoPlace(t *testing.T) {
	w := newWriter(t, store.Config{})
	cfg := withLimits(w, 1, 1<<20)
	var err error
	cfg.Secrets, err = access.New("rw", "ro")
	assert.Equal(t, nil, err)
	s, url := start(t, cfg)
	for range 30 {
		send(t, url, "PUT /v1/files/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n")
	}
	assert.Equal(t, 200, call(t, "PUT", strings.Replace(url, "//", "//:rw@", 1)+"/v1/files/a", "x").status)
	assert.Equal(t, int64(0), s.limits.Usage().Refused)
}

// A full node refuses only the requests that would wait.
func TestOnlyWaitingTakesPlaces(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set(ctl.Sessions+"/s", "")
	w.set(ctl.Sessions+"/holder", "")
	w.set(ctl.Links+"/taken/first", "holder")
	rev := w.set("/taken/first", "")
	s, url := start(t, withLimits(w, 3, 1<<20))
	for range 3 {
		watch(t, url, "")
	}

	for _, c := range []struct {
		method, path string
		status       int
	}{
		{"POST", "locks/free?session=s&wait=9", 200},
		{"POST", "locks/free?session=s&wait=9", 200},
		{"GET", "locks/taken?wait=9", 200},
		{"GET", "files/taken/first?newer=0&wait=9", 200},
		{"PUT", "sessions/s", 200},
		{"POST", "locks/taken?session=s", 423},
		{"POST", "locks/taken?session=s&wait=9", 503},
		{"GET", fmt.Sprint("locks/taken?wait=9&token=", rev), 503},
		{"GET", fmt.Sprint("files/taken/first?wait=9&newer=", rev), 503},
		{"GET", "watch", 503},
	} {
		got := call(t, c.method, url+"/v1/"+c.path, "")
		assert.Equal(t, c.status, got.status, c, got.body)
		assert.Equal(t, c.status == 503, strings.Contains(got.body, `"reason":"NODE_FULL"`), c, got.body)
	}
	_, place := w.View().Stat("/taken/s" + ownPlace)
	assert.Equal(t, store.Missing, place)
	assert.Equal(t, int64(4), s.limits.Usage().Refused)
}

// When programs hold all their places, a node says so, and can still be looked at.
func TestFullNodeCanBeLookedAt(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/a", "1")
	cfg := withLimits(w, 2, 1<<20)
	warnings := make(chan string, 100)
	cfg.Warn = func(msg string, args ...any) { warnings <- fmt.Sprintln(msg, args) }
	cfg.Node.(*apitest.Node).AuditLog = &audit.Log{Warn: cfg.Warn}
	s, url := start(t, cfg)
	for range 2 {
		watch(t, url, "")
	}
	for range 4 {
		assert.Equal(t, nil, s.limits.BeginRequest(new(api.Request)))
	}

	got := call(t, "GET", url+"/v1/files/a", "")
	assert.Equal(t, `{"error":"OTHER","detail":"node full","reason":"NODE_FULL"}`, got.body)
	assert.Equal(t, []any{503, "5"}, []any{got.status, got.header.Get("Retry-After")})
	assert.T(t, strings.Contains(<-warnings, "node full: 2 clients (-max-clients"))

	open(t, url, "").until(t, map[string]string{"/a": "1 1"})
	for _, path := range []string{
		"/", "/static/main.js", "/livez", "/readyz", "/metrics", "/v1/health", "/v1/cluster", "/v1/stats",
	} {
		assert.Equal(t, 200, call(t, "GET", url+path, "").status, path)
	}
}

// The page also opens a watch, to step through the history.
func TestWatchOfPageHasPlaceOfPage(t *testing.T) {
	w := newWriter(t, store.Config{})
	_, url := start(t, withLimits(w, 1, 1<<20))
	watch(t, url, "")
	other := get(t, url+"/v1/watch", "User-Agent", "Mozilla/5.0") // many programs call themselves so
	assert.Equal(t, 503, other.StatusCode)
	watch(t, url, "?page=1")
}

// When unread answers fill the memory, stalled readers are disconnected: the largest answer first, and
// only as many as necessary. A change that several are reading counts once.
func TestSlowReadersMakeRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t, store.Config{})
		for _, size := range []int{200, 400, 900} {
			w.set(fmt.Sprint("/", size), strings.Repeat("x", size<<10))
		}
		s, l := serveOnPipes(t, withLimits(w, 9, 2900<<10))
		ask := func(size int) net.Conn {
			c := l.dial()
			t.Cleanup(func() { c.Close() })
			fmt.Fprintf(c, "GET /v1/watch?rev=1&glob=/%d HTTP/1.1\r\nHost: localhost\r\n\r\n", size)
			_, err := io.ReadFull(c, make([]byte, 1000))
			assert.Equal(t, nil, err)
			return c
		}
		small, large, reading := ask(200), ask(400), ask(900)
		for range 5 {
			ask(200)
		}

		for range 2*api.StallTime/memoryCheck + 3 {
			time.Sleep(memoryCheck / 2)
			_, err := io.ReadFull(reading, make([]byte, chunk))
			assert.Equal(t, nil, err)
		}
		assert.Equal(t, int64(1), s.cfg.Counts.Ended.Unread.Load())
		_, err := large.Read(make([]byte, 1))
		assert.Equal(t, io.EOF, err)
		_, err = small.Read(make([]byte, 1))
		assert.Equal(t, nil, err)
	})
}

// Watches and long polls are refused by their memory, which is free again when they end.
func TestWatchesFitTheMemory(t *testing.T) {
	w := newWriter(t, store.Config{})
	s, url := start(t, withLimits(w, 99, 5*api.HTTPBytes))
	var open []*http.Response
	for range 4 {
		open = append(open, get(t, url+"/v1/watch"))
		assert.Equal(t, 200, open[len(open)-1].StatusCode)
	}
	for _, path := range []string{"/v1/watch", "/v1/files/a?newer=0&wait=5"} {
		refused := get(t, url+path)
		text, _ := io.ReadAll(refused.Body)
		assert.T(t, refused.StatusCode == 503 && strings.Contains(string(text), "memory"), string(text))
	}
	assert.Equal(t, 404, get(t, url+"/v1/files/a").StatusCode)

	for _, answer := range open {
		answer.Body.Close()
	}
	poll.Until(t, "all is free", func() bool { return s.limits.Ledger.Used() == 0 })
}

// A long poll keeps no old tree in memory.
func TestLongPollKeepsNoTree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, polls = 1_000_000, 10
		w := newWriter(t, store.Config{History: 1})
		_, l := serveOnPipes(t, configOf(w.Store))
		before := usedMemory()
		for range polls {
			for range 40 { // more than a chunk of the history
				w.set("/small", "")
			}
			w.set("/big", strings.Repeat("x", size))
			c := l.dial()
			t.Cleanup(func() { c.Close() })
			io.WriteString(c, "GET /v1/files/a?newer=0&wait=50 HTTP/1.0\r\nHost: localhost\r\n\r\n")
			synctest.Wait()
		}
		grown := usedMemory() - before
		assert.T(t, grown < polls*size/2, grown)
	})
}

// Proxies give up after a minute.
func TestLongestWaitEndsWithinAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t, store.Config{})
		w.set("/a", "1")
		_, l := serveOnPipes(t, configOf(w.Store))
		c, began := l.dial(), time.Now()
		io.WriteString(c, "GET /v1/files/a?newer=1&wait=60 HTTP/1.0\r\nHost: localhost\r\n\r\n")
		answer, err := io.ReadAll(c)
		assert.Equal(t, nil, err)
		assert.T(t, strings.HasPrefix(string(answer), "HTTP/1.0 200"), string(answer))
		assert.Equal(t, 55*time.Second, time.Since(began))
	})
}

// serveOnPipes starts a server in a synctest bubble.
func serveOnPipes(t *testing.T, cfg Config) (*Server, pipes) {
	t.Helper()
	s, err := New(cfg)
	assert.Equal(t, nil, err)
	l := newPipes()
	go s.Serve(l)
	t.Cleanup(func() { s.Shutdown(context.Background()) })
	return s, l
}
