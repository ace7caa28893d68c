package web

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/store"
)

func TestStreamShowsTreeAndChanges(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/a/b", "1")
	w.set("/c", "2")
	_, url := start(t, Config{Store: w.Store})
	p := open(t, url, "")
	p.until(t, map[string]string{"/a/b": "1 1", "/c": "2 2"})
	w.set("/c", "3")
	p.until(t, map[string]string{"/a/b": "1 1", "/c": "3 3"})
	w.del("/a/b")
	p.until(t, map[string]string{"/c": "3 3"})
	w.set("/a", "a file now")
	p.until(t, map[string]string{"/a": "5 a file now", "/c": "3 3"})
	assert.Equal(t, "5", p.rev)
	assert.Equal(t, 1, p.resets)
}

func TestHelloNamesNode(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/a", "1")
	_, url := start(t, Config{Store: w.Store, Name: `l"o`, ID: "node1"})
	resp := get(t, url+"/events")
	line := make([]byte, 256)
	n, err := resp.Body.Read(line)
	assert.Equal(t, nil, err)
	assert.T(t, strings.Contains(string(line[:n]), `data: {"id":"node1","name":"l\"o","rev":1}`), string(line[:n]))
	assert.Equal(t, "text/event-stream", resp.Header.Get("Content-Type"))
	assert.Equal(t, "no-store, no-transform", resp.Header.Get("Cache-Control"))
}

func TestEmptyStoreCommits(t *testing.T) {
	w := newWriter(t, store.Config{})
	_, url := start(t, Config{Store: w.Store})
	p := open(t, url, "")
	assert.Equal(t, nil, p.commit())
	assert.Equal(t, "0", p.rev)
	w.set("/x", "first")
	p.until(t, map[string]string{"/x": "1 first"})
}

func TestLargeTreeComesInChunks(t *testing.T) {
	w := newWriter(t, store.Config{})
	for i := range 3000 {
		w.set(fmt.Sprintf("/dir/%d", i), strings.Repeat("v", 100))
	}
	_, url := start(t, Config{Store: w.Store})
	p := open(t, url, "")
	assert.Equal(t, nil, p.commit())
	assert.Equal(t, w.files(), p.tree)
}

func TestStreamResumes(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/a", "1")
	w.set("/b", "1")
	s, url := start(t, Config{Store: w.Store})
	first := open(t, url, "")
	first.until(t, w.files())
	w.set("/a", "2")
	w.del("/b")

	marked := fmt.Sprintf("2@%s", s.epoch)
	assert.Equal(t, marked, first.last)
	for _, how := range []struct{ query, header string }{
		{"", marked}, {"?last=" + marked, ""}, {"", "2"}, {"?last=1", marked},
	} {
		p := open(t, url, how.query, "Last-Event-ID", how.header)
		p.tree = map[string]string{"/a": "1 1", "/b": "2 1"}
		p.until(t, map[string]string{"/a": "3 2"})
		assert.Equal(t, 0, p.resets)
		assert.Equal(t, "4", p.rev)
	}
}

func TestStreamBeginsAnew(t *testing.T) {
	w := newWriter(t, store.Config{History: 10})
	for i := range 100 {
		w.set("/n", fmt.Sprint(i))
	}

	s, url := start(t, Config{Store: w.Store})
	for name, id := range map[string]string{
		"too late":         "3@" + s.epoch,
		"another server":   "99@elsewhere",
		"future":           "101@" + s.epoch,
		"zero":             "0@" + s.epoch,
		"negative":         "-5",
		"not a number":     "x",
		"too large":        "99999999999999999999",
		"nothing after it": "100@",
	} {
		p := open(t, url, "", "Last-Event-ID", id)
		p.tree["/gone"] = "1 stale"
		assert.Equal(t, nil, p.commit())
		assert.Equal(t, map[string]string{"/n": "100 99"}, p.tree, name)
		assert.Equal(t, 1, p.resets, name)
	}
}

// A browser that loses its connection again and again misses nothing.
func TestResumingLeavesNoGap(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/first", "1")
	_, url := start(t, Config{Store: w.Store})
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for i := 0; ; i++ {
			if path := fmt.Sprintf("/%d", i%17); i%5 == 0 {
				w.del(path)
			} else {
				w.set(path, fmt.Sprint(i))
			}
			select {
			case <-stop:
				return
			case <-time.After(200 * time.Microsecond):
			}
		}
	}()

	p := open(t, url, "")
	for range 200 {
		assert.Equal(t, nil, p.commit())
		p.close()
		again := open(t, url, "?last="+p.last)
		again.tree, again.resets = p.tree, p.resets
		p = again
	}

	assert.Equal(t, 1, p.resets) // the one at the start
	close(stop)
	<-stopped
	p.until(t, w.files())
}

