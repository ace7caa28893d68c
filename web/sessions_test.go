package web

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lockqueue"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/store"
)

// beginTestSession creates a session over HTTP, and returns its name.
func beginTestSession(t *testing.T, url string) string {
	t.Helper()
	got := call(t, "POST", url+"/v1/sessions", "")
	assert.Equal(t, 200, got.status, got.body)
	var s session
	assert.Equal(t, nil, json.Unmarshal([]byte(got.body), &s))
	assert.T(t, s.Name != "" && s.LeaseMS == 6000, got.body)
	return s.Name
}

// endTestSession does what the members do when a session ends: it deletes the session's files.
func endTestSession(w *writer, name string, files ...string) {
	w.del(ctl.Sessions + "/" + name)
	for _, file := range files {
		w.del(file)
	}
}

func TestSessions(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	name := beginTestSession(t, url)
	assert.T(t, name != beginTestSession(t, url))
	for i, c := range []struct {
		method, path string
		status       int
		answer       string
	}{
		{"PUT", "sessions/" + name, 200, `{"session":"` + name + `","lease_ms":6000}`},
		{
			"PUT",
			"sessions/other",
			404,
			`{"error":"NOENT","detail":"there is no such session: it has ended, or never began"}`,
		},
		{"PUT", "sessions/a%2Fb", 400, `{"error":"BAD_PATH","detail":"bad path"}`},
		{"PUT", "files/x?session=" + name, 200, `{"path":"/x","rev":5}`},
		{
			"PUT",
			"files/x?session=other",
			404,
			`{"error":"NOENT","detail":"there is no such session: it has ended, or never began"}`,
		},
		{"DELETE", "files/x?session=" + name, 400, `{"error":"OTHER","detail":"only a PUT takes a session or a ttl"}`},
		{
			"PUT",
			"sessions/" + name + "?lease=9",
			400,
			`{"error":"OTHER","detail":"unknown parameter \"lease\"; known are []"}`,
		},
		{"POST", "sessions?lease=86401", 400, `{"error":"OTHER","detail":"a session's lease is at most 24h0m0s"}`},
		{
			"POST",
			"sessions?label=a%0Ab",
			400,
			`{"error":"OTHER","detail":"a session's label is text of up to 200 bytes, on one line"}`,
		},
		{"DELETE", "sessions/other", 200, `{"rev":7}`},
	} {
		got := call(t, c.method, url+"/v1/"+c.path, "")
		assert.Equal(t, c.status, got.status, i, got.body)
		assert.Equal(t, c.answer, got.body, i)
	}
	owner, _ := w.View().Get(ctl.Links + "/x")
	assert.Equal(t, name, string(owner))

	got := call(t, "POST", url+"/v1/sessions?lease=60&label=web+7", "")
	assert.Equal(t, 200, got.status, got.body)
	var own session
	assert.Equal(t, nil, json.Unmarshal([]byte(got.body), &own))
	assert.Equal(t, int64(60_000), own.LeaseMS)
	got = call(t, "PUT", url+"/v1/sessions/"+own.Name, "")
	assert.Equal(t, fmt.Sprintf(`{"session":"%s","lease_ms":60000}`, own.Name), got.body)
	text, _ := w.View().Get(ctl.Sessions + "/" + own.Name)
	assert.Equal(t, "web 7", ctl.ParseSession(string(text)).Label)

	// A condition of the file is not taken for one of the session.
	got = call(t, "PUT", url+"/v1/files/x?session="+name, "", "If-None-Match", "*")
	assert.Equal(t, 412, got.status, got.body)
}

