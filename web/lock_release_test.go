package web

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

const testPlace = "/l/s" + ownPlace

func hasFile(st *store.Store, path string) bool {
	_, rev := st.View().Stat(path)
	return rev > 0
}

func TestLateDeletionsLeaveTheHolder(t *testing.T) {
	for name, c := range map[string]struct {
		method    string
		meanwhile func(*writer)
		status    int
		stays     bool
	}{
		"a try that has lost":           {"POST", func(*writer) {}, 423, false},
		"a try that has become first":   {"POST", func(w *writer) { w.del("/l/a"); w.del("/l/b") }, 200, true},
		"a try whose predecessor left":  {"POST", func(w *writer) { w.del("/l/b") }, 423, false},
		"a try whose predecessor moved": {"POST", func(w *writer) { w.del("/l/a"); w.set("/l/b", "") }, 200, true},
		"a try that was repeated":       {"POST", func(w *writer) { w.del(testPlace) }, 423, false},
		"a release that was repeated":   {"DELETE", func(w *writer) { w.del(testPlace); w.set(testPlace, "") }, 200, true},
		"a release of a written place":  {"DELETE", func(w *writer) { w.set(testPlace, "") }, 200, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWriter(t, store.Config{})
			w.set(ctl.Format, "4")
			for _, path := range []string{ctl.Sessions + "/s", "/l/a", "/l/b", testPlace} {
				w.set(path, "")
			}
			_, url := start(t, Config{Store: w.Store, Node: overtaken{lone{w}, sync.OnceFunc(func() { c.meanwhile(w) })}})
			got := call(t, c.method, url+"/v1/locks/l?session=s", "")
			assert.Equal(t, c.status, got.status, got.body)
			assert.Equal(t, c.stays, hasFile(w.Store, testPlace))
		})
	}
}

func TestTryLeavesQueueBehindHiddenPlace(t *testing.T) {
	n := newUserNode(t, "write /l/*-http")
	var s session
	assert.Equal(t, nil, json.Unmarshal([]byte(n.ask(userPassword, "POST", "/v1/sessions", "").body), &s))
	file := "/l/" + s.Name + ownPlace
	for _, path := range []string{"/l/hidden", file} {
		set, _ := store.EncodeSet(path, nil, store.Missing)
		_, err := apitest.Write(context.Background(), n.node, set)
		assert.Equal(t, nil, err)
	}
	got := n.ask(userPassword, "POST", "/v1/locks/l?session="+s.Name, "")
	assert.Equal(t, http.StatusLocked, got.status, got.body)
	assert.Equal(t, false, hasFile(n.node.Store, file))
}

func TestSessionsAndLocksWithIDs(t *testing.T) {
	n, url, newID := startWithIDs(t)
	begin := url + "/v1/sessions?" + newID()
	first := call(t, "POST", begin, "")
	assert.Equal(t, "1", first.header.Get(sessionIDsHeader))
	assert.Equal(t, first.body, call(t, "POST", begin, "").body)
	assert.NotEqual(t, first.body, call(t, "POST", url+"/v1/sessions?"+newID(), "").body)

	n.set(ctl.Sessions+"/s", "")
	n.set("/l/holder", "")
	cancelled, earlier, later := newID(), newID(), newID()
	for i, step := range []struct {
		method, query string
		status        int
		hasPlace      bool
	}{
		{"DELETE", cancelled, 200, false},
		{"POST", "wait=50&" + cancelled, 404, false},
		{"POST", "wait=50&" + earlier, 202, true},
		{"POST", "wait=50&" + earlier, 202, true},
		{"DELETE", earlier, 200, false},
		{"POST", "wait=50&" + later, 202, true},
		{"POST", earlier, 423, true},
		{"DELETE", earlier, 200, true},
		{"DELETE", fmt.Sprint("token=", n.View().Applied()), 200, true},
		{"DELETE", "token=1&" + later, 400, true},
		{"DELETE", newID(), 200, false},
	} {
		got := call(t, step.method, url+"/v1/locks/l?session=s&"+step.query, "", "Prefer", answerAtOnce)
		assert.Equal(t, step.status, got.status, i, got.body)
		assert.Equal(t, step.hasPlace, hasFile(n.Store, testPlace), i)
	}
}

// A late attempt has an id that is unused, or void. It meets the place of a later call.
func TestLateAttemptsLeaveLaterPlace(t *testing.T) {
	n, url, newID := startWithIDs(t)
	n.set(ctl.Sessions+"/s", "")
	n.set("/l/holder", "")
	unused, void, waiting := newID(), newID(), newID()
	ask := func(query, value string) said {
		return call(t, "POST", url+"/v1/elections/l?session=s&"+query, value, "Prefer", answerAtOnce)
	}
	assert.Equal(t, 202, ask("wait=50&"+waiting, "new").status)
	_, token := n.View().Stat(testPlace)
	assert.Equal(t, 412, call(t, "POST", url+"/v1/txn?"+void, deletionOf(testPlace, "0"), "Content-Type", "application/json").status)

	for i, step := range []struct {
		query, value string
		status       int
	}{
		{unused, "new", 423},
		{void, "new", 423},
		{void, "", 423},
		{unused, "old", 412},
		{"wait=50&" + void, "old", 412},

		{"wait=50&" + waiting, "other", 202}, // only the first value of an id counts
		{"wait=50&" + newID(), "new", 202},   // as after a stale stamp
		{"wait=50&" + newID(), "", 202},
		{"wait=50", "other", 202},
	} {
		got := ask(step.query, step.value)
		value, rev := n.View().Get(testPlace)
		assert.Equal(t, []any{step.status, "new", token}, []any{got.status, string(value), rev}, i, got.body)
	}

	n.del("/l/holder")
	assert.Equal(t, 412, ask(unused, "old").status)
	n.set("/l/next", "")
	assert.Equal(t, 200, ask(waiting, "new").status)
}

func TestTryDeletesThePlaceOfItsID(t *testing.T) {
	n, url, newID := startWithIDs(t)
	n.set(ctl.Sessions+"/s", "")
	n.set("/l/holder", "")
	address := url + "/v1/locks/l?session=s&" + newID()
	assert.Equal(t, 202, call(t, "POST", address+"&wait=50", "", "Prefer", answerAtOnce).status)
	assert.Equal(t, 423, call(t, "POST", address, "").status)
	assert.Equal(t, false, hasFile(n.Store, testPlace))
}

func TestRepeatOfEndedSessionGetsFirstAnswer(t *testing.T) {
	for _, lease := range []string{"lease=1&", ""} {
		n, url, newID := startWithIDs(t)
		begin := url + "/v1/sessions?" + lease + newID()
		first := call(t, "POST", begin, "")
		var s session
		assert.Equal(t, nil, json.Unmarshal([]byte(first.body), &s))

		endTestSession(n.writer, s.Name, ctl.SessionLease(s.Name))
		n.set(ctl.Lease, "1m")
		assert.Equal(t, first.body, call(t, "POST", begin, "").body)
	}
}
