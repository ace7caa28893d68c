package web

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/store"
)

// Below /v1 all errors are JSON, including those of net/http.
func TestErrorsAreJSON(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set("/a", "one")
	for _, c := range []struct {
		method, path string
		header       []string
		status       int
		name         string
	}{
		{"GET", "/v1/files/a", []string{"Range", "bytes=9-"}, 416, "RANGE"},
		{"GET", "/v1/files/a", []string{"Range", "lines=1"}, 416, "RANGE"},
		{"GET", "/v1/files/a", []string{"If-Match", `"9"`}, 412, "REV_MISMATCH"},
		{"GET", "/v1/files/b", nil, 404, "NOENT"},
		{"GET", "/v1/openapi.json", []string{"Range", "bytes=9999999-"}, 416, "RANGE"},
		{"GET", "/v1", nil, 404, "UNKNOWN_VERB"},
		{"GET", "/v1/", nil, 404, "UNKNOWN_VERB"},
		{"PATCH", "/v1/files/a", nil, 405, "UNKNOWN_VERB"},
		{"GET", "/v1/files/a", []string{"Host", "other.example"}, 403, "OTHER"},
	} {
		got := call(t, c.method, url+c.path, "", c.header...)
		assert.Equal(t, c.status, got.status, c)
		assert.Equal(t, "application/json", got.header.Get("Content-Type"), c)
		var told problem
		assert.Equal(t, nil, json.Unmarshal([]byte(got.body), &told), c, got.body)
		assert.Equal(t, c.name, told.Error, c)
		assert.T(t, told.Detail != "", c)
	}
	assert.Equal(t, "DELETE, GET, HEAD, PUT", call(t, "PATCH", url+"/v1/files/a", "").header.Get("Allow"))
	assert.Equal(t, "bytes */3", call(t, "GET", url+"/v1/files/a", "", "Range", "bytes=9-").header.Get("Content-Range"))
}

func TestPanicsAreAnsweredAndLogged(t *testing.T) {
	var log bytes.Buffer
	s := &Server{cfg: Config{Log: slog.New(slog.NewTextHandler(&log, nil))}}
	for path, want := range map[string]string{"/v1/x": `"error":"OTHER"`, "/events": "internal error; the node"} {
		w := httptest.NewRecorder()
		s.completeAnswers(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("oops") })).ServeHTTP(w,
			httptest.NewRequest("GET", path, nil))
		assert.Equal(t, http.StatusInternalServerError, w.Code)
		assert.T(t, strings.Contains(w.Body.String(), want), w.Body)
	}
	assert.Equal(t, 2, strings.Count(log.String(), "why=oops"))

	// An incomplete answer must not end like a complete one.
	defer func() { assert.Equal(t, http.ErrAbortHandler, recover()) }()
	s.completeAnswers(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Write([]byte("a part"))
		panic("oops")
	})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/v1/x", nil))
}

func TestWaitingAnswersScriptsWithJSON(t *testing.T) {
	waiting := NewWaiting("a:1", Config{})
	waiting.Show(health.ForOthers("10.0.0.1:8046"))
	w := httptest.NewRecorder()
	waiting.http.Handler.ServeHTTP(w, httptest.NewRequest("GET", "http://localhost/v1/files/a", nil))
	assert.Equal(t, http.StatusServiceUnavailable, w.Code)
	assert.Equal(t, `{"error":"READONLY","detail":"This node waits for 10.0.0.1:8046"}`+"\n", w.Body.String())
}

// Clients delete their saved copies after PERMISSION_DENIED, so other refusals must not have it.
func TestReasonsOfRefusals(t *testing.T) {
	for _, err := range []error{errPermission, errOnlyReads, errOnlyMetrics, errOnlyMonitors, errRules, errFigures, errWholeTree} {
		assert.Equal(t, "PERMISSION_DENIED", problemOf(err).Reason, err)
	}
	for _, err := range []error{errHost, errForeign} {
		assert.Equal(t, "", problemOf(err).Reason, err)
	}
}
