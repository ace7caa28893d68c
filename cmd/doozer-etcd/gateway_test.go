package main

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// jsonCalls are calls of the JSON API, whose texts in angle brackets are sent in base64. They run
// one after the other.
var jsonCalls = []struct{ path, body string }{
	{"kv/put", `{"key":"<foo>","value":"<bar>"}`},
	{"kv/put", `{"key":"<foo>","value":"<baz>","prev_kv":true}`},
	{"kv/put", `{"value":"<baz>"}`},
	{"kv/put", `{"key":"<foo>","lease":"77"}`},
	{"kv/put", `{"key":"<foo>","more":1}`},
	{"kv/range", `{"key":"<foo>"}`},
	{"kv/range", `{"key":"<a>","range_end":"<z>","limit":1,"sort_order":"DESCEND"}`},
	{"kv/range", `{"key":"<none>"}`},
	{"kv/range", `{"key":"<foo>","revision":"9000000000000000"}`},
	{
		"kv/txn",
		`{"compare":[{"target":"VERSION","key":"<foo>","version":"3"}],"success":[{"request_put":{"key":"<a>","value":"<1>"}},{"request_range":{"key":"<a>"}}]}`,
	},
	{
		"kv/txn",
		`{"compare":[{"target":"CREATE","key":"<foo>","create_revision":"0"}],"failure":[{"request_delete_range":{"key":"<a>"}}]}`,
	},
	{"kv/deleterange", `{"key":"<foo>","prev_kv":true}`},
	{"kv/compaction", `{"revision":"9000000000000000"}`},
	{"lease/grant", `{"TTL":"100","ID":"7"}`},
	{"lease/grant", `{"TTL":100,"ID":7}`},
	{"kv/put", `{"key":"<leased>","lease":"7"}`},
	{"lease/keepalive", `{"ID":"7"}`},
	{"lease/timetolive", `{"ID":"8"}`},
	{"kv/lease/timetolive", `{"ID":"8"}`},
	{"lease/leases", `{}`},
	{"lease/revoke", `{"ID":"7"}`},
	{"lease/revoke", `{"ID":"7"}`},
}

// wrongCalls are calls for whose errors the releases of etcd have different texts.
var wrongCalls = []struct{ path, body string }{
	{"kv/put", `{"key":"not base64!"}`},
	{"kv/put", `no JSON`},
	{"kv/range", `{"key":7}`},
	{"none", `{}`},
}

// encodeKeys replaces texts in angle brackets by their base64.
func encodeKeys(body string) string {
	return regexp.MustCompile(`<[^>]*>`).ReplaceAllStringFunc(body, func(s string) string {
		return base64.StdEncoding.EncodeToString([]byte(s[1 : len(s)-1]))
	})
}

// newFields are those that the errors of etcd 3.4 do not have.
var newFields = map[string]bool{"details": true}

// withoutRevisions replaces the numbers in an answer that differ between two clusters.
func withoutRevisions(answer any) any {
	switch a := answer.(type) {
	case []any:
		for i := range a {
			a[i] = withoutRevisions(a[i])
		}
	case map[string]any:
		for name, value := range a {
			switch {
			case newFields[name]:
				delete(a, name)
			case strings.HasSuffix(name, "revision"), strings.HasSuffix(name, "_id"), name == "raft_term":
				a[name] = fmt.Sprintf("a number as %T", value)
			default:
				a[name] = withoutRevisions(value)
			}
		}
	}
	return answer
}

// sendJSON sends a call to the JSON API.
func sendJSON(ctx context.Context, t *testing.T, addr, path, body string) *http.Response {
	t.Helper()
	q, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+path, strings.NewReader(encodeKeys(body)))
	assert.Equal(t, nil, err)
	resp, err := http.DefaultClient.Do(q)
	assert.Equal(t, nil, err)
	return resp
}

// post sends a call to the JSON API, and returns the status and the answer for the comparison.
func post(ctx context.Context, t *testing.T, addr, path, body string) string {
	t.Helper()
	resp := sendJSON(ctx, t, addr, path, body)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	assert.Equal(t, nil, err)
	var answer any
	assert.Equal(t, nil, json.Unmarshal(text, &answer), string(text))
	sorted, err := json.Marshal(withoutRevisions(answer))
	assert.Equal(t, nil, err)
	if resp.StatusCode == http.StatusPreconditionFailed {
		resp.StatusCode = http.StatusBadRequest // as in etcd 3.6 and later
	}
	return fmt.Sprint(resp.StatusCode, " ", resp.Header.Get("Content-Type"), " ", string(sorted))
}