// A lock goes from one session to the next, and each token is higher than the one before.
func TestLocks(t *testing.T) {
	w := newWriter(t, store.Config{})
	s, url := start(t, Config{Store: w.Store, Node: lone{w}})
	a, b := beginTestSession(t, url), beginTestSession(t, url)
	lock := func(method, session, more string) (status int, s lockState) {
		t.Helper()
		got := call(t, method, fmt.Sprintf("%s/v1/locks/jobs/x?session=%s%s", url, session, more), "")
		_ = json.Unmarshal([]byte(got.body), &s) // an error has other fields
		return got.status, s
	}
	status, first := lock("POST", a, "")
	assert.T(t, status == 200 && first.Held && first.Token > 0, status, first)
	status, again := lock("POST", a, "")
	assert.T(t, status == 200 && reflect.DeepEqual(again, first), again)
	status, _ = lock("POST", b, "")
	assert.Equal(t, 423, status)
	status, waiting := lock("POST", b, "&wait=1")
	assert.T(t, status == 202 && !waiting.Held && waiting.Ahead == 1, status, waiting)
	got := call(t, "GET", url+"/v1/locks/jobs/x", "")
	assert.Equal(t,
		fmt.Sprintf(`{"path":"/jobs/x","holder":{"session":"%s","token":%d,"value":"%s"},"waiting":[{"session":"%s","token":%d,"value":"%s"}]}`,
			a, first.Token, a, b, waiting.Token, b), got.body)

	taken := make(chan lockState)
	go func() {
		_, s := lock("POST", b, "&wait=50")
		taken <- s
	}()
	waitForWaiter(t, s)
	status, _ = lock("DELETE", a, "")
	assert.Equal(t, 200, status)
	next := <-taken
	assert.T(t, next.Held && next.Token == waiting.Token && next.Token > first.Token, next)

	endTestSession(w, b, "/jobs/x/"+b+ownPlace)
	status, _ = lock("POST", b, "&wait=9")
	assert.Equal(t, 404, status)
	status, _ = lock("POST", a, "")
	assert.Equal(t, 200, status)
}

// After a raise of the revisions, the first in the queue keeps its token, and a waiter gets a higher one.
func TestLockAfterRaise(t *testing.T) {
	for _, waits := range []bool{false, true} { // the waiter returns after the release, or before
		w := newWriter(t, store.Config{})
		s, url := start(t, Config{Store: w.Store, Node: lone{w}})
		a, b := beginTestSession(t, url), beginTestSession(t, url)
		lock := func(method, session string) (state lockState) {
			got := call(t, method, url+"/v1/locks/l?session="+session, "")
			_ = json.Unmarshal([]byte(got.body), &state) // after an error it is not held
			return state
		}
		held := lock("POST", a)
		w.set("/l/"+b+ownPlace, b)
		above := w.View().Applied() + 1
		w.set(ctl.Above, fmt.Sprint(above))
		w.set(ctl.ID, "RAISED")

		taken := make(chan lockState, 1)
		take := func() { taken <- lock("POST", b+"&wait=50") }
		if waits {
			go take()
			waitForWaiter(t, s)
		}
		assert.Equal(t, held, lock("POST", a))
		lock("DELETE", a)
		if !waits {
			take()
		}
		next := <-taken
		assert.T(t, next.Held, waits, next)
		assert.Equal(t, waits, next.Token > above, next)
		assert.Equal(t, next, lock("POST", b))
	}
}

// overtaken is a node at which another write commits just before each one.
type overtaken struct {
	lone
	by func()
}

func (n overtaken) Propose(ps []api.Proposal) {
	n.by()
	n.lone.Propose(ps)
}

func TestRaiseMovesNoWaiterThatHasBecomeFirst(t *testing.T) {
	w := newWriter(t, store.Config{})
	for _, path := range []string{ctl.Sessions + "/s", "/l/holder", "/l/s" + ownPlace, "/l/next"} {
		w.set(path, "")
	}
	w.set(ctl.Above, "5")
	w.set(ctl.ID, "RAISED")
	_, url := start(t, Config{Store: w.Store, Node: overtaken{lone{w}, func() { w.del("/l/holder") }}})
	assert.Equal(t, `{"path":"/l","held":true,"token":3}`, call(t, "POST", url+"/v1/locks/l?session=s", "").body)
}

// repeating is a node that gets each write twice, as from a client that has repeated its request,
// and answers the second.
type repeating struct{ lone }

func (n repeating) Propose(ps []api.Proposal) {
	n.Append(ps[0].Mutation)
	n.lone.Propose(ps)
}

