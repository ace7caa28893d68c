package web

import (
	"bytes"
	"encoding/json"
	"flag"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/extremes"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
	"github.com/ha/doozer/store"
)

// routes sends s a request for each of its patterns, including the profiles, as if from this
// machine.
func routes(t *testing.T, s *Server, ask func(pattern string, r *http.Request)) {
	t.Helper()
	patterns := s.patterns
	assert.T(t, len(patterns) > 20, patterns)
	for _, pattern := range patterns {
		method, path, _ := strings.Cut(pattern, " ")
		r := httptest.NewRequest(method,
			strings.NewReplacer("{path...}", "x", "{$}", "", "/readyz", "/readyz?verbose").Replace(path), nil)
		r.Host, r.RemoteAddr = "localhost", "127.0.0.1:999"
		r.Header.Set("Content-Type", "application/json")
		ask(pattern, r)
	}
}

// TestExtremeRequests in package extremes can try only the routes that it knows.
func TestEachRouteHasAGenerator(t *testing.T) {
	w := newWriter(t, store.Config{})
	s, err := New(Config{Store: w.Store, Node: lone{w}})
	assert.Equal(t, nil, err)
	routes(t, s, func(pattern string, _ *http.Request) {
		if !extremes.HasRoute(pattern) {
			t.Errorf("the route %s needs a row in internal/test/extremes/http.go", pattern)
		}
	})
}

// Every address requires a secret, and refuses a wrong one. Health checks are the exception: see
// TestHealth.
func TestEveryRouteAsksForSecret(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/x", "treasure")
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	s, err := New(Config{Store: w.Store, Node: lone{w}, Secrets: secrets, Profile: true})
	assert.Equal(t, nil, err)
	for _, header := range []string{"", basic("", ""), basic("x", "wrong"), "Bearer rw"} {
		routes(t, s, func(pattern string, r *http.Request) {
			if header != "" {
				r.Header.Set("Authorization", header)
			}
			got, before := httptest.NewRecorder(), w.View().Applied()
			s.ServeHTTP(got, r)
			assert.Equal(t, http.StatusUnauthorized, got.Code, pattern)
			assert.T(t, !strings.Contains(got.Body.String(), "treasure"), pattern)
			assert.Equal(t, before, w.View().Applied(), pattern)
		})
	}
}

// Promise: metrics-secret
func TestSecretForMetrics(t *testing.T) {
	_, err := access.Config{RW: "rw", RO: "ro", Metrics: "ro"}.New()
	assert.NotEqual(t, nil, err)
	secrets, err := access.Config{RW: "rw", RO: "ro", Metrics: "monitor"}.New()
	assert.Equal(t, nil, err)
	_, opensTCP := secrets.Identify(nil, []byte("monitor"))
	assert.T(t, !opensTCP)

	w := newWriter(t, store.Config{})
	cfg := Config{Store: w.Store, Node: lone{w}, Secrets: secrets, Profile: true}
	s, err := New(cfg)
	assert.Equal(t, nil, err)
	waiting := NewWaiting("a:1", cfg)
	var open, told []string
	routes(t, s, func(pattern string, r *http.Request) {
		r.SetBasicAuth("prometheus", "monitor")
		got := httptest.NewRecorder()
		s.ServeHTTP(got, r)
		if got.Code != http.StatusUnauthorized && got.Code != http.StatusForbidden {
			open = append(open, pattern)
		}
		if waiting.mayRead(r) {
			told = append(told, pattern)
		}
	})
	assert.Equal(t, []string{"GET /readyz", "GET /metrics", "GET /v1/health"}, open)
	assert.Equal(t, open, told)
}

