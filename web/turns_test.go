package web

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"runtime/debug"
	runtimemetrics "runtime/metrics"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// withLists returns a store with many instances, of which each has a session and a place in the queue of /lock. The
// last revision has deleted as many files.
func withLists(t testing.TB, instances int) *writer {
	w := newWriter(t, store.Config{})
	w.set("/ctl/format", "1")
	w.set("/few/a", "1")
	w.set("/large", strings.Repeat("x", store.MaxValue/2))
	for i := range instances {
		session := fmt.Sprint("S", i)
		w.addSession(session)
		w.enqueue("/lock", session, 1)
		w.set(fmt.Sprint("/services/web/host-", i), "10.0.0.1:80")
		w.set(fmt.Sprint("/old/", i), "")
	}
	w.apply(store.EncodeTxn([]store.Step{{Kind: store.DelRange, Path: "/old", Rev: store.Clobber}}))
	return w
}

// expensiveReads has requests that need a turn in a store from withLists.
var expensiveReads = []string{
	"/v1/walk?glob=/services/**&limit=10000", "/v1/walk?glob=/services/**&limit=10000&instances=1", "/v1/walk?glob=/**/none",
	"/v1/walk?glob=/large&values=1", "/v1/files/services/web?limit=10000", "/v1/files/few/a?at=1s", "/v1/locks/lock",
	"/v1/changes", "/v1/changes?skip=0", "/v1/changes?journal=1&skip=0", "/v1/last-change?path=/few",
	"/v1/search?text=10", "/v1/export?path=/services", "/v1/services", "/v1/services?service=none&gone=1",
	"/v1/instances?service=web", "/v1/instances?service=web&newer=2&wait=1", "/v1/prometheus-sd", "/v1/sessions",
	"/v1/clients", "/v1/undo-plan?path=/services&to=2", "/v1/transfer-plan?from=/few&to=/new",
	"/v1/deletion-plan?path=/services", "/v1/watchers?path=/few",
}

// cheapReads has requests that never wait for a turn in such a store.
var cheapReads = []string{
	"/readyz?verbose", "/metrics", "/v1/cluster", "/v1/health", "/v1/stats", "/v1/openapi.json", "/v1/access?path=/a",
	"/v1/rules", "/v1/stamp", "/v1/files/large", "/v1/files/few", "/v1/files/services/web?limit=10", "/v1/walk?glob=/few/**&values=1",
	"/v1/walk?glob=/services/**&limit=1", "/v1/elections/lock", "/v1/locks/few", "/v1/services?service=none", "/v1/watch",
}

// takeAllTurns makes the expensive reads of the clients on pipes wait, until the result is called.
func takeAllTurns(t *testing.T, s *Server) (release func()) {
	var h api.Holder
	s.limits.Ledger.Assign(&h, api.OwnerOf("", netip.Addr{}))
	var turns []*api.Turn
	for {
		turn, ok := h.TryTurn(1)
		if !ok {
			break
		}
		turns = append(turns, turn)
	}
	release = func() {
		for _, turn := range turns {
			turn.End()
		}
	}
	t.Cleanup(release)
	return release
}

// askOnPipe sends a request on a new connection.
func askOnPipe(t testing.TB, l pipes, method, address, body string) net.Conn {
	c := l.dial()
	t.Cleanup(func() { c.Close() })
	fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", method, address, len(body), body)
	return c
}