// Two equal requests that arrive together both get the lock.
func TestRepeatedLock(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set(ctl.Sessions+"/s", "")
	_, url := start(t, Config{Store: w.Store, Node: repeating{lone{w}}})
	got := call(t, "POST", url+"/v1/locks/l?session=s", "")
	assert.Equal(t, 200, got.status, got.body)
	assert.Equal(t, `{"path":"/l","held":true,"token":2}`, got.body)
}

// A candidate learns that its session has ended while it waits, and a reader learns of the next
// leader.
func TestElections(t *testing.T) {
	w := newWriter(t, store.Config{})
	s, url := start(t, Config{Store: w.Store, Node: lone{w}})
	a, b := beginTestSession(t, url), beginTestSession(t, url)
	campaign := func(session, value string) (status int) {
		return call(t, "POST", url+"/v1/elections/boss?wait=50&session="+session, value).status
	}
	assert.Equal(t, 200, campaign(a, "10.0.0.1:80"))
	leader := func(query string) (e election) {
		got := call(t, "GET", url+"/v1/elections/boss"+query, "")
		assert.Equal(t, 200, got.status, got.body)
		assert.Equal(t, nil, json.Unmarshal([]byte(got.body), &e))
		return e
	}
	now := leader("")
	assert.Equal(t, "10.0.0.1:80", *now.Leader.Value)
	assert.Equal(t, 1, now.Candidates)
	same := leader(fmt.Sprintf("?token=%d&wait=1", now.Leader.Token))
	assert.Equal(t, now.Leader.Token, same.Leader.Token)

	lost, next := make(chan int), make(chan election)
	go func() { lost <- campaign(b, "\xff") }()
	waitForFile(t, w, "/boss/"+b+ownPlace)
	waitForWaiter(t, s)
	endTestSession(w, b, "/boss/"+b+ownPlace)
	assert.Equal(t, 404, <-lost)

	go func() { next <- leader(fmt.Sprintf("?token=%d&wait=50", now.Leader.Token)) }()
	waitForWaiter(t, s)
	endTestSession(w, a, "/boss/"+a+ownPlace)
	gone := <-next
	assert.T(t, gone.Leader == nil && gone.Candidates == 0, gone)
	c := beginTestSession(t, url)
	go func() { next <- leader("?wait=50") }()
	waitForWaiter(t, s)
	assert.Equal(t, 200, campaign(c, "\xff"))
	assert.Equal(t, "\xff", string((<-next).Leader.Base64))
}

// waitForFile waits until a file exists.
func waitForFile(t *testing.T, w *writer, path string) {
	t.Helper()
	poll.Until(t, "there is "+path, func() bool {
		_, rev := w.View().Stat(path)
		return rev > 0
	})
}

// waitForWaiter waits until one request waits for a lock, or for another holder.
func waitForWaiter(t *testing.T, s *Server) {
	t.Helper()
	poll.Until(t, "a request waits", func() bool { return s.limits.Usage().HTTPStreams == 1 })
}

// A request that may not wait, because too many do, leaves nothing in the queue.
func TestNoRoomToWaitForLock(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set(ctl.Sessions+"/s", "")
	w.Most = apitest.FewStreams(1)
	s, url := start(t, Config{Store: w.Store, Node: lone{w}})
	assert.Equal(t, nil, s.limits.BeginWait(new(api.Request), 0))
	rev := w.set("/l/first", "")
	for _, method := range []string{"POST", "GET"} {
		query := map[string]string{"POST": "?session=s&wait=9", "GET": fmt.Sprint("?wait=9&token=", rev)}[method]
		got := call(t, method, url+"/v1/locks/l"+query, "")
		assert.Equal(t, 503, got.status, method, got.body)
	}
	assert.Equal(t, 2, len(w.files()))
	w.del("/l/first")
	assert.Equal(t, 200, call(t, "POST", url+"/v1/locks/l?session=s", "").status)
}

