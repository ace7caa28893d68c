package web

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// behind is a node that lacks a write until Sync is called.
type behind struct{ lone }

func (n behind) Sync(context.Context) error {
	n.set("/x", "new")
	return nil
}

// cutOff is a node that hears no majority.
type cutOff struct{ lone }

func (cutOff) Sync(context.Context) error { return api.ErrNoQuorum }
func (cutOff) Propose(ps []api.Proposal)  { apitest.Fail(ps, api.ErrOutcomeUnknown) }
func (cutOff) Status(context.Context) (*proto.Status, error) {
	return &proto.Status{
		Quorum:  2,
		Members: []proto.MemberStatus{{ID: "a", HeardMS: -1, Suspect: true}, {ID: "b", HeardMS: -1, Suspect: true}},
	}, nil
}

// A read shows every acknowledged write, unless it asks for the local state.
func TestReadsAreLinearizable(t *testing.T) {
	for _, path := range []string{"files/x", "walk", "changes"} {
		w := newWriter(t, store.Config{})
		w.set("/x", "old")
		_, url := start(t, Config{Store: w.Store, Node: behind{lone{w}}})
		for _, c := range []struct{ query, shows string }{{"?local=1", "old"}, {"", "new"}} {
			got := call(t, "GET", url+"/v1/"+path+c.query, "")
			assert.T(t, strings.Contains(got.body, c.shows), path, c.query, got.body)
		}
	}
}

func TestWithoutQuorum(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/x", "old")
	_, url := start(t, Config{Store: w.Store, Node: cutOff{lone{w}}})
	for _, c := range []struct {
		method, query string
		status        int
		body          string
	}{
		{"GET", "", 503, `{"error":"OTHER","detail":"no quorum","reason":"NO_QUORUM"}`},
		{"GET", "?local=1", 200, "old"},
		{"GET", "?rev=1", 200, "old"},
		{"GET", "?at=1", 200, "old"},
		{"GET", "?at=2026-01-01T00:00:00Z", 503, `{"error":"OTHER","detail":"no quorum","reason":"NO_QUORUM"}`},
		{
			"GET",
			"?at=2026-01-01T00:00:00Z&local=1",
			410,
			`{"error":"TOO_LATE","detail":"2026-01-01T00:00:00Z is before the history of this node; the node has no journal"}`,
		},
		{"PUT", "", 504, `{"error":"OTHER","detail":"outcome unknown","reason":"OUTCOME_UNKNOWN"}`},
		{"DELETE", "", 504, `{"error":"OTHER","detail":"outcome unknown","reason":"OUTCOME_UNKNOWN"}`},
	} {
		got := call(t, c.method, url+"/v1/files/x"+c.query, "")
		assert.Equal(t, c.status, got.status, c.method, c.query)
		assert.Equal(t, c.body, got.body, c.method, c.query)
	}
}

// A read waits for a revision that this node has not reached, but only for a limited time.
func TestReadOfTheFuture(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t, store.Config{})
		s, err := New(configOf(w.Store))
		assert.Equal(t, nil, err)
		get := func(query string) *httptest.ResponseRecorder {
			got := httptest.NewRecorder()
			s.ServeHTTP(got,
				httptest.NewRequestWithContext(t.Context(), "GET", "http://localhost/v1/files/x"+query, nil))
			return got
		}

		go func() {
			time.Sleep(awaitMax / 2)
			w.set("/x", "new")
		}()

		assert.Equal(t, "new", get("?rev=1").Body.String())
		late := get("?rev=2")
		assert.Equal(t, 503, late.Code)
		assert.Equal(t, `{"error":"OTHER","detail":"revision 2 is not reached; this node is at 1"}`+"\n",
			late.Body.String())
		assert.Equal(t, nil, s.Shutdown(t.Context()))
	})
}

// said is an answer: its status, body and header.
type said struct {
	status int
	body   string
	header http.Header
}

// call sends a request. The header arguments are names and values by turns.
func call(t *testing.T, method, url, body string, header ...string) said {
	t.Helper()
	return callBy(t, http.DefaultClient.Do, method, url, body, header...)
}

// callDirectly is call without a network, for a server in virtual time, or for very many requests.
func callDirectly(t *testing.T, s *Server, method, address, body string, header ...string) said {
	t.Helper()
	return callBy(t, func(r *http.Request) (*http.Response, error) {
		answer := httptest.NewRecorder()
		s.ServeHTTP(answer, r)
		return answer.Result(), nil
	}, method, "http://localhost"+address, body, header...)
}

