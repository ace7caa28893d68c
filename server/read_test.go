package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// A connection keeps a limited number of batches, of a limited size, to use them again.
func TestKeptBatches(t *testing.T) {
	h := start(t, nil)
	c := dial(t, h)
	release := h.hold()
	long := "/" + strings.Repeat("a", 4000)
	for range 3 * keepBatches {
		c.send(a(get).path(long), a(self).tag(1)) // the response to SELF ends the batch
		c.expect(`tag 1 flags 3 value "0123456789abcdef"`)
	}

	for range 2 * keepPaths / len(long) {
		c.send(a(get).path(long))
	}
	release()
	for range 3*keepBatches + 2*keepPaths/len(long) {
		c.expect("flags 3 rev 0")
	}

	h.srv.mu.Lock()
	defer h.srv.mu.Unlock()
	for conn := range h.srv.conns {
		conn.mu.Lock()
		defer conn.mu.Unlock()
		if n := len(conn.batches); n == 0 || n > keepBatches {
			t.Errorf("%d batches are kept", n)
		}
		for _, b := range conn.batches {
			if cap(b.reads) > keepReads || cap(b.paths) > keepPaths {
				t.Errorf("one that is kept has room for %d reads, %d bytes of paths", cap(b.reads), cap(b.paths))
			}
		}
	}
}

// The consensus loop answers quick reads itself. A read that looks through a large directory must
// not be one of them.
func TestLongReads(t *testing.T) {
	node := newTestNode(t, store.Config{})
	for i := range 2000 {
		node.write(t, encodedSet(t, fmt.Sprint("/a/", i)))
	}
	for range 2000 {
		node.write(t, encodedSet(t, "/other"))
	}
	get := read{verb: proto.Request_GET, path: "/a/b"}
	assert.T(t, !get.isLong(node.store.View(), nil))
	get.full = true
	assert.T(t, get.isLong(node.store.View(), nil))
	node.store.View().LastChange("/a")
	assert.T(t, !get.isLong(node.store.View(), nil))
}

func encodedSet(t *testing.T, path string) []byte {
	m, err := store.EncodeSet(path, nil, store.Clobber)
	assert.Equal(t, nil, err)
	return m
}

// A client asks for a place in a queue, and for the holder's.
func TestPlaces(t *testing.T) {
	h := start(t, nil)
	for _, path := range []string{"/q/c", "/q/a", "/q/d", "/q/below/b", "/q/b"} {
		h.node.write(t, encodedSet(t, path))
	}

	c := dial(t, h)
	first := h.node.store.View().Applied() - 4
	for _, tt := range []struct {
		place int64
		glob  string
		want  []string
	}{
		{0, "/q/*", []string{"/q/c"}},
		{first, "/q/*", []string{"/q/c"}},
		{first + 2, "/q/*", []string{"/q/d", "/q/a"}},
		{first + 4, "/q/*", []string{"/q/b", "/q/d"}},
		{first + 4, "/none/*", nil},
		{first + 2, "/q/?", []string{"/q/a", "/q/b", "/q/c", "/q/d"}}, // no queue
	} {
		var got []string
		c.send(a(walk).path(tt.glob).place(tt.place))
		for r := c.recv(); r.GetPath() != ""; r = c.recv() {
			got = append(got, r.GetPath())
		}
		assert.Equal(t, tt.want, got, tt.place, tt.glob)
	}
}

// A rule that can match at any depth does not send the reads of visible files to a worker.
func TestReadOfVisibleFileIsQuick(t *testing.T) {
	node := newTestNode(t, store.Config{})
	node.write(t, set(t, "/app/port", ""), set(t, "/app/tls.key", ""))
	// A hidden file takes the same way as a missing one. It is long only if a rule can show a file below it.
	for rules, isLong := range map[string]bool{"": false, "read /**.key/public": true} {
		user, err := rights.Parse("u", []byte("read /app/**\nnone /**.key\n"+rules))
		assert.Equal(t, nil, err)
		for path, want := range map[string]bool{"/app/port": false, "/app": true, "/app/tls.key": isLong, "/app/no.key": isLong} {
			get := read{verb: proto.Request_GET, path: path}
			assert.Equal(t, want, get.isLong(node.store.View(), user), rules, path)
		}
	}
}

// The node's loop leaves a large directory of the past to a worker, unless that would tell a user about
// hidden files.
func TestLargeDirectoryOfThePastIsLong(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	for i := range int64(1000) {
		m, err := store.EncodeSet(fmt.Sprint("/big/", i), nil, store.Clobber)
		assert.Equal(t, nil, err)
		st.Apply([]store.Entry{{Seqn: i + 1, Mutation: m}}, i+1, nil)
	}
	past, err := st.At(999)
	assert.Equal(t, nil, err)
	blind, err := rights.Parse("u", []byte("read /big\n"))
	assert.Equal(t, nil, err)

	for _, verb := range []proto.Request_Verb{proto.Request_STAT, proto.Request_GETDIR} {
		big, file := &read{verb: verb, path: "/big"}, &read{verb: verb, path: "/big/1"}
		assert.Equal(t, []bool{true, false, false, false},
			[]bool{big.isLong(past, nil), big.isLong(st.View(), nil), file.isLong(past, nil), big.isLong(past, blind)})
	}
}

// A search learns that its connection has ended.
func TestUnwantedRequests(t *testing.T) {
	w := withLongSearches(t)
	w.user.send(a(walk).path("/**").tag(1))
	poll.Until(t, "the walk begins", func() bool { return w.busyWorkers() > 0 })
	for c := range w.all.conns() {
		c.mu.Lock()
		i := c.requests.find(1)
		c.mu.Unlock()
		if i == none {
			continue
		}
		assert.T(t, !c.isUnwanted(i))
		c.pc.Close()
		assert.T(t, c.isUnwanted(i))
		return
	}
	t.Fatal("no connection has the request")
}
