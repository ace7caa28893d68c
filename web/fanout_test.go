package web

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/store"
)

// All watches get the same bytes for a change, and different ones for different changes.
func TestChangeIsEncodedOnce(t *testing.T) {
	var e encodedChanges
	encode := func(ev store.Event) []byte {
		data, err := e.encode(&ev, false)
		assert.Equal(t, nil, err)
		return data
	}
	one := store.Event{Seqn: 7, Path: "/a", Value: []byte("1")}
	first := encode(one)
	assert.Equal(t, `{"path":"/a","rev":7,"value":"2"}`,
		string(encode(store.Event{Seqn: 7, Path: "/a", Value: []byte("2")})))
	assert.Equal(t, `{"path":"/a","rev":7,"value":""}`, string(encode(store.Event{Seqn: 7, Path: "/a"})))
	assert.Equal(t, `{"path":"/a","rev":7}`, string(encode(store.Event{Seqn: 7, Path: "/a", Del: true})))
	assert.Equal(t, `{"path":"/a","rev":7,"value":"1","more":true}`,
		string(encode(store.Event{Seqn: 7, Path: "/a", Value: one.Value, More: true})))
	e.age()
	assert.T(t, &first[0] == &encode(one)[0])

	large := bytes.Repeat([]byte("x"), generationBytes/4)
	for rev := range int64(12) {
		encode(store.Event{Seqn: rev, Path: "/large", Value: large})
		assert.T(t, len(e.newer) <= 4 && len(e.older) <= 5, len(e.newer), len(e.older))
	}
	e.age()
	e.age()
	assert.Equal(t, 0, len(e.newer)+len(e.older))
}

// A watch is the same over each kind of connection, also with a value of several parts. It ends as
// a complete answer, and leaves nothing behind.
func TestWatchOverEachProtocol(t *testing.T) {
	plain := func(version string) func(*testing.T, *Server, string) *http.Response {
		return func(t *testing.T, _ *Server, url string) *http.Response {
			c := send(t, url, "GET /v1/watch?rev=1 "+version+"\r\nHost: localhost\r\nConnection: keep-alive\r\n\r\n")
			resp, err := http.ReadResponse(bufio.NewReader(c), nil)
			assert.Equal(t, nil, err)
			assert.T(t, resp.Close)
			return resp
		}
	}
	for proto, ask := range map[string]func(*testing.T, *Server, string) *http.Response{
		"HTTP/1.0": plain("HTTP/1.0"),
		"HTTP/1.1": plain("HTTP/1.1"),
		"HTTP/2.0": func(t *testing.T, s *Server, _ string) *http.Response {
			outer := httptest.NewUnstartedServer(s)
			outer.EnableHTTP2 = true
			outer.StartTLS()
			t.Cleanup(outer.Close)
			resp, err := outer.Client().Get(outer.URL + "/v1/watch?rev=1")
			assert.Equal(t, nil, err)
			return resp
		},
	} {
		t.Run(proto, func(t *testing.T) {
			w, large := newWriter(t, store.Config{}), strings.Repeat("x", 3*chunk)
			w.set("/a", large)
			w.del("/a")
			s, url := start(t, Config{Store: w.Store})
			resp := ask(t, s, url)
			defer resp.Body.Close()
			assert.Equal(t, proto, resp.Proto)

			want := "event: set\nid: 1\ndata: {\"path\":\"/a\",\"rev\":1,\"value\":\"" + large + "\"}\n\n" +
				"event: del\nid: 2\ndata: {\"path\":\"/a\",\"rev\":2}\n\n: up to here\nid: 2\n\n"
			got := make([]byte, len(want))
			_, err := io.ReadFull(resp.Body, got)
			assert.T(t, err == nil && string(got) == want, err)

			assert.Equal(t, nil, s.Shutdown(t.Context()))
			_, err = io.ReadAll(resp.Body)
			assert.Equal(t, nil, err)
			assert.Equal(t, 0, s.limits.Usage().HTTPStreams)
			assert.Equal(t, 0, w.Sizes().Watches)
		})
	}
}

// A client that pauses until the network takes nothing more still gets each change once.
func TestWatchOfClientThatPauses(t *testing.T) {
	w := newWriter(t, store.Config{})
	s, url := start(t, Config{Store: w.Store})
	next, value, revs := watch(t, url, ""), strings.Repeat("x", maxCopied/2), 0
	poll.Until(t, "a write waits", func() bool {
		for range 100 {
			revs = int(w.set("/a", value))
		}
		return len(s.conns.list(func(c *conn) bool { return c.unread.Load() > 0 })) > 0
	})
	for rev := 1; rev <= revs; rev++ {
		assert.Equal(t, fmt.Sprintf(`{"path":"/a","rev":%d,"value":%q}`, rev, value), next().data)
	}
}