func callBy(t *testing.T, do func(*http.Request) (*http.Response, error), method, url, body string,
	header ...string,
) said {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	assert.Equal(t, nil, err)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
		if header[i] == "Host" {
			req.Host = header[i+1]
		}
	}

	resp, err := do(req)
	assert.Equal(t, nil, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	assert.Equal(t, nil, err)
	recordExchange(t, exchange{
		Method: method,
		URL:    url,
		Asked:  req.Header,
		Body:   []byte(body),
		Status: resp.StatusCode,
		Header: resp.Header,
		Answer: b,
	})
	return said{resp.StatusCode, strings.TrimSuffix(string(b), "\n"), resp.Header}
}

func loneNode(t *testing.T, cfg store.Config) (*writer, string) {
	t.Helper()
	w := newWriter(t, cfg)
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	return w, url
}

func TestGetFiles(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set("/a/x", "<b>")
	w.set("/a/x", "new")
	w.set("/a/d/1", "")
	w.set("/a/../b", "dots")
	w.set("/..", "more")
	for _, c := range []struct {
		path   string
		status int
		body   string
	}{
		{"a/x", 200, "new"},
		{"a/x?rev=1", 200, "<b>"},
		{"a/x?local=1", 200, "new"},
		{"a%2Fx", 200, "new"},
		{"a/%78", 200, "new"},
		{"a/d/1", 200, ""},
		{"a/%2e%2E/b", 200, "dots"},
		{"a/../b", 200, "dots"},
		{"%2E%2e", 200, "more"},
		{"?file=/a/../b", 200, "dots"},
		{"?file=b", 400, `{"error":"BAD_PATH","detail":"bad path: \"b\": a path must begin with \"/\""}`},
		{"a?file=/b", 400, `{"error":"OTHER","detail":"the parameter file needs the address /v1/files/, without a path"}`},
		{
			"a",
			200,
			`{"path":"/a","rev":5,"entries":[{"name":"..","entries":1},{"name":"d","entries":1},{"name":"x","len":3,"rev":2}]}`,
		},
		{"a?rev=1", 200, `{"path":"/a","rev":1,"entries":[{"name":"x","len":3,"rev":1}]}`},
		{"a?limit=1&after=..", 200, `{"path":"/a","rev":5,"entries":[{"name":"d","entries":1}],"next":"d"}`},
		{"a/d", 200, `{"path":"/a/d","rev":5,"entries":[{"name":"1","len":0,"rev":3}]}`},
		{"", 200, `{"path":"/","rev":5,"entries":[{"name":"..","len":4,"rev":5},{"name":"a","entries":3}]}`},
		{"none", 404, `{"error":"NOENT","detail":"no such file or directory"}`},
		{"a/x/none", 404, `{"error":"NOENT","detail":"no such file or directory"}`},
		{"a//x", 400, `{"error":"BAD_PATH","detail":"bad path: \"/a//x\": a name cannot be empty, as in \"//\""}`},
		{"/a/x", 400, `{"error":"BAD_PATH","detail":"bad path: \"//a/x\": a name cannot be empty, as in \"//\""}`},
		{"a/", 400, `{"error":"BAD_PATH","detail":"bad path: \"/a/\": a path cannot end with \"/\""}`},
		{"a%20b", 400, `{"error":"BAD_PATH","detail":"bad path: \"/a b\": a name cannot have the character ' ', so escape it, such as by %20"}`},
		{"a/x?rev=x", 400, `{"error":"OTHER","detail":"rev is \"x\", and has to be a number, 0 or more"}`},
		{"a/x?limit=-1", 400, `{"error":"OTHER","detail":"limit is \"-1\", and has to be a number, 0 or more"}`},
		{
			"a/x?rve=1",
			400,
			`{"error":"OTHER","detail":"unknown parameter \"rve\"; known are [at rev local after limit newer wait file]"}`,
		},
		{"a/x?rev=1&rev=2", 400, `{"error":"OTHER","detail":"rev is given 2 times"}`},
	} {
		got := call(t, "GET", url+"/v1/files/"+c.path, "")
		assert.Equal(t, c.status, got.status, c.path)
		assert.Equal(t, c.body, got.body, c.path)
	}
}

