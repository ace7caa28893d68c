package web

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// A waiting node tells its reason to the senders that may read, and to no others.
func TestWaitingTellsReaders(t *testing.T) {
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	forWrites, err := access.New("rw", "")
	assert.Equal(t, nil, err)
	keys, err := secure.Open(securetest.New(t, "authority").Node(t))
	assert.Equal(t, nil, err)

	for _, c := range []struct {
		name         string
		cfg          Config
		host, secret string
		tells        bool
	}{
		{"open", Config{}, "localhost", "", true},
		{"reads are open", Config{Secrets: forWrites}, "localhost", "", true},
		{"the secret for reads", Config{Secrets: secrets}, "localhost", "ro", true},
		{"a listed name", Config{Secrets: secrets, Hosts: []string{"doozer.test"}}, "doozer.test", "rw", true},
		{"no secret", Config{Secrets: secrets}, "localhost", "", false},
		{"a wrong secret", Config{Secrets: secrets}, "localhost", "wrong", false},
		{"another name", Config{}, "other.test", "", false},
		{"no certificate", Config{Secrets: secrets, Keys: keys, ClientKeys: true}, "localhost", "rw", false},
	} {
		w := NewWaiting("a:1", c.cfg)
		w.Show(health.ForOthers("b:1"))
		ask := func(path string) *httptest.ResponseRecorder {
			r, got := httptest.NewRequest("GET", "http://"+c.host+path, nil), httptest.NewRecorder()
			if c.secret != "" {
				r.SetBasicAuth("", c.secret)
			}
			w.answer(got, r)
			return got
		}

		assert.Equal(t, http.StatusOK, ask("/livez").Code, c.name)
		for path, status := range map[string]int{
			"/metrics": 200, "/v1/health": 503, "/": 503, "/readyz": 503, "/readyz?verbose": 503, "/v1/files/a": 503,
		} {
			got := ask(path)
			assert.Equal(t, c.tells, strings.Contains(got.Body.String(), "waits for b:1"), c.name, path)
			if !c.tells {
				status = http.StatusServiceUnavailable
			}
			assert.Equal(t, status, got.Code, c.name, path)
		}
		assert.Equal(t, c.tells, strings.Contains(ask("/metrics").Body.String(), "\ndoozerd_health 2\n"), c.name)
	}
}

// A user's secret cannot be checked yet, so the user gets the verdict without the reason.
func TestWaitingTellsUsersTheState(t *testing.T) {
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	for _, path := range []string{"/", "/v1/health", "/v1/files/a"} {
		r, got := httptest.NewRequest("GET", "http://localhost"+path, nil), httptest.NewRecorder()
		r.SetBasicAuth("ann", "her-secret")
		NewWaiting("a:1", Config{Secrets: secrets}).answer(got, r)
		assert.T(t, strings.Contains(got.Body.String(), "node waits for its cluster: see its log"), path, got.Body)
		assert.T(t, !strings.Contains(got.Body.String(), "a:1"), path, got.Body)
	}
}

// A browser sends a secret only after status 401.
func TestWaitingAsksBrowserForSecret(t *testing.T) {
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	r, got := httptest.NewRequest("GET", "http://localhost/", nil), httptest.NewRecorder()
	r.Header.Set("Accept", "text/html,*/*")
	NewWaiting("a:1", Config{Secrets: secrets}).answer(got, r)
	assert.Equal(t, http.StatusUnauthorized, got.Code)
	assert.Equal(t, basicChallenge, got.Header().Get("WWW-Authenticate"))
	assert.Equal(t, "not ready\n", got.Body.String())
}

func TestWaitingPageHasCommandOnItsOwnLine(t *testing.T) {
	w, got := NewWaiting("a:1", Config{}), httptest.NewRecorder()
	const command = "doozerd -follow K"
	w.Show(proto.Wait{Cause: proto.ReasonConflict, For: "any words and " + command, Commands: []string{command}})
	w.answer(got, httptest.NewRequest("GET", "http://localhost/", nil))
	for _, want := range []string{"down: two clusters have met", "\n    doozerd -follow K\n", "#two-clusters-have-met"} {
		assert.T(t, strings.Contains(got.Body.String(), want), got.Body)
	}
}

// A browser gets the reason as text in a page, whose only script is the one that its policy names.
func TestWaitingPageShowsReasonAsText(t *testing.T) {
	w, got := NewWaiting("a:1", Config{}), httptest.NewRecorder()
	w.Show(health.ForOthers("<script>b:1"))
	r := httptest.NewRequest("GET", "http://localhost/", nil)
	r.Header.Set("Accept", "text/html,*/*")
	w.answer(got, r)
	assert.Equal(t, http.StatusServiceUnavailable, got.Code)
	assert.T(t, strings.Contains(got.Body.String(), "&lt;script&gt;b:1"), got.Body)
	assert.Equal(t, 1, strings.Count(got.Body.String(), "<script"))
	assert.T(t, strings.Contains(got.Header().Get("Content-Security-Policy"), "script-src 'sha256-"), got.Header())
}