// A watch frees its place when its client leaves, when that reads nothing for sendTimeout, and when
// the server stops. One that is refused leaves nothing in the store.
func TestWatchFreesItsPlace(t *testing.T) {
	for name, c := range map[string]struct {
		end   func(*Server, net.Conn)
		after time.Duration
	}{
		"leaves": {func(_ *Server, c net.Conn) { c.Close() }, 0},
		"stuck":  {func(*Server, net.Conn) {}, sendTimeout},
		"stops":  {func(s *Server, _ net.Conn) { s.endStreams() }, lastSendTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWriter(t, store.Config{})
				s, l := serveOnPipes(t, withLimits(w, 1, 1<<20))
				ask := func(until string) net.Conn {
					client := l.dial()
					io.WriteString(client, "GET /v1/watch HTTP/1.1\r\nHost: localhost\r\n\r\n")
					readUntil(t, client, until, make([]byte, 4096))
					return client
				}
				client := ask("up to here")
				defer client.Close()
				ask("NODE_FULL").Close()
				if c.after > 0 {
					w.set("/a", "")
				}
				synctest.Wait()
				assert.Equal(t, 1, s.limits.Usage().Clients)

				c.end(s, client)
				time.Sleep(c.after)
				synctest.Wait()
				assert.Equal(t, []int{0, 0, 0}, []int{s.limits.Usage().Clients, s.conns.count(), w.Sizes().Watches})
				assert.Equal(t, 0, s.limits.Usage().Pending[api.HTTP])
			})
		})
	}
}

// Watches wait for the disks together. None gets the change earlier, also when the first one has
// left, and all show meanwhile that they are alive.
func TestWatchesWaitForDisksTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newJournaled(t)
		var waits atomic.Int64
		n.disk.Awaited = func() { waits.Add(1) }
		n.set(ctl.Journals, "J")
		saved := n.set(ctl.Durable, ctl.DurableOn)
		n.save(saved)
		rev := n.set("/a", "")
		s := &Server{cfg: configOf(n.Store), limits: fewStreams(1), durable: n.disk}
		g, err := store.CompileGlob("/a")
		assert.Equal(t, nil, err)

		var said [3]chan string
		var leave [3]func()
		for i := range said {
			watch, err := n.Watch(g, rev)
			assert.Equal(t, nil, err)
			ctx, cancel := context.WithCancel(t.Context())
			said[i], leave[i] = make(chan string, 99), cancel
			w := watchStream{period: usualBeat, Server: s, changes: visible.NewChanges(watch, g, nil), sent: watchPosition{rev: saved}}
			go w.run(ctx, frames{write: func(p []byte) error { said[i] <- string(p); return nil }})
			synctest.Wait()
		}
		heard := func(i int) (text string) {
			for synctest.Wait(); len(said[i]) > 0; {
				text += <-said[i]
			}
			return text
		}
		assert.Equal(t, int64(1), waits.Load())

		beat := fmt.Sprintf(": up to here\nid: %d\n\n", saved)
		time.Sleep(usualBeat)
		assert.Equal(t, []string{beat, beat, beat}, []string{heard(0), heard(1), heard(2)})
		leave[0]()
		leave[1]()
		assert.T(t, !strings.Contains(heard(2), "event"))
		n.save(rev)
		assert.T(t, strings.Contains(heard(2), "event: set"))
		assert.Equal(t, 0, len(s.diskWaits.ended))
	})
}

// readUntil reads until it finds a text. The text must not span two reads.
func readUntil(tb testing.TB, c net.Conn, text string, buf []byte) {
	for {
		n, err := c.Read(buf)
		if err != nil {
			tb.Fatal(err)
		}
		if bytes.Contains(buf[:n], []byte(text)) {
			return
		}
	}
}

// BenchmarkFanOut measures how long a change takes to reach all watchers, each with a connection of
// its own, and the memory for a watcher. Both include the clients' side of the connections.
func BenchmarkFanOut(b *testing.B) {
	for _, watchers := range []int{90, 900, 9000} {
		b.Run(fmt.Sprint(watchers), func(b *testing.B) {
			if api.OpenFiles() < 2*watchers+100 {
				b.Skip("needs a higher ulimit -n")
			}
			w := newWriter(b, store.Config{})
			s, err := New(withLimits(w, watchers, 1<<30))
			if err != nil {
				b.Fatal(err)
			}
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				b.Fatal(err)
			}
			go s.Serve(l)
			defer s.Shutdown(context.Background())

			before, buf, clients := usedMemory(), make([]byte, 4096), make([]net.Conn, watchers)
			for i := range clients {
				clients[i] = send(b, l.Addr().String(),
					"GET /v1/watch?glob=/config/** HTTP/1.1\r\nHost: localhost\r\n\r\n")
				readUntil(b, clients[i], "up to here", buf)
			}

			b.ReportAllocs()
			for b.Loop() {
				w.set("/config/a", strings.Repeat("x", 100))
				for _, c := range clients {
					readUntil(b, c, "data:", buf)
				}
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*watchers), "ns/watcher")
			b.ReportMetric(float64(usedMemory()-before)/float64(watchers), "B/watcher")
		})
	}
}

// usedMemory returns the bytes of live objects and of stacks.
func usedMemory() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc + m.StackInuse)
}
