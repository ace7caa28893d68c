package web

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// A request waits until its file has another revision than the client knows, and then sends the
// file or that there is none.
func TestWaitForNewerFile(t *testing.T) { synctest.Test(t, testWaitForNewerFile) }

func testWaitForNewerFile(t *testing.T) {
	w := newWriter(t, store.Config{})
	s, err := New(Config{Store: w.Store, Node: lone{w}})
	assert.Equal(t, nil, err)
	ask := func(newer int64, wait int) said {
		return callDirectly(t, s, "GET", fmt.Sprintf("/v1/files/d/x?newer=%d&wait=%d", newer, wait), "")
	}
	assert.Equal(t, http.StatusNotFound, ask(0, 1).status) // the time is over
	known := int64(0)

	for _, c := range []struct {
		change func()
		status int
		value  string
	}{
		{func() { w.set("/d/x", "one") }, 200, "one"},
		{func() { w.set("/d/y", "another file"); w.set("/d/x", "two") }, 200, "two"},
		{func() { assert.Equal(t, 200, callDirectly(t, s, "DELETE", "/v1/files/d/x", "").status) }, 404, ""},
	} {
		answer := make(chan said, 1)
		go func() { answer <- ask(known, 50) }()
		waitForWaiter(t, s)
		c.change()
		got := <-answer
		assert.Equal(t, c.status, got.status, got.body)
		if c.status == http.StatusOK {
			assert.Equal(t, c.value, got.body)
			_, known = w.View().Stat("/d/x")
			assert.Equal(t, etagOf(known), got.header.Get("ETag"))
			assert.Equal(t, c.value, ask(known-1, 50).body) // at once
			assert.Equal(t, c.value, ask(known, 1).body)    // the time is over
		}
	}
	assert.Equal(t, http.StatusNotFound, ask(known, 50).status) // at once
}

func TestBadWaitsForFiles(t *testing.T) { synctest.Test(t, testBadWaitsForFiles) }

func testBadWaitsForFiles(t *testing.T) {
	w := newWriter(t, store.Config{})
	s, err := New(Config{Store: w.Store, Node: lone{w}})
	assert.Equal(t, nil, err)
	w.set("/d/x", "one")
	for query, c := range map[string]struct {
		status int
		why    string
	}{
		"d/x?wait=5":               {400, "wait needs newer"},
		"d/x?newer=&wait=5":        {400, "wait needs newer"},
		"d/x?newer=5&wait=":        {400, "newer needs wait"},
		"d/x?newer=5":              {400, "newer needs wait"},
		"d/x?newer=1&wait=x":       {400, "has to be a number"},
		"d/x?newer=1&wait=5&rev=1": {400, "give one of them"},
		"d?newer=0&wait=5":         {409, "this is a directory"},
		"d/x?newer=999&wait=50":    {410, "from another cluster"},
	} {
		got := callDirectly(t, s, "GET", "/v1/files/"+query, "")
		assert.Equal(t, c.status, got.status, query, got.body)
		assert.T(t, strings.Contains(got.body, c.why), query, got.body)
	}
}

// The rules can change while a request waits for a file.
func TestWaitForFileFollowsTheRules(t *testing.T) {
	n := newUserNode(t, "read /app/**")
	assert.Equal(t, http.StatusForbidden, n.ask(userPassword, "GET", "/v1/files/other?newer=0&wait=50", "").status)
	_, known := n.node.View().Stat("/app/port")
	answer := make(chan said, 1)
	go func() {
		answer <- n.ask(userPassword, "GET", fmt.Sprintf("/v1/files/app/port?wait=50&newer=%d", known), "")
	}()
	waitForWaiter(t, n.web)
	n.setRules("read /other")
	assert.Equal(t, http.StatusOK, n.ask("rw", "PUT", "/v1/files/app/port", "2").status)
	assert.Equal(t, http.StatusForbidden, (<-answer).status)
}