func answerOn(t testing.TB, c io.Reader) *http.Response {
	t.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// Each expensive read waits for its turn, also for longer than writeTimeout, and without a view. Meanwhile the other
// requests are served.
func TestExpensiveReadsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withLists(t, sampleSteps+maxChanges)
		s, l := serveOnPipes(t, Config{Store: w.Store, Node: lone{w}})
		for _, pattern := range s.patterns { // so that a new route is not forgotten
			route, isAPI := strings.CutPrefix(strings.TrimSuffix(pattern, "{path...}"), "GET /v1/")
			isOfRoute := func(address string) bool { return strings.HasPrefix(address, "/v1/"+route) }
			assert.T(t, !isAPI || slices.ContainsFunc(slices.Concat(expensiveReads, cheapReads), isOfRoute), pattern)
		}

		release, began := takeAllTurns(t, s), time.Now()
		waiting := make(map[string]net.Conn)
		ask := func(method, address, body string) {
			waiting[address] = askOnPipe(t, l, method, address, body)
			synctest.Wait()
			assert.Equal(t, len(waiting), s.limits.Ledger.WaitingReads(), address)
		}
		for _, address := range expensiveReads {
			ask("GET", address, "")
		}
		ask("POST", "/v1/check-edit?path=/a.yaml", strings.Repeat("- a\n", 100))
		ask("DELETE", "/v1/sessions/S1?version=0", "")
		assert.Equal(t, 0, len(s.conns.list(func(c *conn) bool { return c.memory.Keeps() })))

		for _, address := range cheapReads {
			c := askOnPipe(t, l, "GET", address, "")
			status := answerOn(t, c).StatusCode
			assert.T(t, status == http.StatusOK || address == "/v1/health", address, status)
			c.Close()
		}
		assert.Equal(t, http.StatusOK, answerOn(t, askOnPipe(t, l, "PUT", "/v1/sessions/S0", "")).StatusCode)
		assert.Equal(t, time.Duration(0), time.Since(began))

		time.Sleep(turnWait - time.Second)
		rev := w.set("/services/web/late", "10.0.0.2:80")
		release()
		for address, c := range waiting {
			resp := answerOn(t, c)
			text, want := body(t, resp), http.StatusOK
			switch {
			case strings.Contains(address, "version=0"):
				want = http.StatusPreconditionFailed
			case strings.Contains(address, "at=1s"): // the store's changes have no times
				want = http.StatusGone
			case address == "/v1/services":
				assert.T(t, strings.HasPrefix(text, fmt.Sprintf(`{"rev":%d,`, rev)), text[:50])
			}
			assert.Equal(t, want, resp.StatusCode, address, text[:min(len(text), 200)])
		}
		synctest.Wait()
		assert.Equal(t, int64(0), s.limits.Ledger.Used())
	})
}

// The page gets a tree of several parts, each in a turn.
func TestTreeOfPageTakesTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t, store.Config{})
		for i := range 3 * maxAnswer / previewLen / 2 {
			w.set(fmt.Sprint("/d", i%7, "/", i), strings.Repeat("x", previewLen))
		}
		s, l := serveOnPipes(t, configOf(w.Store))
		release := takeAllTurns(t, s)
		events := answerOn(t, askOnPipe(t, l, "GET", "/events", "")).Body
		p, done := &page{in: bufio.NewReader(events), tree: map[string]string{}}, make(chan error)
		go func() { done <- p.commit() }()
		synctest.Wait()
		assert.Equal(t, 1, s.limits.Ledger.WaitingReads())
		release()
		assert.Equal(t, nil, <-done)
		assert.Equal(t, w.files(), p.tree)
		assert.Equal(t, int64(0), s.limits.Ledger.Used())
	})
}

// A read without a turn gets status 503 at its deadline, and at once in a shutdown.
func TestWaitForTurnEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, l := serveOnPipes(t, configOf(newWriter(t, store.Config{}).Store))
		takeAllTurns(t, s)
		began := time.Now()
		resp := answerOn(t, askOnPipe(t, l, "GET", "/v1/changes", ""))
		assert.Equal(t, []any{503, "5", turnWait}, []any{resp.StatusCode, resp.Header.Get("Retry-After"), time.Since(began)})
		assert.T(t, strings.Contains(body(t, resp), "no turn"))

		c := askOnPipe(t, l, "GET", "/v1/changes", "")
		synctest.Wait()
		s.endStreams()
		assert.Equal(t, []any{503, turnWait}, []any{answerOn(t, c).StatusCode, time.Since(began)})
	})
}

// Waiting reads count as clients, and are charged. They leave the slots that renewals need.
func TestWaitingReadsLeaveRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients = 5
		w := newWriter(t, store.Config{})
		w.set(ctl.Sessions+"/s", "")
		s, l := serveOnPipes(t, withLimits(w, clients, 1<<30))
		takeAllTurns(t, s)
		for range clients {
			askOnPipe(t, l, "GET", "/v1/changes", "")
		}
		synctest.Wait()
		assert.Equal(t, clients, s.limits.Ledger.WaitingReads())
		assert.T(t, s.limits.Ledger.Used() >= clients*api.HTTPBytes)

		for range 10 {
			resp := answerOn(t, askOnPipe(t, l, "GET", "/v1/changes", ""))
			assert.Equal(t, []any{503, "5"}, []any{resp.StatusCode, resp.Header.Get("Retry-After")})
			assert.T(t, strings.Contains(body(t, resp), "NODE_FULL"))
		}
		assert.Equal(t, http.StatusOK, answerOn(t, askOnPipe(t, l, "PUT", "/v1/sessions/s", "")).StatusCode)
	})
}

// slowLink reads 16 KiB a second.
type slowLink struct{ io.Reader }

func (l slowLink) Read(p []byte) (int, error) {
	n, err := l.Reader.Read(p[:min(len(p), 16<<10)])
	time.Sleep(time.Duration(n) * time.Second / (16 << 10))
	return n, err
}

