package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/store"
)

// addSession writes the file of a session with the label job-<name>.
func (w *writer) addSession(name string) {
	w.set(ctl.Sessions+"/"+name, "1766370000000000000 job-"+name)
}

// enqueue adds a place of a session to the queue of a lock.
func (w *writer) enqueue(lock, session string, limit int) {
	file := lock + "/" + session + "-1"
	w.set(file, string(ctl.PlaceValue(session, limit)))
	w.set(ctl.Links+file, session)
}

func parseSessionList(t *testing.T, got string) (list sessionList) {
	t.Helper()
	assert.Equal(t, nil, json.Unmarshal([]byte(got), &list))
	assert.T(t, list.Rev > 0, got)
	return list
}

// summary returns each lock with its places, and each session with the locks that it holds and awaits.
func (list sessionList) summary() (lines []string) {
	for _, l := range list.Locks.List {
		line := fmt.Sprintf("%s %d/%d/%d:", l.Path, l.Holders, l.Waiters, l.Obstacles)
		for _, p := range l.Queue {
			line += fmt.Sprintf(" %s%d=%s", p.Role, p.Rank, p.Session)
		}
		lines = append(lines, line)
	}
	for _, s := range list.Sessions.List {
		lines = append(lines, fmt.Sprint(s.Label, " ", s.Files, s.Holds.Paths, s.Awaits.Paths))
	}
	return lines
}

func TestListSessions(t *testing.T) {
	w := newWriter(t, store.Config{})
	for _, name := range []string{"A", "B", "C", "Idle"} {
		w.addSession(name)
	}
	w.set("/blocked/README", "x")
	w.enqueue("/blocked", "A", 1)
	for _, name := range []string{"C", "A", "B"} {
		w.enqueue("/db", name, 1)
		w.enqueue("/pool", name, 2)
	}
	w.set("/db/later", "this file blocks no waiter")
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})

	const (
		blocked = "/blocked 0/1/1: obstacle1= waiter1=A"
		db      = "/db 1/2/0: holder1=C waiter1=A waiter2=B"
		pool    = "/pool 2/1/0: holder1=C holder2=A waiter1=B"
		a, b, c = "job-A 3 [/pool] [/blocked /db]", "job-B 2 [] [/db /pool]", "job-C 2 [/db /pool] []"
	)
	for filter, want := range map[string][]string{
		"":          {blocked, db, pool, a, b, c, "job-Idle 0 [] []"},
		"/DB":       {db, a, b, c},
		"JOB-b+/db": {db, b},
		"obstacle":  {blocked},
		"C":         {blocked, db, pool, a, c}, // the name of a session, and a letter of "blocked"
		"nothing":   nil,
	} {
		list := parseSessionList(t, call(t, "GET", url+"/v1/sessions?filter="+filter, "").body)
		assert.Equal(t, want, list.summary(), filter)
		assert.Equal(t, []int{3, 4}, []int{list.Locks.Total, list.Sessions.Total})
	}
	assert.Equal(t, http.StatusBadRequest, call(t, "GET", url+"/v1/sessions?filter="+strings.Repeat("a+", 17), "").status)
}

func TestSessionListIsBounded(t *testing.T) {
	const n = maxListed + 100
	w := newWriter(t, store.Config{})
	for i := range n {
		name := fmt.Sprintf("S%03d", i)
		w.addSession(name)
		w.enqueue("/all", name, 1)
		w.enqueue(fmt.Sprint("/own/", i), "S000", 1)
	}
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})

	list := parseSessionList(t, call(t, "GET", url+"/v1/sessions", "").body)
	all, first := list.Locks.List[0], list.Sessions.List[0]
	assert.Equal(t, []int{n + 1, maxListed - minListedPlaces + 1, n, maxListed},
		[]int{list.Locks.Found, len(list.Locks.List), list.Sessions.Found, len(list.Sessions.List)})
	assert.Equal(t, []int{n - 1, minListedPlaces, n - minListedPlaces}, []int{all.Waiters, len(all.Queue), all.Omitted})
	assert.Equal(t, []int{n + 1, maxSessionLocks}, []int{first.Holds.Count, len(first.Holds.Paths)})

	assert.Equal(t, []string{
		"/all 1/599/0: holder1=S000 waiter1=S001 waiter2=S002 waiter3=S003 waiter4=S004 waiter599=S599", "job-S599 1 [] [/all]",
	}, parseSessionList(t, call(t, "GET", url+"/v1/sessions?filter=S599", "").body).summary())
}