// A wrong secret is counted and logged once, with the client's address and without the secret. So
// is an old one, while it is replaced.
func TestWrongSecretsAreNoted(t *testing.T) {
	secrets, err := access.Config{RW: "rw", OldRW: "before"}.New()
	assert.Equal(t, nil, err)
	var log bytes.Buffer
	w, logger := newWriter(t, store.Config{}), slog.New(slog.NewTextHandler(&log, nil))
	w.AuditLog = &audit.Log{Warn: logger.Warn}
	s, err := New(Config{Store: w.Store, Node: lone{w}, Secrets: secrets, Log: logger})

	assert.Equal(t, nil, err)
	for _, secret := range []string{"wrong", "rw", "before"} {
		r := httptest.NewRequest("GET", "http://localhost/v1/walk", nil)
		r.RemoteAddr = "10.0.0.9:999"
		r.Header.Set("Authorization", basic("", secret))
		s.ServeHTTP(httptest.NewRecorder(), r)
	}

	assert.Equal(t, int64(1), s.cfg.Counts.WrongSecrets.Load())
	assert.Equal(t, int64(1), s.cfg.Counts.OldSecrets.Load())
	for _, what := range []string{"a wrong secret", "a secret that is being rotated"} {
		assert.Equal(t, 1, strings.Count(log.String(), `msg="a client presented `+what+`" client=10.0.0.9:999`),
			log.String())
	}
	assert.T(t, !strings.Contains(log.String(), "=wrong") && !strings.Contains(log.String(), "=before"), log.String())
}

// If clients need a certificate, every address refuses a client without one, whatever its secret.
// Health checks without details are the exception.
//
// Promise: client-certificates
func TestEveryRouteAsksForCertificate(t *testing.T) {
	keys, err := secure.Open(securetest.New(t, "authority").Node(t))
	assert.Equal(t, nil, err)
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	w := newWriter(t, store.Config{})
	s, err := New(Config{Store: w.Store, Node: lone{w}, Secrets: secrets, Profile: true, Keys: keys, ClientKeys: true})
	assert.Equal(t, nil, err)

	for _, secret := range []string{"rw", "wrong"} {
		routes(t, s, func(pattern string, r *http.Request) {
			r.Header.Set("Authorization", basic("", secret))
			got := httptest.NewRecorder()
			s.ServeHTTP(got, r)
			assert.Equal(t, http.StatusForbidden, got.Code, pattern, secret)
			assert.T(t, strings.Contains(got.Body.String(), "certificate"), pattern)
			assert.Equal(t, int64(1), s.cfg.Counts.WrongSecrets.Swap(0), pattern)
		})
	}

	for _, path := range []string{"/livez", "/readyz"} {
		got := httptest.NewRecorder()
		s.ServeHTTP(got, httptest.NewRequest("GET", "http://localhost"+path, nil))
		assert.Equal(t, "ok\n", got.Body.String())
	}
}

// endless is a body that never ends.
type endless struct{ read int }

func (e *endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = ' '
	}
	e.read += len(p)
	if e.read > 1<<30 {
		return 0, io.EOF // the server does read it all
	}
	return len(p), nil
}

// No request can fill the memory with its body, whatever its address.
func TestNoRouteReadsEndlessBodies(t *testing.T) {
	w := newWriter(t, store.Config{})
	s, err := New(Config{Store: w.Store, Node: lone{w}})
	assert.Equal(t, nil, err)
	routes(t, s, func(pattern string, r *http.Request) {
		body := new(endless)
		r.Body, r.ContentLength = io.NopCloser(body), -1
		s.ServeHTTP(httptest.NewRecorder(), r)
		assert.T(t, body.read <= 2*maxTxn, pattern, body.read)
	})
}

// hungUp returns how long a server waits for a client that sends first at once, and then slowly at
// one byte a second.
func hungUp(t *testing.T, first, slowly string) (took time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		s, err := New(configOf(newWriter(t, store.Config{}).Store))
		assert.Equal(t, nil, err)
		l, served := newPipes(), make(chan error, 1)
		go func() { served <- s.Serve(l) }()
		conn := l.dial()
		began, ended := time.Now(), make(chan struct{})
		go func() {
			_, _ = io.Copy(io.Discard, conn)
			took = time.Since(began)
			close(ended)
		}()

		for _, err = io.WriteString(conn, first); err == nil && slowly != ""; slowly = slowly[1:] {
			time.Sleep(time.Second)
			_, err = io.WriteString(conn, slowly[:1])
		}
		<-ended
		assert.Equal(t, nil, s.Shutdown(t.Context()))
		assert.Equal(t, http.ErrServerClosed, <-served)
	})
	return took
}