func TestStreamsAreBounded(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.Most = apitest.FewStreams(2)
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	open(t, url, "")
	resp := get(t, url+"/events")
	refused := get(t, url+"/events")
	assert.Equal(t, http.StatusServiceUnavailable, refused.StatusCode)
	assert.Equal(t, "5", refused.Header.Get("Retry-After"))
	assert.T(t, strings.HasPrefix(body(t, refused), "too many streams"))

	resp.Body.Close() // its slot becomes free once the server notices
	deadline := time.Now().Add(patience)
	for get(t, url+"/events").StatusCode != http.StatusOK {
		if time.Now().After(deadline) {
			t.Fatal("the place of a stream that ended is not free again")
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func TestShutdownEndsStreams(t *testing.T) {
	w := newWriter(t, store.Config{})
	s, url := start(t, Config{Store: w.Store})
	var pages []*page
	for range 5 {
		pages = append(pages, open(t, url, ""))
	}

	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	assert.Equal(t, nil, s.Shutdown(ctx))
	for _, p := range pages {
		err := p.commit()
		for ; err == nil; err = p.commit() {
		}
		assert.Equal(t, "EOF", err.Error())
	}
	assert.Equal(t, 0, s.limits.Usage().HTTPStreams)
}

// wire is the browser's end of a stream, without a network. It records what was written.
type wire struct {
	each func() error // called with each write

	mu     sync.Mutex
	buf    bytes.Buffer
	frames int // rev events
}

func (w *wire) write(p []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.buf.Write(p)
	if bytes.Contains(p, []byte("event: rev")) {
		w.frames++
	}
	if w.each != nil {
		return w.each()
	}
	return nil
}

// take returns what was written since the last take.
func (w *wire) take() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer w.buf.Reset()
	return w.buf.String()
}

// read returns the page that a browser shows after reading text.
func read(text string) *page {
	p := &page{reader: reader{in: bufio.NewReader(strings.NewReader(text))}, tree: map[string]string{}}
	for p.commit() == nil {
	}
	return p
}

func newStream(s *store.Store, w *wire) *stream {
	return &stream{store: s, server: "e", out: frames{write: w.write}}
}

// A storm of 10,000 changes a second to 100 files costs 20 frames a second, and the page is right
// in the end.
func TestStormIsCoalesced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t, store.Config{})
		out := &wire{}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- newStream(w.Store, out).run(ctx, 0) }()
		for i := range 20000 {
			if path := fmt.Sprintf("/d%d/f%d", i%10, i%100); i%31 == 0 {
				w.del(path)
			} else {
				w.set(path, fmt.Sprint(i))
			}
			time.Sleep(100 * time.Microsecond)
		}

		time.Sleep(time.Second)
		cancel()
		assert.T(t, errors.Is(<-ended, context.Canceled))
		assert.T(t, out.frames >= 30 && out.frames <= 43, out.frames)
		text := out.take()
		assert.Equal(t, w.files(), read(text).tree)
		assert.T(t, len(text) < 20000*20, len(text))
	})
}

// A single change is sent at once, and a quiet stream has beats.
func TestQuietStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t, store.Config{})
		out := &wire{}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- newStream(w.Store, out).run(ctx, 0) }()
		time.Sleep(time.Second)
		synctest.Wait()
		out.take()
		w.set("/a", "now")
		synctest.Wait()
		assert.Equal(t, "event: files\ndata: [{\"path\":\"/a\",\"rev\":1,\"text\":\"now\",\"len\":3}]\n\n"+
			"event: rev\nid: 1@e\ndata: 1\n\n", out.take())
		time.Sleep(35 * time.Second)
		synctest.Wait()
		assert.Equal(t, 3, strings.Count(out.take(), "event: beat\n"))
		cancel()
		<-ended
	})
}

// A browser that falls behind the history gets the whole tree again.
func TestStreamThatFallsBehindBeginsAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t, store.Config{History: 10})
		out := &wire{}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- newStream(w.Store, out).run(ctx, 0) }()
		synctest.Wait()
		for i := range 100 { // while the stream rests
			w.set(fmt.Sprintf("/%d", i), "x")
		}
		time.Sleep(time.Second)
		cancel()
		<-ended
		p := read(out.take())
		assert.Equal(t, 2, p.resets)
		assert.Equal(t, w.files(), p.tree)
	})
}

// Changes during the snapshot are neither lost nor partly in it.
func TestChangesDuringSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t, store.Config{})
		for i := range 5000 {
			w.set(fmt.Sprintf("/%d", i), "before")
		}

		out := &wire{}
		out.each = func() error { // between its chunks
			w.set("/100", "during")
			w.del("/4999")
			out.each = nil
			return nil
		}

		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- newStream(w.Store, out).run(ctx, 0) }()
		time.Sleep(time.Second)
		cancel()
		<-ended
		p := read(out.take())
		assert.Equal(t, 1, p.resets)
		assert.Equal(t, w.files(), p.tree)
	})
}

func TestFailedWriteEndsStream(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/a", "1")
	gone := errors.New("gone")
	out := &wire{each: func() error { return gone }}
	assert.Equal(t, gone, newStream(w.Store, out).run(t.Context(), 0))
	assert.Equal(t, gone, newStream(w.Store, out).run(t.Context(), 1))
}

// A browser that receives the tree very slowly must not keep an old tree in memory without limit.
func TestTreeIsTakenInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t, store.Config{})
		for i := range 2000 {
			w.set(fmt.Sprint("/", i), strings.Repeat("x", previewLen))
		}
		began := time.Now()
		st := stream{store: w.Store}
		st.out.write = func([]byte) error {
			time.Sleep(treeTimeout / 2)
			return nil
		}
		assert.Equal(t, errSlow, st.run(t.Context(), 0))
		assert.Equal(t, treeTimeout, time.Since(began))
	})
}