// TestGateway sends the same calls to the JSON API of an etcd and of Doozer, and compares all
// fields of the answers.
func TestGateway(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	etcd, doozer := startEtcd(t), startServer(t, startNode(t))
	for _, c := range jsonCalls {
		for _, version := range []string{"/v3/", "/v3beta/"} {
			want, got := post(ctx, t, etcd, version+c.path, c.body), post(ctx, t, doozer, version+c.path, c.body)
			if want != got {
				t.Errorf("%s%s %s\n  etcd: %s\nDoozer: %s", version, c.path, c.body, want, got)
			}
		}
	}

	for _, c := range wrongCalls {
		want, got := sendJSON(ctx, t, etcd, "/v3/"+c.path, c.body), sendJSON(ctx, t, doozer, "/v3/"+c.path, c.body)
		assert.Equal(t, want.StatusCode, got.StatusCode, c)
		assert.Equal(t, nil, errors.Join(want.Body.Close(), got.Body.Close()))
	}
}

// watchJSON opens a watch, and returns its answers one by one.
func watchJSON(ctx context.Context, t *testing.T, addr, body string) (next func() string) {
	t.Helper()
	resp := sendJSON(ctx, t, addr, "/v3/watch", body)
	t.Cleanup(func() { resp.Body.Close() })
	lines := bufio.NewScanner(resp.Body)
	return func() string {
		assert.T(t, lines.Scan(), lines.Err())
		var answer any
		assert.Equal(t, nil, json.Unmarshal(lines.Bytes(), &answer), lines.Text())
		text, err := json.Marshal(withoutRevisions(answer))
		assert.Equal(t, nil, err)
		return string(text)
	}
}

func TestGatewayWatch(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	var answers [][]string
	for _, addr := range []string{startEtcd(t), startServer(t, startNode(t))} {
		next := watchJSON(ctx, t, addr, `{"create_request":{"key":"<a>","prev_kv":true}}`)
		got := []string{next()}
		for _, value := range []string{"<1>", "<2>"} {
			post(ctx, t, addr, "/v3/kv/put", `{"key":"<a>","value":"`+value+`"}`)
			got = append(got, next())
		}
		post(ctx, t, addr, "/v3/kv/deleterange", `{"key":"<a>"}`)
		answers = append(answers, append(got, next()))
	}
	assert.Equal(t, answers[0], answers[1])
	assert.T(t, strings.Contains(answers[1][3], `"type":"DELETE"`), answers[1])
}

// getJSON returns the status and the answer to a GET request.
func getJSON(t *testing.T, url string) (code int, answer map[string]any) {
	t.Helper()
	q, err := http.NewRequestWithContext(patientContext(t), http.MethodGet, url, http.NoBody)
	assert.Equal(t, nil, err)
	resp, err := http.DefaultClient.Do(q)
	assert.Equal(t, nil, err)
	defer resp.Body.Close()
	assert.Equal(t, nil, json.NewDecoder(resp.Body).Decode(&answer))
	return resp.StatusCode, answer
}

// TestVersionAndHealth compares the fields that clients read with those of an etcd.
func TestVersionAndHealth(t *testing.T) {
	t.Parallel()
	etcd, doozer := startEtcd(t), startServer(t, startNode(t))
	for _, path := range []string{"/version", "/health"} {
		wantCode, want := getJSON(t, "http://"+etcd+path)
		code, got := getJSON(t, "http://"+doozer+path)
		assert.Equal(t, wantCode, code)
		for field := range want {
			assert.T(t, got[field] != nil, path, field)
		}
	}
	_, got := getJSON(t, "http://"+doozer+"/health")
	assert.Equal(t, "true", got["health"])
}

// TestPagesOfOtherSites checks that no page of another site can use the JSON API through a browser,
// also by DNS rebinding.
func TestPagesOfOtherSites(t *testing.T) {
	t.Parallel()
	h := ownPagesOnly(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for _, c := range []struct {
		host, header, value string
		want                int
	}{
		{"etcd.default.svc:2379", "", "", http.StatusOK},
		{"127.0.0.1:2379", "Origin", "http://127.0.0.1:2379", http.StatusOK},
		{"127.0.0.1:2379", "Origin", "http://evil.example", http.StatusForbidden},
		{"127.0.0.1:2379", "Sec-Fetch-Site", "cross-site", http.StatusForbidden},
		{"evil.example:2379", "Origin", "http://evil.example:2379", http.StatusForbidden},
	} {
		r := httptest.NewRequest(http.MethodPost, "http://"+c.host+"/v3/kv/put", http.NoBody)
		if c.header != "" {
			r.Header.Set(c.header, c.value)
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		assert.Equal(t, c.want, w.Code, c)
	}
}