// The server closes connections that send nothing, half a request, or one byte a second.
func TestSlowRequestsEnd(t *testing.T) {
	for first, slowly := range map[string]string{
		"":                                      "",
		"G":                                     "",
		"GET / HTTP/1.1\r\nHost: localhost\r\n": strings.Repeat("X: y\r\n", 100),
		"PUT /v1/files/x HTTP/1.1\r\nHost: localhost\r\nContent-Length: 99\r\n\r\n": strings.Repeat("x", 99),
	} {
		took := hungUp(t, first, slowly)
		assert.T(t, took <= readTimeout+time.Second, took, first)
	}
}

// The length of headers is limited.
func TestLongHeadersAreRefused(t *testing.T) {
	_, url := start(t, Config{Store: newWriter(t, store.Config{}).Store})
	resp := get(t, url, "X", strings.Repeat("y", 2*maxHeaderBytes))
	assert.Equal(t, http.StatusRequestHeaderFieldsTooLarge, resp.StatusCode)
}

var exchangesPath = flag.String("exchanges", "",
	"append each request of /v1 and its answer to this file, as JSON lines, for internal/test/ext/clients")

// exchange is a request and its answer, or one event of a watch.
type exchange struct {
	Test string

	Method, URL string      `json:",omitempty"`
	Asked       http.Header `json:",omitempty"`
	Body        []byte      `json:",omitempty"`
	Status      int         `json:",omitempty"`
	Header      http.Header `json:",omitempty"`
	Answer      []byte      `json:",omitempty"`

	EventKind, EventData string `json:",omitempty"`
}

// exchangesLock prevents tests that run at the same time from mixing their lines.
var exchangesLock sync.Mutex

// recordExchange appends an exchange to the file of -exchanges. internal/test/ext/clients checks it
// against static/openapi.json.
func recordExchange(t *testing.T, e exchange) {
	t.Helper()
	if *exchangesPath == "" {
		return
	}

	e.Test = t.Name()
	line, err := json.Marshal(e)
	assert.Equal(t, nil, err)
	exchangesLock.Lock()
	defer exchangesLock.Unlock()

	f, err := os.OpenFile(*exchangesPath, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	assert.Equal(t, nil, err)
	_, err = f.Write(append(line, '\n'))
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, f.Close())
}

// static/openapi.json describes each route of /v1, and no other.
func TestDocumentDescribesAllRoutes(t *testing.T) {
	text, err := static.ReadFile("static/openapi.json")
	assert.Equal(t, nil, err)
	var document struct {
		Paths map[string]map[string]json.RawMessage
	}
	assert.Equal(t, nil, json.Unmarshal(text, &document))

	var described []string
	for path, item := range document.Paths {
		for _, method := range []string{"get", "put", "post", "delete", "head", "patch", "options", "trace"} {
			if _, ok := item[method]; ok {
				described = append(described, strings.ToUpper(method)+" "+strings.ReplaceAll(path, "{path}", "{path...}"))
			}
		}
	}

	s, url := start(t, Config{Store: newWriter(t, store.Config{}).Store})
	served := patterns(s)
	for _, route := range served {
		if !slices.Contains(described, route) {
			t.Errorf(`the route %s is not described: add it to "paths" in web/static/openapi.json`, route)
		}
	}
	for _, route := range described {
		if !slices.Contains(served, route) {
			t.Errorf("the route %s is not served: register it, or remove it from web/static/openapi.json", route)
		}
	}
	assert.T(t, strings.HasPrefix(call(t, "GET", url+"/v1/openapi.json", "").body, "{\n  \"openapi\": \"3.1.0\""))
}
