package web

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// The order matters: each request sees the effects of those before it.
func TestWriteFiles(t *testing.T) {
	_, url := loneNode(t, store.Config{})
	const mismatch = `{"error":"REV_MISMATCH","detail":"rev mismatch"}`
	for i, c := range []struct {
		method, path, body, header, value string
		status                            int
		answer                            string
	}{
		{"PUT", "a/x", "one", "", "", 200, `{"path":"/a/x","rev":1}`},
		{"PUT", "a/x", "two", "If-None-Match", "*", 412, mismatch},
		{"PUT", "a/x", "two", "If-Match", `"1"`, 200, `{"path":"/a/x","rev":3}`},
		{"PUT", "a/x", "bad", "If-Match", `"1"`, 412, mismatch},
		{"PUT", "a/x", "bad", "If-Match", `"4"`, 412, mismatch}, // SET would accept a revision from the future
		{"GET", "a/x", "", "", "", 200, "two"},
		{"GET", "a/x", "", "If-None-Match", `"3"`, 304, ""},
		{"GET", "a/x", "", "If-None-Match", `"1"`, 200, "two"},
		{"HEAD", "a/x", "", "", "", 200, ""},
		{"DELETE", "a/x", "", "If-Match", `"1"`, 412, mismatch},
		{"DELETE", "a/x", "", "If-Match", `"3"`, 200, `{"path":"/a/x","rev":7}`},
		{"DELETE", "a/x", "", "", "", 200, `{"path":"/a/x","rev":8}`},
		{"PUT", "a/x", "bad", "If-Match", `"3"`, 412, mismatch}, // the file must not come back
		{"PUT", "a/x", "bad", "If-Match", "*", 412, mismatch},
		{"PUT", "a/x", "", "If-None-Match", "*", 200, `{"path":"/a/x","rev":11}`},
		{"PUT", "a/x", "\xff", "If-Match", "*", 200, `{"path":"/a/x","rev":12}`},
		{"GET", "a/x", "", "", "", 200, "\xff"},
		{"PUT", "a", "bad", "", "", 409, `{"error":"ISDIR","detail":"is a directory"}`},
		{"PUT", "", "bad", "", "", 409, `{"error":"ISDIR","detail":"is a directory"}`},
		{"PUT", "a/x/y", "bad", "", "", 409, `{"error":"NOTDIR","detail":"not a directory"}`},
		{"PUT", "a//x", "bad", "", "", 400, `{"error":"BAD_PATH","detail":"bad path: \"/a//x\": a name cannot be empty, as in \"//\""}`},
		{
			"PUT", "a/x?rev=1", "bad", "", "", 400,
			`{"error":"OTHER","detail":"unknown parameter \"rev\"; the revision of a write is in the header If-Match"}`,
		},
		{
			"PATCH", "a/x", "bad", "", "", 405,
			`{"error":"UNKNOWN_VERB","detail":"unknown route or method: see /v1/openapi.json"}`,
		},
	} {
		var header []string
		if c.header != "" {
			header = []string{c.header, c.value}
		}
		got := call(t, c.method, url+"/v1/files/"+c.path, c.body, header...)
		name := fmt.Sprint(i, c.method, c.path)
		assert.Equal(t, c.status, got.status, name, got.body)
		assert.Equal(t, c.answer, got.body, name)
		if c.status == 405 {
			assert.Equal(t, "DELETE, GET, HEAD, PUT", got.header.Get("Allow"))
		}
	}

	got := call(t, "GET", url+"/v1/files/a/x", "")
	assert.Equal(t, `"12"`, got.header.Get("ETag"))
	assert.Equal(t, "application/octet-stream", got.header.Get("Content-Type"))
	assertGuarded(t, got.header)
}

