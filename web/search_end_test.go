package web

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// A client that has closed its sending half does not wait for a search among hidden files. The
// answer does not say that nothing was found.
func TestHalfClosedSearches(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	n := newGuardedNode(t, st)
	n.setRules("read /**/shown")
	for i := range 40 { // enough for a rest
		var steps []store.Step
		for k := range proto.MaxSteps {
			steps = append(steps, store.Step{
				Kind: store.Set,
				Path: fmt.Sprintf("/services/%d/%d", i, k),
				Rev:  store.Clobber,
			})
		}
		m, err := store.EncodeTxn(steps)
		assert.Equal(t, nil, err)
		_, err = n.node.Commit(t.Context(), m)
		assert.Equal(t, nil, err)
	}

	n.ask("rw", "PUT", "/v1/files/services/last/shown", "127.0.0.1:80")
	who, ok := n.node.users.Login("deploy", []byte(userPassword))
	assert.T(t, ok)
	rightstest.Owe(t, who, time.Hour)
	for _, address := range []string{
		"/v1/files/services",
		"/v1/walk",
		"/v1/prometheus-sd",
		"/v1/services",
		"/v1/locks/services",
		"/v1/elections/services",
	} {
		got := n.askHalfClosed(address)
		assert.Equal(t, http.StatusBadRequest, got.StatusCode, address)
	}
}

// askHalfClosed sends a request of the user deploy, and closes the sending half of the connection.
func (n *guardedNode) askHalfClosed(address string) *http.Response {
	conn, err := net.Dial("tcp", strings.TrimPrefix(n.url, "http://"))
	assert.Equal(n.t, nil, err)
	n.t.Cleanup(func() { conn.Close() })
	_, err = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: %s\r\n\r\n",
		address, basic("deploy", userPassword))
	assert.Equal(n.t, nil, err)
	assert.Equal(n.t, nil, conn.(*net.TCPConn).CloseWrite())
	got, err := http.ReadResponse(bufio.NewReader(conn), nil)
	assert.Equal(n.t, nil, err)
	return got
}
