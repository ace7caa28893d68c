package web

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// A client that has closed its sending half gets the result of a search among hidden files. A search that
// decides about the status cannot find out whether the client is still there, and so ends with an error.
func TestHalfClosedSearches(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	n := newGuardedNode(t, st)
	n.setRules("read /**/shown")
	for i := range 40 { // enough for a rest
		var steps []store.Step
		for k := range proto.MaxStepsOfFormat0 {
			steps = append(steps, store.Step{
				Kind: store.Set,
				Path: fmt.Sprintf("/services/%d/%d", i, k),
				Rev:  store.Clobber,
			})
		}
		m, err := store.EncodeTxn(steps)
		assert.Equal(t, nil, err)
		_, err = apitest.Write(t.Context(), n.node, m)
		assert.Equal(t, nil, err)
	}

	n.ask("rw", "PUT", "/v1/files/services/last/shown", "127.0.0.1:80")
	for _, address := range []string{
		"/v1/walk",
		"/v1/prometheus-sd",
		"/v1/services",
		"/v1/sessions",
		"/v1/locks/services",
		"/v1/elections/services",
	} {
		got := n.askHalfClosed(userPassword, address)
		body, err := io.ReadAll(got.Body)
		assert.T(t, err == nil && got.StatusCode == http.StatusOK, address, err, got.Status)
		assert.T(t, json.Valid(body), address, string(body))
		assert.T(t, address != "/v1/walk" || strings.Contains(string(body), "/services/last/shown"), string(body))
	}

	who, ok := n.node.Users().Login("deploy", []byte(userPassword))
	assert.T(t, ok)
	rightstest.Owe(t, who, time.Hour)
	assert.Equal(t, http.StatusBadRequest, n.askHalfClosed(userPassword, "/v1/files/services").StatusCode)
}

// askHalfClosed sends a request with a password, and closes the sending half of the connection.
func (n *guardedNode) askHalfClosed(password, address string) *http.Response {
	conn, err := net.Dial("tcp", strings.TrimPrefix(n.url, "http://"))
	assert.Equal(n.t, nil, err)
	n.t.Cleanup(func() { conn.Close() })
	_, err = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: %s\r\n\r\n",
		address, basic("deploy", password))
	assert.Equal(n.t, nil, err)
	assert.Equal(n.t, nil, conn.(*net.TCPConn).CloseWrite())
	got, err := http.ReadResponse(bufio.NewReader(conn), nil)
	assert.Equal(n.t, nil, err)
	return got
}

// withInstances returns a node with the files /services/web/<number>, and as many deleted files in /old.
func withInstances(t *testing.T, files int) *guardedNode {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	n := newGuardedNode(t, st)
	n.commit([]store.Step{stepToSet("/ctl/format", "1")})
	for i := range files {
		n.commit([]store.Step{stepToSet(fmt.Sprint("/services/web/", i), "10.0.0.1:80"), stepToSet(fmt.Sprint("/old/", i), "")})
	}
	n.commit([]store.Step{{Kind: store.DelRange, Path: "/old", Rev: store.Clobber}})
	return n
}

// leftClient is the connection of a client that has left. It counts the bytes that cannot be sent.
type leftClient struct {
	*httptest.ResponseRecorder
	lost int
}

func (c *leftClient) Write(p []byte) (int, error) {
	c.lost += len(p)
	return 0, io.ErrClosedPipe
}

func (c *leftClient) WriteString(s string) (int, error) { return c.Write([]byte(s)) }

// An administrator's search ends once its client has left, but not for a client that has closed only its
// sending half.
func TestSearchesEndWithTheirClients(t *testing.T) {
	n := withInstances(t, 3*rights.SearchPart)
	ctx, leave := context.WithCancel(t.Context())
	leave()
	for _, address := range []string{
		"/v1/walk?glob=/**/none", "/v1/services?tag=none", "/v1/prometheus-sd", "/v1/changes?glob=/old/*",
		"/v1/locks/services/web", "/v1/elections/services/web", "/v1/files/services/web?limit=10000",
		fmt.Sprint("/v1/files/?rev=", n.web.cfg.Store.View().Rev()-1), // counts the entries of /old
	} {
		r := httptest.NewRequestWithContext(ctx, "GET", "http://localhost"+address, nil)
		r.Header.Set("Authorization", basic("deploy", "rw"))
		left := &leftClient{ResponseRecorder: httptest.NewRecorder()}
		n.web.ServeHTTP(left, r)
		assert.Equal(t, 1, left.lost, address)

		got := n.askHalfClosed("rw", address)
		body, err := io.ReadAll(got.Body)
		assert.T(t, err == nil && got.StatusCode == http.StatusOK && got.TransferEncoding == nil, address, err, got)
		assert.T(t, strings.TrimSpace(string(body)) == n.ask("rw", "GET", address, "").body, address)
	}
}

// A search among hidden files can follow one that has already sent status 200 to a half-closed client.
// The answer then has to be complete.
func TestBegunAnswerIsComplete(t *testing.T) {
	n := withInstances(t, 2*rights.SearchPart)
	n.setRules("read /services/**")
	const address = "/v1/services?tag=none&gone=1"
	ctx, closeHalf := context.WithCancel(t.Context())
	closeHalf()
	r := httptest.NewRequestWithContext(ctx, "GET", "http://localhost"+address, nil)
	r.Header.Set("Authorization", basic("deploy", userPassword))
	got := httptest.NewRecorder()
	n.web.ServeHTTP(got, r)

	body := got.Body.String()
	assert.T(t, got.Code == http.StatusOK && strings.HasPrefix(body, " "), got.Code, body)
	assert.T(t, json.Valid([]byte(body)) && strings.Contains(body, `"instances":[]`), body)
}

// A search for HEAD ends once its client has closed, since the header is the whole answer.
func TestSearchForHeadEnds(t *testing.T) {
	n := withInstances(t, 3*rights.SearchPart)
	ctx, leave := context.WithCancel(t.Context())
	leave()
	r := httptest.NewRequestWithContext(ctx, "HEAD", "http://localhost/v1/walk?glob=/**/none", nil)
	r.Header.Set("Authorization", basic("deploy", "rw"))
	got := httptest.NewRecorder() // Unlike a server, it keeps the body.
	n.web.ServeHTTP(got, r)
	assert.Equal(t, []any{http.StatusOK, " "}, []any{got.Code, got.Body.String()})
}
