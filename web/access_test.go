package web

import (
	"encoding/base64"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/store"
)

func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

func guardedPage(t *testing.T, rw, ro string) string {
	t.Helper()
	w := newWriter(t, store.Config{})
	w.set("/hidden", "treasure")
	secrets, err := access.New(rw, ro)
	assert.Equal(t, nil, err)
	_, url := start(t, Config{Store: w.Store, Name: "cluster", ID: "THENODE", Secrets: secrets})
	return url
}

// Without a secret no address shows anything.
func TestPageAsksForSecret(t *testing.T) {
	url := guardedPage(t, "rw", "ro")
	for _, path := range []string{"/", "/events", "/events?last=1", "/v1/files/hidden", "/v1/files/none",
		"/static/main.js",
		"/static/style.css", "/none", "/metrics"} {
		for _, header := range []string{"", basic("", ""), basic("rw", "ro "), basic("ro", ""), basic("rw", "RW"),
			basic("rw:ro", "x"),
			"Bearer rw", "Basic rw", "Basic"} {
			resp := get(t, url+path, "Authorization", header)
			assert.Equal(t, http.StatusUnauthorized, resp.StatusCode, path, header)
			assert.Equal(t, `Basic realm="doozer", charset="UTF-8"`, resp.Header.Get("WWW-Authenticate"))
			assert.Equal(t, "no-store", resp.Header.Get("Cache-Control"))
			assertGuarded(t, resp.Header)
			text := body(t, resp)
			for _, hidden := range []string{"treasure", "hidden", "THENODE", "cluster\""} {
				assert.T(t, !strings.Contains(text, hidden), text)
			}
		}
	}
}

// Either secret opens the page, with any user name. The other guards of the page stay in force.
func TestPageWithSecret(t *testing.T) {
	url := guardedPage(t, "rw", "ro")
	for _, header := range []string{basic("", "rw"), basic("me", "ro"), basic("someone else", "rw")} {
		assert.Equal(t, "treasure", body(t, get(t, url+"/v1/files/hidden", "Authorization", header)))
		assert.Equal(t, http.StatusOK, get(t, url+"/", "Authorization", header).StatusCode)
		p := open(t, url, "", "Authorization", header)
		p.until(t, map[string]string{"/hidden": "1 treasure"})
		assert.Equal(t, nil, p.close())
	}
	for _, h := range [][2]string{{"Host", "evil.example"}, {"Origin", "http://evil.example"}} {
		resp := get(t, url+"/events", "Authorization", basic("", "rw"), h[0], h[1])
		assert.Equal(t, http.StatusForbidden, resp.StatusCode, h)
	}
}

// If all clients may read, the page is open, too. A wrong secret is still refused, as with ACCESS.
func TestPageIsOpenWhereReadsAre(t *testing.T) {
	for _, url := range []string{guardedPage(t, "rw", ""), guardedPage(t, "", "")} {
		for _, path := range []string{"/", "/v1/files/hidden", "/static/main.js"} {
			assert.Equal(t, http.StatusOK, get(t, url+path).StatusCode, path)
			assert.Equal(t, http.StatusOK, get(t, url+path, "Authorization", basic("x", "")).StatusCode, path)
		}
		for _, path := range []string{"/", "/v1/files/hidden", "/static/main.js", "/events"} {
			assert.Equal(t, http.StatusUnauthorized, get(t, url+path, "Authorization", basic("x", "wrong")).StatusCode,
				path)
		}
	}
}

func TestCrossOrigin(t *testing.T) {
	for _, c := range []struct {
		site, origin string
		exp          bool
	}{
		{"", "", false},
		{"same-origin", "", false},
		{"none", "", false},
		{"cross-site", "", true},
		{"same-site", "", true},
		{"", "http://10.0.0.1:8080", false},
		{"", "http://10.0.0.1:3000", true},
		{"", "http://evil.example", true},
		{"", "null", true},
	} {
		r := &http.Request{Host: "10.0.0.1:8080", Header: http.Header{}}
		if c.site != "" {
			r.Header.Set("Sec-Fetch-Site", c.site)
		}
		if c.origin != "" {
			r.Header.Set("Origin", c.origin)
		}
		assert.Equal(t, c.exp, crossOrigin(r), c.site, c.origin)
	}
}