// A directory is deleted at one revision. Nothing is deleted if the request may mean something
// else.
func TestDeleteDirectory(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set(ctl.Format, "1") // a cluster does that itself
	for _, path := range []string{"/d/a", "/d/b/c", "/d-e", "/f"} {
		w.set(path, "x")
	}
	for _, c := range []struct {
		address, header, why string
		status               int
	}{
		{"d", "", "is a directory", 409},
		{"d?recurse=0", "", "is a directory", 409},
		{"d?recurse=yes", "", "has to be 1 or 0", 400},
		{"d?recurse=1&ttl=10m", "", "only a PUT takes", 400},
		{"d?recurse=1", "If-Match", "takes no header with a condition", 400},
		{"f?recurse=1", "", "not a directory", 409},
		{"?recurse=1", "", "the root, /ctl and", 400},
		{"ctl?recurse=1", "", "the root, /ctl and", 400},
		{"d//b?recurse=1", "", "bad path", 400},
	} {
		var header []string
		if c.header != "" {
			header = []string{c.header, `"2"`}
		}
		got := call(t, "DELETE", url+"/v1/files/"+c.address, "", header...)
		assert.Equal(t, c.status, got.status, c.address, got.body)
		assert.T(t, strings.Contains(got.body, c.why), c.address, got.body)
	}
	got := call(t, "PUT", url+"/v1/files/d/a?recurse=1", "y")
	assert.Equal(t, http.StatusBadRequest, got.status, got.body)
	assert.Equal(t, 6, len(w.files())) // with the reason why the first request failed

	rev := w.View().Applied()
	got = call(t, "DELETE", url+"/v1/files/d?recurse=1", "")
	assert.Equal(t, fmt.Sprintf(`{"path":"/d","rev":%d,"files":2}`, rev+1), got.body)
	got = call(t, "DELETE", url+"/v1/files/d?recurse=1", "")
	assert.Equal(t, fmt.Sprintf(`{"path":"/d","rev":%d,"files":0}`, rev+2), got.body)
	assert.Equal(t, 4, len(w.files()))
}

func TestPutWithLifetime(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	assert.Equal(t, http.StatusOK, call(t, "PUT", url+"/v1/files/x?ttl=10m", "on").status)
	assert.Equal(t, map[string]string{"/x": "1 on", "/ctl/link/x": "1 for 10m0s"}, w.files())
	for query, why := range map[string]string{
		"ttl=1ms":           "at least 1s",
		"ttl=soon":          "ttl: ",
		"ttl=10m&session=s": "not both",
	} {
		got := call(t, "PUT", url+"/v1/files/x?"+query, "off")
		assert.T(t, got.status == http.StatusBadRequest && strings.Contains(got.body, why), query, got.body)
	}
	assert.Equal(t, http.StatusBadRequest, call(t, "DELETE", url+"/v1/files/x?ttl=10m", "").status)
	assert.Equal(t, 2, len(w.files()))
}

// A write with a condition that cannot be understood changes nothing.
func TestConditionsAreNotPassedOver(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set("/x", "one")
	for _, header := range [][]string{
		{"If-Match", "1"},
		{"If-Match", `W/"1"`},
		{"If-Match", `"1", "2"`},
		{"If-Match", `"x"`},
		{"If-Match", ""},
		{"If-Match", `"01"`},
		{"If-Match", `"0"`},
		{"If-Match", `"-1"`},
		{"If-None-Match", `"1"`},
		{"If-Match", `"1"`, "If-None-Match", "*"},
	} {
		for _, method := range []string{"PUT", "DELETE"} {
			got := call(t, method, url+"/v1/files/x", "two", header...)
			assert.Equal(t, http.StatusBadRequest, got.status, method, header)
		}
	}

	for _, header := range [][]string{{"Content-Encoding", "gzip"}, {"Content-Range", "bytes 0-1/3"}} {
		assert.Equal(t, http.StatusUnsupportedMediaType, call(t, "PUT", url+"/v1/files/x", "two", header...).status,
			header)
	}
	assert.Equal(t, map[string]string{"/x": "1 one"}, w.files())
}