// A node that stops does not wait for requests that wait for a lock. Their sessions keep their
// places.
func TestShutdownEndsWaitForLock(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/l/first", "")
	w.set(ctl.Sessions+"/s", "")
	s, url := start(t, Config{Store: w.Store, Node: lone{w}})
	answered := make(chan int)
	go func() { answered <- call(t, "POST", url+"/v1/locks/l?session=s&wait=50", "").status }()
	waitForFile(t, w, "/l/s"+ownPlace)
	assert.Equal(t, nil, s.Shutdown(t.Context()))
	assert.Equal(t, 504, <-answered)
}

// The answer about a lock has the first places in the queue, not megabytes of values.
func TestLongQueue(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	for i := range 9 {
		w.set(fmt.Sprintf("/l/%d", i), strings.Repeat("x", maxAnswer/4))
	}
	var l lockQueue
	got := call(t, "GET", url+"/v1/locks/l", "")
	assert.Equal(t, nil, json.Unmarshal([]byte(got.body), &l))
	assert.T(t, l.Holder.Token == 1 && len(l.Waiting) == 4, len(l.Waiting))
	assert.Equal(t, maxAnswer/4, len(*l.Waiting[3].Value))
}

func TestBadLocks(t *testing.T) {
	_, url := loneNode(t, store.Config{})
	name := beginTestSession(t, url)
	for path, detail := range map[string]string{
		"locks/?session=" + name:                 "name the lock",
		"locks/x":                                "name the session",
		"locks/x?session=a%2Fb":                  "bad path",
		"locks/x?session=" + name + "&wait=soon": "has to be a number",
		"locks/a//b?session=" + name:             "bad path",
		"elections/x?sesion=" + name:             "unknown parameter",
	} {
		got := call(t, "POST", url+"/v1/"+path, "")
		assert.Equal(t, 400, got.status, path, got.body)
		assert.T(t, strings.Contains(got.body, detail), path, got.body)
	}
	got := call(t, "GET", url+"/v1/locks/x?wait=soon", "")
	assert.T(t, got.status == 400 && strings.Contains(got.body, "has to be a number"), got.status, got.body)
}

// gathering is a node that counts the writes which may wait.
type gathering struct {
	lone
	count *atomic.Int32
}

func (n gathering) Propose(ps []api.Proposal) {
	if ps[0].MayWait > 0 {
		n.count.Add(1)
	}
	n.lone.Propose(ps)
}

func TestOnlyRenewalsOnScheduleWait(t *testing.T) {
	w, count := newWriter(t, store.Config{}), new(atomic.Int32)
	w.set(ctl.Lease, "1h")
	for i := range 100 {
		w.set(fmt.Sprint(ctl.Sessions, "/", i), "")
	}
	_, url := start(t, Config{Store: w.Store, Node: gathering{lone{w}, count}})
	for since, want := range map[time.Duration]int32{0: 0, 20 * time.Minute: 1, 40 * time.Minute: 0} {
		file := ctl.Session{Deadline: time.Now().Add(time.Hour - since)}
		w.set(ctl.Sessions+"/0", string(file.Text()))
		assert.Equal(t, 200, call(t, "PUT", url+"/v1/sessions/0", "").status)
		assert.Equal(t, want, count.Swap(0), since)
	}
}

func TestManySessionsAreAskedForPatience(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	name, count := beginTestSession(t, url), 1
	for _, c := range []struct {
		sessions int
		field    string
	}{{2000, ""}, {2500, `,"patience_ms":2500`}, {4500, `,"patience_ms":4000`}} {
		for ; count < c.sessions; count++ {
			w.set(fmt.Sprint(ctl.Sessions, "/s", count), "")
		}
		got := call(t, "PUT", url+"/v1/sessions/"+name, "")
		assert.Equal(t, `{"session":"`+name+`","lease_ms":6000`+c.field+"}", got.body)
	}
}

// lowering is a node at which the lease is lowered just before each write.
type lowering struct {
	lone
	tree *writer
}

func (n lowering) Propose(ps []api.Proposal) {
	n.tree.set(ctl.Lease, "2s")
	n.lone.Propose(ps)
}