func TestAnswers(t *testing.T) {
	w := newWriter(t, store.Config{})
	_, url := start(t, Config{Store: w.Store})
	for _, c := range []struct {
		method, path string
		status       int
		kind, has    string
	}{
		{"GET", "/", 200, "text/html; charset=utf-8", "<!doctype html>"},
		{"HEAD", "/", 200, "text/html; charset=utf-8", ""},
		{"GET", "/static/main.js", 200, "text/javascript; charset=utf-8", "import"},
		{"GET", "/static/style.css", 200, "text/css; charset=utf-8", ":root"},
		{"GET", "/static/icon.svg", 200, "image/svg+xml", "<svg"},
		{"HEAD", "/events", 200, "text/event-stream", ""},
		{"GET", "/index.html", 404, "text/plain; charset=utf-8", ""},
		{"GET", "/static/", 404, "text/plain; charset=utf-8", ""},
		{"GET", "/static/none.js", 404, "text/plain; charset=utf-8", ""},
		{"GET", "/favicon.ico", 404, "text/plain; charset=utf-8", ""},
		{"POST", "/none", 404, "text/plain; charset=utf-8", ""},
		{"POST", "/", 405, "text/plain; charset=utf-8", ""},
		{"PUT", "/events", 405, "text/plain; charset=utf-8", ""},
		{"DELETE", "/events", 405, "text/plain; charset=utf-8", ""},
		{"OPTIONS", "/events", 405, "text/plain; charset=utf-8", ""},
	} {
		req, err := http.NewRequest(c.method, url+c.path, nil)
		assert.Equal(t, nil, err)
		resp, err := http.DefaultClient.Do(req)
		assert.Equal(t, nil, err)
		text, err := io.ReadAll(resp.Body)
		assert.Equal(t, nil, err)
		resp.Body.Close()
		name := c.method + " " + c.path
		assert.Equal(t, c.status, resp.StatusCode, name)
		assert.Equal(t, c.kind, resp.Header.Get("Content-Type"), name)
		assert.T(t, strings.Contains(string(text), c.has), name)
		if c.status == 405 {
			assert.Equal(t, "GET, HEAD", resp.Header.Get("Allow"), name)
		}
		assertGuarded(t, resp.Header)
	}
}

func assertGuarded(t *testing.T, h http.Header) {
	t.Helper()
	csp := h.Get("Content-Security-Policy")
	assert.T(t, strings.HasPrefix(csp, "default-src 'none';"), csp)
	assert.T(t, !strings.Contains(csp, "unsafe"), csp)
	assert.Equal(t, "nosniff", h.Get("X-Content-Type-Options"))
	assert.Equal(t, "no-referrer", h.Get("Referrer-Policy"))
	for name := range h {
		assert.T(t, !strings.HasPrefix(name, "Access-Control-"), name)
	}
}

func TestForeignersAreRefused(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/secret", "s")
	_, url := start(t, Config{Store: w.Store})
	for _, c := range []struct{ path, header, value string }{
		{"/", "Host", "evil.example"},
		{"/static/main.js", "Host", "evil.example"},
		{"/events", "Host", "evil.example"},
		{"/v1/files/secret", "Host", "evil.example"},
		{"/events", "Origin", "http://evil.example"},
		{"/events", "Sec-Fetch-Site", "cross-site"},
		{"/v1/files/secret", "Sec-Fetch-Site", "same-site"},
	} {
		resp := get(t, url+c.path, c.header, c.value)
		assert.Equal(t, http.StatusForbidden, resp.StatusCode, c.path, c.header)
		assertGuarded(t, resp.Header)
	}
}

func TestPageIsAskedForAgainOnlyWhenItChanged(t *testing.T) {
	w := newWriter(t, store.Config{})
	_, url := start(t, Config{Store: w.Store})
	first := get(t, url+"/")
	assert.Equal(t, "no-cache", first.Header.Get("Cache-Control"))
	again := get(t, url+"/", "If-None-Match", first.Header.Get("ETag"))
	assert.Equal(t, http.StatusNotModified, again.StatusCode)
}

// The page contains nothing that its policy forbids.
func TestPageNamesNoOtherOriginAndHasNothingInline(t *testing.T) {
	read := func(name string) string {
		body, err := static.ReadFile("static/" + name)
		assert.Equal(t, nil, err)
		return string(body)
	}

	files, err := static.ReadDir("static")
	assert.Equal(t, nil, err)
	for _, file := range files {
		name := file.Name()
		text := strings.ReplaceAll(read(name), "http://www.w3.org/2000/svg", "")
		for _, bad := range []string{
			"http:", "https:", "//cdn", " style=", " onclick=", " onload=", "<style", "innerHTML", "@import", "eval(",
			`="/`, "fetch(`/", "Source(`/", "href = `/", "url(/", // these fail below a path of a proxy
		} {
			assert.T(t, !strings.Contains(text, bad), name, bad)
		}
	}
	page := read("index.html")
	assert.Equal(t, 1, strings.Count(page, "<script"))
	assert.T(t, strings.Contains(page, `<script type="module" src="static/main.js"></script>`))
}