func TestWalkAndChanges(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set("/a/x", "one")
	w.set("/a/x", "two")
	w.set("/b", "\x00")
	w.del("/a/x")
	w.set("/c", "")
	for _, c := range []struct{ ask, body string }{
		{"walk", `{"rev":5,"files":[{"path":"/b","rev":3,"hex":"00","len":1},{"path":"/c","rev":5,"text":""}]}`},
		{"walk?rev=2", `{"rev":2,"files":[{"path":"/a/x","rev":2,"text":"two","len":3}]}`},
		{"walk?glob=/*&limit=1", `{"rev":5,"files":[{"path":"/b","rev":3,"hex":"00","len":1}],"next":"/b"}`},
		{"walk?glob=/*&limit=1&after=/b", `{"rev":5,"files":[{"path":"/c","rev":5,"text":""}]}`},
		{"walk?glob=/none", `{"rev":5,"files":[]}`},
		{"walk?values=1", `{"rev":5,"files":[{"path":"/b","rev":3,"value":"\u0000"},{"path":"/c","rev":5,"value":""}]}`},
		{"walk?values=1&rev=2", `{"rev":2,"files":[{"path":"/a/x","rev":2,"value":"two"}]}`},
		{"walk?glob=x", `{"error":"BAD_PATH","detail":"bad path: \"x\": a path must begin with \"/\""}`},
		{
			"changes?glob=/a/x",
			`{"rev":5,"changes":[{"path":"/a/x","rev":4,"del":true},{"path":"/a/x","rev":2,"text":"two","len":3},` +
				`{"path":"/a/x","rev":1,"text":"one","len":3}],"floor":1}`,
		},
		{"changes?limit=1", `{"rev":5,"changes":[{"path":"/c","rev":5,"text":""}],"next":5,"floor":1}`},
		{"changes?limit=1&before=5", `{"rev":5,"changes":[{"path":"/a/x","rev":4,"del":true}],"next":4,"floor":1}`},
		{
			"changes?except=/**a**&limit=1&before=5",
			`{"rev":5,"changes":[{"path":"/b","rev":3,"hex":"00","len":1}],"next":3,"floor":1}`,
		},
		{"changes?except=x", `{"error":"BAD_PATH","detail":"bad path: \"x\": a path must begin with \"/\""}`},
		{"changes?before=1", `{"rev":5,"changes":[],"floor":1}`},
	} {
		assert.Equal(t, c.body, call(t, "GET", url+"/v1/"+c.ask, "").body, c.ask)
	}
}

// A walk with values has each file whole, in parts of limited size. A larger file still arrives.
func TestWalkWithValues(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	want := map[string]string{"/binary": strings.Repeat("\xff", 300), "/large": strings.Repeat("x", maxAnswer)}
	for i := range 300 {
		want[fmt.Sprintf("/small/%d", i)] = strings.Repeat("é", 150)
	}
	for path, value := range want {
		w.set(path, value)
	}

	got, sizes := map[string]string{}, []int{}
	for after := ""; len(sizes) == 0 || after != ""; {
		var part walkPart[change]
		answer := call(t, "GET", url+"/v1/walk?values=1&after="+after, "")
		assert.Equal(t, nil, json.Unmarshal([]byte(answer.body), &part))
		for _, f := range part.Files {
			if got[f.Path] = string(f.Base64); f.Value != nil {
				got[f.Path] = *f.Value
			}
		}
		after, sizes = part.Next, append(sizes, len(part.Files))
	}
	assert.Equal(t, []int{2, 300}, sizes)
	assert.T(t, maps.Equal(want, got))
}

// A client that reads a long list in pieces gets every entry exactly once.
func TestPieces(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	for i := range 2500 {
		w.set(fmt.Sprintf("/%d/x", i%1700), fmt.Sprint(i))
	}

	seen := map[string]bool{}
	var walk walkPart[file]
	for next := ""; next != "" || len(seen) == 0; next = walk.Next {
		walk = walkPart[file]{}
		got := call(t, "GET", url+"/v1/walk?after="+next, "")
		assert.Equal(t, nil, json.Unmarshal([]byte(got.body), &walk))
		for _, f := range walk.Files {
			assert.T(t, !seen[f.Path], f.Path)
			seen[f.Path] = true
		}
	}

	assert.Equal(t, 1700, len(seen))
	at := int64(2501)
	for at > 1 {
		var log changed
		got := call(t, "GET", fmt.Sprint(url, "/v1/changes?before=", at), "")
		assert.Equal(t, nil, json.Unmarshal([]byte(got.body), &log))
		assert.Equal(t, at > 1001, log.Next != 0)
		for _, f := range log.Changes {
			at--
			assert.Equal(t, at, f.Rev)
		}
	}
}