func TestRenewalNeverShortensTheAssumedLease(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	_, racing := start(t, Config{Store: w.Store, Node: lowering{lone{w}, w}})
	name := beginTestSession(t, url)
	for _, c := range []struct {
		url, name, assumed string
		status             int
		says               string
		renews             bool
	}{
		{url, name, "6000", 200, `"lease_ms":6000}`, true},
		{url, name, "1000", 200, `"lease_ms":6000}`, true},
		{url, name, "6s", 400, "not a number", false},
		{url, "other", "9000", 404, "no such session", false},
		{racing, name, "6000", 503, "renew again", false},
		{url, name, "6000", 200, `"lease_ms":2000,"not_renewed":true}`, false},
		{url, name, "2000", 200, `"lease_ms":2000}`, true},
	} {
		_, before := w.View().Get(ctl.Sessions + "/" + name)
		got := call(t, "PUT", c.url+"/v1/sessions/"+c.name, "", leaseHeader, c.assumed)
		_, after := w.View().Get(ctl.Sessions + "/" + name)
		assert.T(t, got.status == c.status && strings.Contains(got.body, c.says) && c.renews == (after > before), c, got)
	}
}

func TestOwnLeaseIsLongerInPlannedOutage(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	name := beginTestSession(t, url)
	w.set(ctl.SessionLease(name), "for 10s")
	expect := func(assumed, want string) {
		t.Helper()
		got := call(t, "PUT", url+"/v1/sessions/"+name, "", leaseHeader, assumed)
		assert.T(t, strings.Contains(got.body, want), got)
	}

	w.apply(store.EncodeTxn([]store.Step{
		{Kind: store.Set, Path: ctl.Planned}, {Kind: store.Set, Path: ctl.Lease, Value: []byte("5m")},
	}))
	expect("10000", `"lease_ms":300000}`)
	w.set(ctl.Lease, "5m")
	expect("300000", `"lease_ms":10000,"not_renewed":true}`)
}

func TestRenewalHasNoHeadersOfPage(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set(ctl.Sessions+"/s", "")
	got := call(t, "PUT", url+"/v1/sessions/s", "")
	assert.Equal(t, 200, got.status)
	assert.Equal(t, "no-store", got.header.Get("Cache-Control"))
	for _, header := range pageHeaders() {
		assert.Equal(t, "", got.header.Get(header.name), header.name)
	}
}

func TestRevocationIsRecorded(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set(ctl.Sessions+"/S", "1")
	w.set(ctl.SessionLease("S"), "for 16s")
	w.set("/lock/S-1", "S")
	w.set(ctl.Links+"/lock/S-1", "S")
	_, token := w.View().Get("/lock/S-1")
	revoke := url + "/v1/sessions/S?revoke=1&place=/lock/S-1"
	assert.Equal(t, 400, call(t, "DELETE", revoke, "").status)
	got := call(t, "DELETE", fmt.Sprint(revoke, "&token=", token+1), "")
	assert.T(t, strings.Contains(got.body, "REV_MISMATCH") && hasSession(w.View(), "S"), got.body)

	answered := make(chan int)
	go func() { answered <- call(t, "DELETE", fmt.Sprint(revoke, "&token=", token), "").status }()
	poll.Until(t, "the session ends", func() bool { return !hasSession(w.View(), "S") })
	_, end := w.View().Get(ctl.Ended + "/S")
	assert.Equal(t, "for 16s", lockqueue.RevokedTTL(w.View(), "S", end))
	w.del(ctl.Ended + "/S")
	assert.Equal(t, 200, <-answered)
}

func TestRevokedSessionGetsNoLock(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set(ctl.Sessions+"/S", "1")
	lock := url + "/v1/locks/lock?session=S"
	assert.Equal(t, 200, call(t, "POST", lock, "").status)

	w.set(ctl.Links+"/lock/S-http", "for 16s")
	w.del(ctl.Sessions + "/S")
	want := call(t, "POST", url+"/v1/locks/other?session=S", "")
	assert.NotEqual(t, 200, want.status)
	for _, wait := range []string{"", "&wait=1"} {
		got := call(t, "POST", lock+wait, "")
		assert.Equal(t, want.status, got.status, got.body)
	}
}