func TestConfigIsChecked(t *testing.T) {
	_, err := New(Config{})
	assert.T(t, err != nil)
	w := newWriter(t, store.Config{})
	_, err = New(Config{Store: w.Store})
	assert.T(t, err != nil)
}

// asked has requests that succeed at each endpoint of /v1, with the access level that they need.
var asked = []struct {
	pattern, method, address, body string
	takes                          access.Level
}{
	{"GET /v1/files/{path...}", "GET", "files/x", "", access.Read},
	{"GET /v1/files/{path...}", "GET", "files/", "", access.Read},
	{"PUT /v1/files/{path...}", "PUT", "files/x", "one", access.Write},
	{"DELETE /v1/files/{path...}", "DELETE", "files/y", "", access.Write},
	{"POST /v1/txn", "POST", "txn", `{"steps":[{"op":"check","path":"/x","rev":-1}]}`, access.Write},
	{"GET /v1/sessions", "GET", "sessions", "", access.Read},
	{"POST /v1/sessions", "POST", "sessions", "", access.Write},
	{"PUT /v1/sessions/{session}", "PUT", "sessions/s", "", access.Write},
	{"POST /v1/locks/{path...}", "POST", "locks/l?session=s", "", access.Write},
	{"GET /v1/locks/{path...}", "GET", "locks/l", "", access.Read},
	{"DELETE /v1/locks/{path...}", "DELETE", "locks/l?session=s", "", access.Write},
	{"POST /v1/elections/{path...}", "POST", "elections/e?session=s", "", access.Write},
	{"GET /v1/elections/{path...}", "GET", "elections/e", "", access.Read},
	{"DELETE /v1/elections/{path...}", "DELETE", "elections/e?session=s", "", access.Write},
	{"DELETE /v1/sessions/{session}", "DELETE", "sessions/t", "", access.Write},
	{"GET /v1/walk", "GET", "walk", "", access.Read},
	{"GET /v1/changes", "GET", "changes", "", access.Read},
	{"GET /v1/last-change", "GET", "last-change?path=/", "", access.Read},
	{"GET /v1/undo-plan", "GET", "undo-plan?path=/&to=1", "", access.Read},
	{"GET /v1/transfer-plan", "GET", "transfer-plan?from=/x&to=/z", "", access.Write},
	{"GET /v1/deletion-plan", "GET", "deletion-plan?path=/d", "", access.Read},
	{"GET /v1/search", "GET", "search?text=x", "", access.Read},
	{"GET /v1/export", "GET", "export?path=/", "", access.Read},
	{"POST /v1/check-edit", "POST", "check-edit?path=/x", "two", access.Write},
	{"GET /v1/cluster", "GET", "cluster", "", access.Read},
	{"GET /v1/clients", "GET", "clients", "", access.Write},
	{"GET /v1/watchers", "GET", "watchers?path=/x", "", access.Write},
	{"POST /v1/reports", "POST", "reports", `{"stream":"a.b","reports":[{"number":1}]}`, access.Read},
	{"GET /v1/stats", "GET", "stats", "", access.Read},
	{"GET /v1/stamp", "GET", "stamp", "", access.Read},
	{"GET /v1/health", "GET", "health", "", access.Read},
	{"GET /v1/services", "GET", "services", "", access.Read},
	{"GET /v1/instances", "GET", "instances?service=web", "", access.Read},
	{"PUT /v1/instances/{path...}", "PUT", "instances/services/web/a?dry-run=1", "h:1", access.Write},
	{"POST /v1/drains/{path...}", "POST", "drains/services/web/a?new=1", "", access.Write},
	{"DELETE /v1/drains/{path...}", "DELETE", "drains/services/web/a", "", access.Write},
	{"GET /v1/prometheus-sd", "GET", "prometheus-sd", "", access.Read},
	{"GET /v1/openapi.json", "GET", "openapi.json", "", access.Read},
	{"GET /v1/rules", "GET", "rules", "", access.Read},
	{"GET /v1/access", "GET", "access?path=/x", "", access.Read},
	{"POST /v1/watches", "POST", "watches", watchList(), access.Read}, // it ends at once
	{"GET /v1/watch", "HEAD", "watch", "", access.Read},               // GET would not end
}

