package web

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// In HTTP/1.0, only the length tells a whole answer from a cut one.
func TestLongAnswersHaveTheirLength(t *testing.T) {
	w := newWriter(t, store.Config{})
	for i := range 100 {
		w.set(fmt.Sprint("/d/", i), strings.Repeat("<x>\n", 2000))
	}
	_, url := start(t, Config{Store: w.Store})

	for _, address := range []string{
		"export?path=/d", "walk?glob=/d/*&values=1", "changes?glob=/d/*", "files/d", "files/d/1", "search?text=x",
		"undo-plan?path=/d&to=1", "openapi.json",
	} {
		conn, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
		assert.Equal(t, nil, err)
		fmt.Fprintf(conn, "GET /v1/%s HTTP/1.0\r\nHost: localhost\r\n\r\n", address)
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		assert.Equal(t, nil, err)
		assert.Equal(t, http.StatusOK, resp.StatusCode, address)
		assert.Equal(t, int64(len(body(t, get(t, url+"/v1/"+address)))), resp.ContentLength, address)
		assert.Equal(t, resp.ContentLength, int64(len(body(t, resp))), address)
		conn.Close()
	}
}
