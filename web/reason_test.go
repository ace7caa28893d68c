package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

func TestWritesWithReason(t *testing.T) {
	w := newWriter(t, store.Config{})
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	send := func(method, route, reason, steps string) (statusAndKept string) {
		req, err := http.NewRequestWithContext(t.Context(), method, url+"/v1/"+route, strings.NewReader(steps))
		assert.Equal(t, nil, err)
		req.Header = http.Header{"Content-Type": {"application/json"}, reasonHeader: {reason}}
		resp, err := http.DefaultClient.Do(req)
		assert.Equal(t, nil, err)
		defer resp.Body.Close()
		return fmt.Sprint(resp.StatusCode, " ", resp.Header.Get(reasonKeptHeader))
	}

	assert.Equal(t, "200 ", send("PUT", "files/d/b", "", ""))
	w.set(ctl.Format, "1")
	for _, bad := range []string{"100%", "%ff", strings.Repeat("r", origin.MaxReason+1)} {
		assert.Equal(t, "400 ", send("PUT", "files/d/b", bad, ""))
	}
	assert.Equal(t, "200 ", send("PUT", "files/d/a", "", ""))
	assert.Equal(t, "200 1", send("PUT", "files/d/b?ttl=1h", "a+b%20%C3%A4%0A", ""))
	assert.Equal(t, "200 1", send("DELETE", "files/d/b", "file", ""))
	assert.Equal(t, "200 1", send("POST", "txn", "txn",
		`{"steps":[{"op":"set","path":"/d/a","rev":-1,"value":""},{"op":"set","path":"/d/b","rev":-1,"value":""}]}`))
	assert.Equal(t, "200 1", send("DELETE", "files/d?recurse=1", "directory", ""))

	var part changed
	assert.Equal(t, nil, json.Unmarshal([]byte(body(t, get(t, url+"/v1/changes?glob=/d/b"))), &part))
	var got []string
	for _, c := range part.Changes {
		got = append(got, c.Reason)
	}
	assert.Equal(t, []string{"directory", "txn", "file", "a+b ä\n", ""}, got)
}