// Clients on slow links all get their answers, although these do not fit into the memory together, and each one
// takes longer than writeTimeout.
func TestSlowReadersFinish(t *testing.T) {
	for _, address := range []string{"/v1/walk?glob=/app/**&values=1", "/v1/export?path=/app", "/v1/files/app/a"} {
		synctest.Test(t, func(t *testing.T) {
			const size, readers, memory = 600_000, 2, 1 << 20
			w := newWriter(t, store.Config{})
			w.set("/app/a", strings.Repeat("x", size))
			s, l := serveOnPipes(t, withLimits(w, 99, memory))
			lengths := make(chan int)
			for range readers {
				c := askOnPipe(t, l, "GET", address, "")
				go func() { lengths <- len(body(t, answerOn(t, slowLink{c}))) }()
			}
			for range readers {
				assert.T(t, <-lengths >= size, address)
			}
			assert.Equal(t, int64(0), s.cfg.Counts.Ended.Unread.Load(), address)
		})
	}
}

// An asset or a value is in memory once, so any number of slow clients can read it.
func TestSlowReadersOfContentFinish(t *testing.T) {
	for _, address := range []string{"/v1/openapi.json", "/v1/files/a"} {
		synctest.Test(t, func(t *testing.T) {
			const readers = 20
			w := newWriter(t, store.Config{})
			w.set("/a", strings.Repeat("x", 2*chunk))
			cfg := withLimits(w, 99, 4*chunk)
			cfg.Node.(*apitest.Node).Most.Requests = readers
			_, l := serveOnPipes(t, cfg)
			var wg sync.WaitGroup
			for range readers {
				c := askOnPipe(t, l, "GET", address, "")
				wg.Go(func() {
					resp := answerOn(t, slowLink{c})
					if n, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode != http.StatusOK {
						t.Errorf("%s: status %d, %d bytes: %v", address, resp.StatusCode, n, err)
					}
				})
			}
			wg.Wait()
		})
	}
}

// A client can ask for one range of a value, or for several.
func TestRangesOfValue(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/a", "0123456789")
	_, l := serveOnPipes(t, configOf(w.Store))
	ask := func(ranges string) string {
		c := l.dial()
		defer c.Close()
		fmt.Fprintf(c, "GET /v1/files/a HTTP/1.1\r\nHost: localhost\r\nRange: bytes=%s\r\n\r\n", ranges)
		return body(t, answerOn(t, c))
	}
	assert.Equal(t, []string{"234", "789", "0123456789"}, []string{ask("2-4"), ask("-3"), ask("-99")})
	parts := ask("1-2,6-7")
	assert.T(t, strings.Contains(parts, "\r\n12\r\n") && strings.Contains(parts, "\r\n67\r\n"), parts)
}

// A client that reads nothing loses its connection, also if the node has memory to spare.
func TestStalledReaderEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t, store.Config{})
		w.set("/a", strings.Repeat("x", 600_000))
		s, l := serveOnPipes(t, configOf(w.Store))
		askOnPipe(t, l, "GET", "/v1/walk?values=1", "")
		time.Sleep(writeTimeout - memoryCheck)
		assert.T(t, s.limits.Ledger.Used() > 600_000)
		time.Sleep(3 * memoryCheck)
		assert.Equal(t, []any{0, int64(0)}, []any{s.conns.count(), s.limits.Ledger.Used()})
	})
}

// BenchmarkFootprints reports for each expensive read the peak of the live heap, and that of its reservation.
func BenchmarkFootprints(b *testing.B) {
	w := withLists(b, 20_000)
	s, err := New(Config{Store: w.Store, Node: lone{w}})
	if err != nil {
		b.Fatal(err)
	}
	l := newPipes()
	go s.Serve(l)
	defer s.Shutdown(b.Context())
	defer debug.SetGCPercent(debug.SetGCPercent(1))

	live := []runtimemetrics.Sample{{Name: "/gc/heap/live:bytes"}}
	for _, address := range expensiveReads {
		b.Run(strings.ReplaceAll(address, "/", "|"), func(b *testing.B) {
			var peak, reserved int64
			for b.Loop() {
				debug.FreeOSMemory()
				debug.FreeOSMemory() // The second collection empties the pools.
				runtimemetrics.Read(live)
				before, c, done := int64(live[0].Value.Uint64()), askOnPipe(b, l, "GET", address, ""), make(chan error, 1)
				go func() { _, err := io.Copy(io.Discard, answerOn(b, c).Body); done <- err }()
				for ; len(done) == 0; time.Sleep(50 * time.Microsecond) {
					runtimemetrics.Read(live)
					peak, reserved = max(peak, int64(live[0].Value.Uint64())-before), max(reserved, s.limits.Ledger.Used())
				}
			}
			b.ReportMetric(float64(peak)/1e6, "peak-MB")
			b.ReportMetric(float64(reserved)/1e6, "reserved-MB")
		})
	}
}