func TestValueLimit(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set("/ctl/format", "1")
	large := strings.Repeat("x", store.MaxValue)
	assert.Equal(t, http.StatusOK, call(t, "PUT", url+"/v1/files/x", large).status)
	assert.Equal(t, large, call(t, "GET", url+"/v1/files/x", "").body)
	const tooLarge = `{"error":"OTHER","detail":"value too large","reason":"VALUE_TOO_LARGE"}`
	got := call(t, "PUT", url+"/v1/files/x", large+"x")
	assert.Equal(t, http.StatusRequestEntityTooLarge, got.status)
	assert.Equal(t, tooLarge, got.body)

	req, err := http.NewRequestWithContext(t.Context(), "PUT", url+"/v1/files/x", struct{ *strings.Reader }{
		strings.NewReader(large + "x"),
	})
	assert.Equal(t, nil, err) // a body of unknown length
	resp, err := http.DefaultClient.Do(req)
	assert.Equal(t, nil, err)
	defer resp.Body.Close()
	assert.Equal(t, http.StatusRequestEntityTooLarge, resp.StatusCode)

	steps := fmt.Sprintf(`{"steps":[{"op":"set","path":"/a","rev":0,"value":%q},{"op":"set","path":"/b","rev":0,"value":"x"}]}`,
		large)
	got = call(t, "POST", url+"/v1/txn", steps, "Content-Type", "application/json")
	assert.Equal(t, http.StatusRequestEntityTooLarge, got.status)
	assert.Equal(t, tooLarge, got.body)
	assert.Equal(t, 2, len(w.files())) // with /ctl/format
}

// noticed is a body that records whether it was read.
type noticed struct {
	io.Reader
	begun *int
}

func (c noticed) Read(p []byte) (int, error) {
	if *c.begun == 0 {
		*c.begun = 1
	}
	return c.Reader.Read(p)
}

// Large bodies are read only when there is memory for them, however many clients send at once.
func TestLargeBodiesWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t, store.Config{})
		w.set("/ctl/format", "1")
		w.Most.Buffers = 2 * bodyCopies * store.MaxValue
		bulk := &w.Limits().Bulk
		s, err := New(Config{Store: w.Store, Node: lone{w}})
		assert.Equal(t, nil, err)
		put := func(size int) (int, int) {
			begun := 0
			r := httptest.NewRequestWithContext(t.Context(), "PUT", "http://localhost/v1/files/a",
				noticed{strings.NewReader(strings.Repeat("x", size)), &begun})
			r.ContentLength = int64(size)
			got := httptest.NewRecorder()
			s.ServeHTTP(got, r)
			return got.Code, begun
		}

		release, err := bulk.Reserve(t.Context(), bulk.Most)
		assert.Equal(t, nil, err)
		status, begun := put(store.MaxValue)
		assert.Equal(t, []int{http.StatusServiceUnavailable, 0}, []int{status, begun})
		status, _ = put(smallBody)
		assert.Equal(t, http.StatusOK, status)
		release()
		status, _ = put(store.MaxValue)
		assert.Equal(t, http.StatusOK, status)
	})
}

// slowBody takes a second to begin.
type slowBody struct{}

func (slowBody) Read([]byte) (int, error) {
	time.Sleep(time.Second)
	return 0, io.EOF
}

// A large body waits for two bodies of a flood at most: the one that is read, and the next.
func TestLargeBodiesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 2 * smallBody
		w := newWriter(t, store.Config{})
		w.set("/ctl/format", "1")
		w.Most.Buffers = 2 * bodyCopies * size
		s, err := New(Config{Store: w.Store, Node: lone{w}})
		assert.Equal(t, nil, err)
		put := func(from string) int {
			ctx, answered := context.WithCancel(t.Context())
			defer answered()
			r := httptest.NewRequestWithContext(ctx, "PUT", "http://localhost/v1/files/a",
				io.MultiReader(slowBody{}, strings.NewReader(strings.Repeat("x", size))))
			r.ContentLength, r.RemoteAddr = size, from
			got := httptest.NewRecorder()
			s.ServeHTTP(got, r)
			return got.Code
		}

		var flood sync.WaitGroup
		for range 30 {
			flood.Go(func() { put("127.0.0.2:1") })
		}
		synctest.Wait()
		begun := time.Now()
		status, took := put("127.0.0.3:1"), time.Since(begun)
		flood.Wait()
		assert.Equal(t, http.StatusOK, status)
		assert.Equal(t, 3*time.Second, took)
		assert.Equal(t, 0, len(s.bodyTurns.users))
	})
}
