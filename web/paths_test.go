package web

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

func TestDirectoryStandsForItsFiles(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set("/d/sub/a", "one")
	w.set("/d2", "one")
	for _, query := range []string{"walk?", "walk?rev=1&", "search?text=one&", "changes?"} {
		answer, err := http.Get(url + "/v1/" + query + "glob=/d")
		assert.Equal(t, nil, err)
		body, err := io.ReadAll(answer.Body)
		answer.Body.Close()
		assert.Equal(t, nil, err)
		assert.T(t, strings.Contains(string(body), `"path":"/d/sub/a"`), query)
		assert.T(t, !strings.Contains(string(body), "/d2"), query)
	}

	// A watch continues while its directory is empty.
	w.del("/d/sub/a")
	deletion := watch(t, url, "?rev=3&glob=/d")()
	assert.Equal(t, `{"path":"/d/sub/a","rev":3}`, deletion.data)
	next := watch(t, url, "?glob=/d", "Last-Event-ID", deletion.id)
	w.set("/d/b", "two")
	assert.T(t, strings.HasPrefix(next().data, `{"path":"/d/b"`))
}

func TestWatchOfAPathFollowsFileAndDirectory(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	next := watch(t, url, "?glob=/d")
	w.set("/d2", "other")
	w.set("/d/a", "one")
	w.del("/d/a")
	w.set("/d", "two")
	for _, want := range []string{`{"path":"/d/a","rev":2,`, `{"path":"/d/a","rev":3}`, `{"path":"/d","rev":4,`} {
		got := next().data
		assert.T(t, strings.HasPrefix(got, want), got)
	}
	log := call(t, "GET", url+"/v1/changes?glob=/d", "").body
	assert.Equal(t, 3, strings.Count(log, `"path"`), log)
}