// A snapshot serves only the user for whose rules it was read.
func TestSessionListFollowsPermissions(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.addSession("A")
	w.addSession("B")
	w.enqueue("/open", "A", 1)
	w.enqueue("/secret", "A", 1)
	w.enqueue("/secret", "B", 1)
	n := newGuardedNode(t, w.Store)
	n.setRules("write /open/**")
	list := func(password string) sessionList {
		return parseSessionList(t, n.ask(password, "GET", "/v1/sessions?local=1", "").body)
	}

	for _, password := range []string{"rw", "ro"} {
		assert.Equal(t, 2, list(password).Sessions.Total, password)
		assert.Equal(t, password == "rw", list(password).MayEnd)
	}
	assert.Equal(t, []string{"/open 1/0/0: holder1=A", "job-A 1 [/open] []"}, list(userPassword).summary())
	assert.Equal(t, false, list(userPassword).MayEnd)
	n.setRules("read /other/**")
	assert.Equal(t, []string(nil), list(userPassword).summary())
}

// Only a local read accepts a snapshot that lacks a write.
func TestSessionListSharesSnapshot(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.addSession("A")
	s, url := start(t, Config{Store: w.Store, Node: lone{w}})
	s.snapshots.Store((*rights.User)(nil), &sessionSnapshot{rev: w.View().Applied()})
	w.addSession("B")
	assert.Equal(t, 0, parseSessionList(t, call(t, "GET", url+"/v1/sessions?local=1", "").body).Sessions.Total)
	assert.Equal(t, 2, parseSessionList(t, call(t, "GET", url+"/v1/sessions", "").body).Sessions.Total)
}

func TestEndSessionOfVersion(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.addSession("A")
	w.addSession("B")
	w.enqueue("/db", "B", 1)
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	endAfter := func(change func()) int {
		version := parseSessionList(t, call(t, "GET", url+"/v1/sessions", "").body).Sessions.List[0].Version
		change()
		return call(t, "DELETE", url+"/v1/sessions/A?version="+version, "").status
	}

	for i, change := range []func(){
		func() { w.enqueue("/db", "A", 1) },
		func() { w.del("/db/B-1") }, // A gets the lock without a write of its own
		func() { w.set(ctl.Links+"/services/web/a", "A") },
	} {
		assert.Equal(t, http.StatusPreconditionFailed, endAfter(change), i)
		assert.T(t, hasSession(w.View(), "A"), i)
	}
	assert.Equal(t, http.StatusOK, endAfter(func() { w.addSession("A") })) // a renewal
	assert.Equal(t, false, hasSession(w.View(), "A"))
}

// BenchmarkSessionList measures 10,000 sessions, of which ten at a time share a lock.
func BenchmarkSessionList(b *testing.B) {
	w := newWriter(b, store.Config{})
	for i := range 10_000 {
		w.addSession(fmt.Sprint("S", i))
		w.enqueue(fmt.Sprint("/locks/", i/10), fmt.Sprint("S", i), 1)
	}
	s, err := New(Config{Store: w.Store, Node: lone{w}})
	if err != nil {
		b.Fatal(err)
	}
	b.Run("list", func(b *testing.B) { benchmarkRoute(b, s, "/v1/sessions?local=1") })
	b.Run("filter", func(b *testing.B) { benchmarkRoute(b, s, "/v1/sessions?local=1&filter=S9999") })
	b.Run("snapshot", func(b *testing.B) {
		for b.Loop() {
			if _, err := readSnapshot(visible.New(b.Context(), w.View(), nil), nil, time.Now()); err != nil {
				b.Fatal(err)
			}
		}
	})
}
