package web

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// An EventSource connects again only after status 200. It must not do so after a final error.
func TestEventSourceRetriesInOutage(t *testing.T) {
	r, got := httptest.NewRequest("GET", "http://localhost/v1/watch", nil), httptest.NewRecorder()
	waiting := NewWaiting("a:1", Config{})
	r.Header.Set("Accept", "text/event-stream") // as a script does
	waiting.answer(got, r)
	assert.Equal(t, http.StatusServiceUnavailable, got.Code)

	r.Header.Set("Cache-Control", "no-cache")
	got = httptest.NewRecorder()
	waiting.answer(got, r)
	assert.Equal(t, http.StatusOK, got.Code)
	assert.Equal(t, "text/event-stream", got.Header().Get("Content-Type"))
	assert.T(t, strings.Contains(got.Body.String(), "\nretry: "), got.Body)

	got = httptest.NewRecorder()
	refuseRequest(got, r, errRules)
	assert.Equal(t, http.StatusForbidden, got.Code)
}

// A refused body is read to its end, unless the client waits for permission to send it.
func TestRefusedBodyIsRead(t *testing.T) {
	const size = 3 << 20
	waiting := NewWaiting("a:1", Config{})
	for _, h := range []http.Handler{waiting.http.Handler, waiting.guard.completeAnswers(http.NotFoundHandler())} {
		for expect, left := range map[string]int{"": 0, "100-continue": size} {
			body := strings.NewReader(strings.Repeat("x", size))
			r := httptest.NewRequest("PUT", "http://localhost/v1/files/a", body)
			r.Header.Set("Expect", expect)
			h.ServeHTTP(httptest.NewRecorder(), r)
			assert.Equal(t, left, body.Len())
		}
	}
}
