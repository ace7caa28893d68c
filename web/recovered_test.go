package web

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// The cluster C has the history of A and B. The recovery of A has lost writes, and that of B none.
//
// Promise: watches-end-after-loss
func TestWatchesAfterRecoveries(t *testing.T) {
	w := newWriter(t, store.Config{})
	for _, first := range []int64{10, 100, 200} {
		w.skipTo(first)
		w.set("/a", "")
		if first == 100 {
			w.set(ctl.Lease, "5s") // a status file
		}
	}
	w.set(ctl.ID, "C")
	w.set(ctl.Lost, "20 100\n120 200")
	w.set(ctl.Continues, "B 120 C 200")
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})

	for target, status := range map[string]int{
		"/v1/watch?glob=/a&rev=11":           http.StatusGone,
		"/v1/watch?glob=/a&rev=50":           http.StatusGone,
		"/v1/watch?glob=/a&rev=101":          http.StatusOK,
		"/v1/watch?glob=/a&rev=121":          http.StatusOK,
		"/v1/watch?glob=/a&rev=122":          http.StatusGone,
		"/v1/watch?glob=/**&rev=150":         http.StatusGone,
		"/v1/watch?glob=/**&rev=201":         http.StatusOK,
		"/v1/files/a?newer=11&wait=50":       http.StatusOK,
		"/v1/files/a?newer=50&wait=50":       http.StatusGone,
		"/v1/files/a?newer=150&wait=50":      http.StatusOK,
		"/v1/files/ctl/id?newer=150&wait=50": http.StatusGone,
	} {
		assert.Equal(t, status, get(t, url+target).StatusCode, target)
	}
	for id, status := range map[string]int{ // a client without the header may have seen all up to there
		"99": http.StatusGone, "120": http.StatusOK, "121.1": http.StatusGone, "150": http.StatusGone,
	} {
		assert.Equal(t, status, get(t, url+"/v1/watch?glob=/a", "Last-Event-ID", id).StatusCode, id)
	}
	assert.Equal(t, http.StatusOK, get(t, url+"/v1/watch?glob=/a&rev=150", seenHeader, "0").StatusCode)
	assert.Equal(t, http.StatusGone, get(t, url+"/v1/watch?glob=/**&rev=150", seenHeader, "0").StatusCode)
	assert.Equal(t, http.StatusGone, get(t, url+"/v1/watch?glob=/a&rev=50", seenHeader, "0").StatusCode)
	for seen, status := range map[string]int{"101": http.StatusOK, "121": http.StatusGone, "x": http.StatusBadRequest} {
		assert.Equal(t, status, get(t, url+"/v1/watch?glob=/a", "Last-Event-ID", "150", seenHeader, seen).StatusCode)
	}

	log := body(t, get(t, url+"/v1/changes?glob=/a"))
	assert.T(t, strings.Count(log, `"/a"`) == 2 && strings.Contains(log, `"floor":101`), log)
	log = body(t, get(t, url+"/v1/changes?clients=1"))
	assert.T(t, strings.Count(log, `"path"`) == 2 && strings.Contains(log, `"floor":101`), log)
	first, err := open(t, url, "?last=150").next()
	assert.Equal(t, []any{"reset", nil}, []any{first.kind, err})
}

// A recovery from an old disk counts as lossless, and has dropped the value that a client knows.
func TestNewerReturnsValueThatWentBack(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/a", "older")
	w.skipTo(200)
	w.set(ctl.ID, "B")
	w.set(ctl.Lost, "120 200")
	w.set(ctl.Continues, "A 120 B 200")
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})

	begun := time.Now()
	assert.Equal(t, "older", body(t, get(t, url+"/v1/files/a?newer=150&wait=55")))
	assert.T(t, time.Since(begun) < 55*time.Second, "the read has waited until its time was over")
}