// successOf returns the status with which a request of asked succeeds.
func successOf(pattern string) int {
	if pattern == "POST /v1/reports" {
		return http.StatusNoContent
	}
	return http.StatusOK
}

// patterns returns the patterns of the server below /v1.
func patterns(s *Server) []string {
	return slices.DeleteFunc(slices.Clone(s.patterns), func(p string) bool { return !strings.Contains(p, " /v1/") })
}

// A secret permits the same over HTTP as after ACCESS. doc/security.md has the table.
func TestRights(t *testing.T) {
	const denied = access.Level(99)
	for _, c := range []struct {
		rw, ro string
		with   map[string]access.Level
	}{
		{"", "", map[string]access.Level{"": access.Write, "rw": denied, "ro": denied}},
		{"rw", "", map[string]access.Level{"": access.Read, "rw": access.Write, "ro": denied, "RW": denied}},
		{"rw", "ro", map[string]access.Level{"": access.Nothing, "rw": access.Write, "ro": access.Read, "rw ": denied}},
	} {
		w := newWriter(t, store.Config{})
		w.set(ctl.Format, "4")
		w.set("/x", "hidden")
		w.set("/d/x", "hidden")
		w.set(ctl.Sessions+"/s", "")
		secrets, err := access.New(c.rw, c.ro)
		assert.Equal(t, nil, err)
		s, url := start(t, Config{Store: w.Store, Node: lone{w}, Secrets: secrets})
		left := patterns(s)

		for _, a := range asked {
			left = slices.DeleteFunc(left, func(p string) bool { return p == a.pattern })
			for secret, level := range c.with {
				name, before := []string{a.method, a.address, c.rw, c.ro, secret}, w.View().Applied()
				got := call(t, a.method, url+"/v1/"+a.address, a.body, "Authorization", basic("any", secret),
					"Content-Type", "application/json")
				if level != denied && level >= a.takes {
					assert.Equal(t, successOf(a.pattern), got.status, name, got.body)
					continue
				}
				assert.Equal(t, http.StatusUnauthorized, got.status, name)
				assert.Equal(t, before, w.View().Applied(), name)
				assert.Equal(t, `Basic realm="doozer", charset="UTF-8"`, got.header.Get("WWW-Authenticate"))
				if a.method != "HEAD" {
					assert.T(t, strings.HasPrefix(got.body, `{"error":"OTHER","detail":"permission denied`), name,
						got.body)
					assert.Equal(t, level == access.Read && secret != "",
						strings.Contains(got.body, "this secret allows only reads"), name, got.body)
				}
			}

			got := call(t, a.method, url+"/v1/"+a.address, a.body, "Content-Type", "application/json")
			// no secret counts as the empty one
			assert.Equal(t, c.with[""] >= a.takes, got.status == successOf(a.pattern), a.address)
			got = call(t, a.method, url+"/v1/"+a.address, a.body, "Authorization", "Bearer "+c.rw)
			assert.Equal(t, http.StatusUnauthorized, got.status, a.address)
		}
		assert.Equal(t, 0, len(left), "without a row in the table:", left)
	}
}

// Pages of other origins can neither read nor write. Neither can a site whose name was made to
// point here.
//
// Promise: no-cross-site-requests
func TestOtherOrigins(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set(ctl.Format, "4")
	w.set("/d/x", "")
	w.set("/x", "one")
	w.set(ctl.Sessions+"/s", "")
	for _, a := range asked {
		for _, header := range [][]string{
			{"Origin", "http://evil.example"},
			{"Origin", "null"},
			{"Sec-Fetch-Site", "cross-site"},
			{"Sec-Fetch-Site", "same-site"},
			{"Origin", url, "Sec-Fetch-Site", "cross-site"},
		} {
			got := call(t, a.method, url+"/v1/"+a.address, a.body,
				append(header, "Content-Type", "application/json")...)
			assert.Equal(t, http.StatusForbidden, got.status, a.method, a.address, header)
			assertGuarded(t, got.header)
		}

		got := call(t, a.method, url+"/v1/"+a.address, a.body, "Host", "evil.example", "Content-Type",
			"application/json")
		assert.Equal(t, http.StatusForbidden, got.status, a.method, a.address)
		got = call(t, a.method, url+"/v1/"+a.address, a.body, "Origin", url, "Sec-Fetch-Site", "same-origin",
			"Content-Type", "application/json")
		assert.Equal(t, successOf(a.pattern), got.status, a.method, a.address, got.body)
	}
}
